//! The manual matches the program: its reference pages are complete, and its example commands work.

mod cli_page;
mod coverage;
mod embedded;
pub(crate) mod http_page;
mod metrics_page;
mod mqadmin;
mod readme;
mod runbooks;
mod translations;

use crate::repository::{read, root};
use std::collections::BTreeSet;

/// The paths of all files with this suffix under a repository directory.
fn files(directory: &str, suffix: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root().join(directory)).unwrap().map(Result::unwrap) {
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            found.extend(files(&path, suffix));
        } else if path.ends_with(suffix) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// The paths of the manual's pages under a directory. They are found through links from the README, so that a
/// user's own notes do not count.
fn pages_in(directory: &str) -> Vec<String> {
    let top = root().canonicalize().unwrap();
    let (mut found, mut next) = (BTreeSet::new(), vec![top.join("README.md")]);
    while let Some(page) = next.pop() {
        if found.insert(page.clone()) {
            let text = std::fs::read_to_string(&page).unwrap();
            let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
            let links = targets.filter(|link| link.ends_with(".md"));
            next.extend(links.filter_map(|link| page.with_file_name(link).canonicalize().ok()));
        }
    }
    let relative = found.iter().filter_map(|page| page.strip_prefix(&top).ok());
    let pages: Vec<_> =
        relative.filter(|page| page.starts_with(directory)).map(|page| page.display().to_string()).collect();
    assert!(!pages.is_empty(), "no page in {directory}");
    pages
}

/// The first two cells of each table row whose first cell is a single code span, without its backticks.
fn rows(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.lines().filter_map(|line| {
        let (first, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        Some((first, rest.split_once(" |")?.0))
    })
}
