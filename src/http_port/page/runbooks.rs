//! The runbooks of the alerts, as HTML.

use crate::util::manual::{Page, page};
use pulldown_cmark::{Options, Parser, html};
use std::io;

/// The alerts, and the runbooks that they link to.
const RUNBOOKS: [Page; 12] = [
    page!("runbooks/alerts.md"),
    page!("runbooks/backup.md"),
    page!("runbooks/data-directory.md"),
    page!("runbooks/kept-brokers.md"),
    page!("runbooks/lost-quorum.md"),
    page!("runbooks/members.md"),
    page!("runbooks/move-controller.md"),
    page!("runbooks/move-from-java.md"),
    page!("runbooks/move-nodes.md"),
    page!("runbooks/repair-group.md"),
    page!("runbooks/slow-node.md"),
    page!("runbooks/upgrade.md"),
];

/// Returns an `article` for each, with its file name as the id.
pub(super) fn render() -> io::Result<String> {
    let mut all = String::new();
    for page in RUNBOOKS {
        all += &format!(r#"<article id="{}">"#, page.path.trim_start_matches("runbooks/"));
        html::push_html(&mut all, Parser::new_ext(&page.text()?, Options::ENABLE_TABLES));
        all += "</article>";
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_runbook_of_an_alert_is_there() {
        let all = super::render().unwrap();
        let (alerts, _) = all.split_once("</article>").unwrap();
        let links = alerts.split("href=\"").skip(1).map(|rest| rest.split(['"', '#']).next().unwrap());
        let files: Vec<_> = links.filter(|file| !file.is_empty() && !file.contains('/')).collect();
        assert!(files.contains(&"lost-quorum.md"));
        for file in files {
            assert!(all.contains(&format!(r#"<article id="{file}">"#)), "{file}");
        }
    }
}
