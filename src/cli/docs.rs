//! `docs`: prints the pages that messages refer to. They are embedded, because `cargo install` and the
//! container image install only the binary.

use super::{Failure, output};

/// Pairs each path below `docs/` with the file's text.
macro_rules! pages {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_str!(concat!("../../docs/", $path)))),*]
    };
}

const PAGES: &[(&str, &str)] = pages![
    "runbooks/README.md",
    "runbooks/alerts.md",
    "runbooks/backup.md",
    "runbooks/damaged-log.md",
    "runbooks/damaged-snapshot.md",
    "runbooks/data-directory.md",
    "runbooks/kept-brokers.md",
    "runbooks/lost-quorum.md",
    "runbooks/missing-route.md",
    "runbooks/move-controller.md",
    "runbooks/move-from-java.md",
    "runbooks/move-nodes.md",
    "runbooks/replace-a-node.md",
    "runbooks/slow-node.md",
    "runbooks/upgrade.md",
    "brokers.md",
    "controller.md",
    "fast-failover.md",
    "restart-brokers.md",
    "security.md",
    "settings.md",
];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A name or path, such as lost-quorum or docs/runbooks/lost-quorum.md [default: the index of runbooks]
    page: Option<String>,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let wanted = args.page.as_deref().unwrap_or("README");
    let Some((_, text)) = PAGES.iter().find(|(path, _)| name(path) == name(wanted)) else {
        let names: Vec<_> = PAGES.iter().map(|(path, _)| name(path)).collect();
        let names = names.join(", ");
        return Err(Failure::arguments(format!("unknown page; choose one of: {names}")));
    };
    Ok(output::text(text.trim_end())?)
}

/// Reduces a path or link, such as `../security.md#floods`, to the name of its page.
fn name(link: &str) -> &str {
    let path = link.split_once('#').map_or(link, |(path, _)| path);
    let file = path.rsplit_once('/').map_or(path, |(_, file)| file);
    file.strip_suffix(".md").unwrap_or(file)
}
