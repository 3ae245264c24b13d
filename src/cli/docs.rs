//! `docs`: prints the main pages, the runbooks, and the pages that those link to. They are embedded, because
//! `cargo install` and the container image install only the binary. For an alert, it prints its section of the runbook.

use super::{Failure, output};
use crate::util::manual::{Page, page};
use raft::ClusterKey;

macro_rules! pages {
    ($($path:literal),* $(,)?) => {
        &[$(page!($path)),*]
    };
}

const PAGES: &[Page] = pages![
    "../CHANGELOG.md",
    "../CONTRIBUTING.md",
    "../README.md",
    "../README.zh-CN.md",
    "../SECURITY.md",
    "../deploy/debian/README.md",
    "../deploy/kubernetes/README.md",
    "architecture.md",
    "benchmarks/README.md",
    "broker-maintenance.md",
    "brokers.md",
    "chaos.md",
    "cli.md",
    "cluster-test.md",
    "compatibility.md",
    "configuration.md",
    "controller-losses.md",
    "controller-rules.md",
    "controller.md",
    "deployment.md",
    "design/README.md",
    "design/build.md",
    "design/consensus.md",
    "design/elections.md",
    "design/registration.md",
    "design/serving.md",
    "design/storage.md",
    "embedding.md",
    "frozen-brokers.md",
    "glossary.md",
    "guarantees.md",
    "http-api.md",
    "limits.md",
    "metrics.md",
    "monitoring.md",
    "operate.md",
    "runbooks/README.md",
    "runbooks/alerts.md",
    "runbooks/backup.md",
    "runbooks/data-directory.md",
    "runbooks/kept-brokers.md",
    "runbooks/lost-quorum.md",
    "runbooks/members.md",
    "runbooks/move-controller.md",
    "runbooks/move-from-java.md",
    "runbooks/move-from-java.zh-CN.md",
    "runbooks/move-nodes.md",
    "runbooks/repair-group.md",
    "runbooks/slow-node.md",
    "runbooks/upgrade.md",
    "security.md",
    "settings.md",
    "sites.md",
    "troubleshoot.md",
];

const ALERTS: Page = page!("runbooks/alerts.md");

/// Pages that the README's links call by another name.
const LINK_TEXTS: &[(&str, &str)] =
    &[("deploy", "deployment"), ("embed", "embedding"), ("restart-brokers", "broker-maintenance")];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A name or path, such as lost-quorum or docs/runbooks/lost-quorum.md, or the key of an alert [default: the index of runbooks]
    page: Option<String>,
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let wanted = name(args.page.as_deref().unwrap_or("runbooks"));
    let wanted = LINK_TEXTS.iter().find(|(text, _)| *text == wanted).map_or(wanted, |(_, page)| *page);
    let read = |page: &Page| page.text().map_err(|e| Failure::refused(e.to_string()));
    if let Some(page) = PAGES.iter().find(|page| name(page.path) == wanted) {
        return Ok(output::text(read(page)?.trim_end())?);
    }
    if let Some(section) = alert_section(&read(&ALERTS)?, wanted) {
        return Ok(output::text(&format!("# {}", section.trim_end()))?);
    }
    let names: Vec<_> = PAGES.iter().map(|page| name(page.path)).collect();
    if wanted == "list" {
        return Ok(output::text(&names.join("\n"))?);
    }
    let names = names.join(", ");
    Err(Failure::arguments(format!("unknown page; give the key of an alert, or one of: {names}")))
}

/// Returns the section for an alert, from its title on. In a title, N stands for a node's ID and USE for a purpose.
fn alert_section<'a>(runbook: &'a str, key: &str) -> Option<&'a str> {
    let code = ClusterKey::decode(key.trim_end_matches("-N")).code.to_string();
    let is_it = |title: &str| match title.strip_suffix("-USE-N") {
        Some(kind) => code.starts_with(kind),
        None => title.trim_end_matches("-N") == code,
    };
    let mut sections = runbook.split("\n#").filter_map(|section| section.strip_prefix("## "));
    sections.find(|section| section.lines().next().is_some_and(is_it))
}

/// Reduces a path or link, such as `../security.md#floods`, to the name of its page. A README is named after
/// its directory, and one without a directory is the index of runbooks.
fn name(link: &str) -> &str {
    let path = link.split_once('#').map_or(link, |(path, _)| path);
    let mut parts = path.strip_suffix(".md").unwrap_or(path).rsplit('/');
    match (parts.next().unwrap_or_default(), parts.next()) {
        ("README", None | Some(".")) => "runbooks",
        ("README", Some("..")) => "quick-start",
        ("README", Some(directory)) => directory,
        (file, _) => file,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft::AlertCode;

    #[test]
    fn every_alert_has_a_section_of_its_own() {
        let runbook = ALERTS.text().unwrap();
        for code in AlertCode::ALL.iter().cloned().chain([AlertCode::Credentials("peer-secret".to_owned())]) {
            let key = ClusterKey::new(code, 1).to_string();
            let section = alert_section(&runbook, &key).unwrap_or_else(|| panic!("{key} has no section"));
            // The title, the meaning and the advice.
            assert_eq!(section.split("\n\n").count(), 3, "{section}");
            assert!(PAGES.iter().all(|page| name(page.path) != key), "a page hides {key}");
        }
        assert!(alert_section(&runbook, "disk-space-N").unwrap().starts_with("disk-space-N\n"));
        assert_eq!(alert_section(&runbook, "dis"), None);
    }
}
