//! `docs`: prints the main pages, the runbooks, and the pages that those link to. They are embedded, because
//! `cargo install` and the container image install only the binary.

use super::{Failure, output};
use crate::util::manual::{Page, page};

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
    "runbooks/move-controller.md",
    "runbooks/move-from-java.md",
    "runbooks/move-from-java.zh-CN.md",
    "runbooks/move-nodes.md",
    "runbooks/old-builds.md",
    "runbooks/replace-a-node.md",
    "runbooks/slow-node.md",
    "runbooks/upgrade.md",
    "security.md",
    "settings.md",
    "sites.md",
    "troubleshoot.md",
];

/// Pages that the README's links call by another name.
const LINK_TEXTS: &[(&str, &str)] =
    &[("deploy", "deployment"), ("embed", "embedding"), ("restart-brokers", "broker-maintenance")];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A name or path, such as lost-quorum or docs/runbooks/lost-quorum.md [default: the index of runbooks]
    page: Option<String>,
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let wanted = name(args.page.as_deref().unwrap_or("runbooks"));
    let wanted = LINK_TEXTS.iter().find(|(text, _)| *text == wanted).map_or(wanted, |(_, page)| *page);
    let Some(page) = PAGES.iter().find(|page| name(page.path) == wanted) else {
        let names: Vec<_> = PAGES.iter().map(|page| name(page.path)).collect();
        if wanted == "list" {
            return Ok(output::text(&names.join("\n"))?);
        }
        let names = names.join(", ");
        return Err(Failure::arguments(format!("unknown page; choose one of: {names}")));
    };
    let text = page.text().map_err(|e| Failure::refused(e.to_string()))?;
    Ok(output::text(text.trim_end())?)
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
