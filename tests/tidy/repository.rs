//! Checks of what a commit would contain: the tracked files, and untracked ones that are not ignored. They are
//! for contributors, so a plain `cargo test` skips them.

use crate::{Source, assert_none, root};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns all text files in the repository, except lock files.
fn sources() -> Vec<Source> {
    let listing = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root())
        .output()
        .expect("failed to run git");
    assert!(listing.status.success(), "git ls-files failed: {}", String::from_utf8_lossy(&listing.stderr));
    let listing = String::from_utf8(listing.stdout).unwrap();
    listing
        .lines()
        .filter(|path| !path.ends_with("Cargo.lock") && !path.ends_with("go.sum"))
        // Skip binary files, and deleted files that are still in the index.
        .filter_map(|path| {
            Some(Source { path: path.into(), text: std::fs::read_to_string(root().join(path)).ok()? })
        })
        .collect()
}

/// Rejects markers of unfinished work, and hosts of package registries, which differ between machines.
#[test]
#[ignore = "needs a git checkout; `make verify` runs it"]
fn no_leftovers_and_no_registry_hosts() {
    // Split up so that this file does not match.
    let words = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X"), concat!("HA", "CK")];
    let texts = [
        concat!("deb.deb", "ian.org"),
        concat!("repo1.maven", ".org"),
        concat!("proxy.go", "lang.org"),
        concat!("static.crates", ".io"),
        concat!("index.crates", ".io"),
        concat!("artif", "actory"),
    ];
    let mut offenders = Vec::new();
    for source in sources() {
        for (number, line) in source.text.lines().enumerate() {
            let unfinished = line
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .find(|word| words.contains(word));
            let foreign = texts.iter().find(|text| line.contains(**text)).copied();
            if let Some(found) = unfinished.or(foreign) {
                offenders.push(format!("{}:{}: {found}", source.path, number + 1));
            }
        }
    }
    assert_none("lines with a leftover marker or a registry's host", &offenders);
}

/// Executable scripts use strict mode and support `--help`. The other files in `scripts/` are sourced.
#[test]
#[ignore = "needs a git checkout; `make verify` runs it"]
fn scripts_use_strict_mode_and_have_help() {
    let mut offenders = Vec::new();
    for source in
        sources().iter().filter(|source| source.path.starts_with("scripts/") && source.path.ends_with(".sh"))
    {
        let path = root().join(&source.path);
        if !is_executable(&path) {
            continue;
        }
        let modes = [("#!/usr/bin/env bash\n", "\nset -euo pipefail\n"), ("#!/bin/sh\n", "\nset -eu\n")];
        if !modes.iter().any(|(shell, mode)| source.text.starts_with(shell) && source.text.contains(mode)) {
            offenders.push(format!("{}: has neither of {modes:?}", source.path));
        }
        // A script that does not recognize the flag might ignore it and run for real.
        if !source.text.contains("--help") {
            offenders.push(format!("{}: no --help", source.path));
            continue;
        }
        let output = Command::new(&path)
            .arg("--help")
            .stdin(Stdio::null())
            .output()
            .expect("failed to run the script");
        if !output.status.success() || output.stdout.trim_ascii().is_empty() {
            offenders.push(format!(
                "{}: --help finished with {} and printed {} bytes",
                source.path,
                output.status,
                output.stdout.len()
            ));
        }
    }
    assert_none("problems in scripts", &offenders);
}

fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    std::fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o111 != 0)
}

/// The files that a page links to, each with its line number.
fn links(page: &Source) -> Vec<(usize, PathBuf)> {
    let folder: PathBuf = root().join(&page.path).parent().unwrap().into();
    let mut links = Vec::new();
    for (number, line) in (1..).zip(page.text.lines()) {
        let files = line.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        let local = files.filter(|file| !file.is_empty() && !file.contains("://"));
        links.extend(local.map(|file| (number, folder.join(file))));
    }
    links
}

fn pages() -> Vec<Source> {
    sources().into_iter().filter(|source| source.path.ends_with(".md")).collect()
}

#[test]
#[ignore = "needs a git checkout; `make verify` runs it"]
fn markdown_links_resolve() {
    let mut offenders = Vec::new();
    for page in pages() {
        let broken = links(&page).into_iter().filter(|(_, file)| file.metadata().is_err());
        offenders.extend(broken.map(|(number, file)| format!("{}:{number}: {}", page.path, file.display())));
    }
    assert_none("broken links", &offenders);
}

/// The tests of the manual find its pages in the same way.
#[test]
#[ignore = "needs a git checkout; `make verify` runs it"]
fn links_lead_from_the_readme_to_every_page_of_the_manual() {
    let canonical = |page: &Source| root().join(&page.path).canonicalize().unwrap();
    let mut unreached: BTreeMap<_, _> = pages().into_iter().map(|page| (canonical(&page), page)).collect();
    let mut next = vec![root().join("README.md")];
    while let Some(file) = next.pop() {
        let page = file.canonicalize().ok().and_then(|file| unreached.remove(&file));
        next.extend(page.iter().flat_map(links).map(|(_, file)| file));
    }
    let paths = unreached.into_values().map(|page| page.path);
    let offenders: Vec<_> =
        paths.filter(|path| path.starts_with("docs/") || path.starts_with("deploy/")).collect();
    assert_none("pages that no link leads to", &offenders);
}

#[test]
fn architecture_page_names_every_task() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let page = read("docs/architecture.md");
    for path in ["src/run/background.rs", "raft/src/node/assemble.rs"] {
        let source = read(path);
        let calls =
            ["spawn(", "spawn_finite(", "spawn_lasting("].iter().flat_map(|call| source.split(call).skip(1));
        let names: Vec<_> =
            calls.filter_map(|call| call.trim_start().strip_prefix('"')?.split('"').next()).collect();
        let missing: Vec<_> = names.iter().filter(|name| !page.contains(&format!("`{name}`"))).collect();
        assert!(!names.is_empty() && missing.is_empty(), "{path}: {missing:?}");
    }
}
