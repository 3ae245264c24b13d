//! Every example in the README and the runbooks is tested.

use super::{files, pages_in, read};
use crate::examples::{EXCEPTIONS, parse, runnable};

/// The calls that fail unless a test runs every example in a page or section, each with the directory that
/// its first argument is relative to.
const RUNNERS: [(&str, &str); 4] = [
    ("commands_of(\"", "docs/runbooks/"),
    (".section(\"", "docs/runbooks/"),
    ("Transcript::of(\"", ""),
    ("Transcript::section(\"", ""),
];

/// Translations are left out, because they have the commands of their originals.
fn pages() -> Vec<String> {
    let mut pages = pages_in("docs/runbooks");
    pages.retain(|page| !page.ends_with(".zh-CN.md"));
    pages.extend(["README.md", "docs/deployment.md", "docs/troubleshoot.md"].map(str::to_owned));
    pages
}

fn without_whitespace(text: &str) -> String {
    text.split_whitespace().collect()
}

/// The page and heading of each such call in the tests. An empty heading means the whole page.
fn tested_sections() -> Vec<(String, String)> {
    let sources: String = ["tests/processes", "tests/smoke"]
        .iter()
        .flat_map(|tests| files(tests, ".rs"))
        .map(|path| read(&path))
        .collect();
    let sources = without_whitespace(&sources);
    let mut sections = Vec::new();
    for (call, directory) in RUNNERS {
        for arguments in sources.split(call).skip(1) {
            let (page, rest) = arguments.split_once('"').unwrap();
            let heading = rest.strip_prefix(",\"").map_or("", |rest| rest.split_once('"').unwrap().0);
            sections.push((format!("{directory}{page}"), heading.to_owned()));
        }
    }
    sections
}

#[test]
fn every_example_is_run_by_a_test() {
    let sections = tested_sections();
    let mut untested = Vec::new();
    for page in pages() {
        for example in runnable(&page, "") {
            let heading = without_whitespace(&example.heading);
            if !sections.iter().any(|(tested, start)| *tested == page && heading.starts_with(start)) {
                untested.push(format!("{page}: {}", example.command));
            }
        }
    }
    assert!(untested.is_empty(), "run these with a Transcript, or list them in EXCEPTIONS: {untested:#?}");
}

#[test]
fn every_exception_is_needed() {
    let examples: Vec<_> = pages().iter().flat_map(|page| parse(&read(page))).collect();
    for (prefix, _) in EXCEPTIONS {
        assert!(examples.iter().any(|example| example.command.starts_with(prefix)), "no `{prefix}` is left");
    }
}

/// A command without a prompt, or in another kind of block, would escape the check.
#[test]
fn shell_blocks_are_console_blocks() {
    for page in pages() {
        let text = read(&page);
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        let fences: Vec<_> = (0..lines.len()).filter(|at| lines[*at].starts_with("```")).collect();
        for opening in fences.into_iter().step_by(2) {
            let is_console = lines[opening] == "```console" && lines[opening + 1].starts_with("$ ");
            let is_diagram = lines[opening] == "```text" && lines[opening + 1].contains('▶');
            assert!(
                is_console || is_diagram || matches!(lines[opening], "```properties" | "```rust" | "```yaml"),
                "{page}:{}",
                opening + 1
            );
        }
    }
}

#[test]
fn first_rust_example_is_taken_from_a_test() {
    let test = read("tests/in_process/embedding/manual.rs");
    let example =
        |page| read(page).split_once("```rust\n").unwrap().1.split_once("```").unwrap().0.to_owned();
    assert_eq!(example("docs/embedding.md"), test.split_once("\n\n").unwrap().1);
    for page in ["README.md", "README.zh-CN.md"] {
        for line in example(page).lines() {
            assert!(test.contains(line.split("//").next().unwrap().trim()), "{page}: {line}");
        }
    }
}

#[test]
fn snippets_on_operations_are_taken_from_the_example() {
    let (page, example) = (read("docs/embedding.md"), read("examples/operations.rs"));
    for heading in ["## Operate the cluster\n", "### From another process\n"] {
        let section = page.split_once(heading).unwrap().1.split_once("\n## ").unwrap().0;
        let blocks = section.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
        let lines: Vec<_> = blocks.flat_map(str::lines).filter(|line| !line.is_empty()).collect();
        assert!(!lines.is_empty(), "{heading}");
        for line in lines {
            assert!(example.contains(line.split("//").next().unwrap().trim()), "{line}");
        }
    }
}
