//! Repository conventions as tests. Each test reads the tracked files, and untracked ones that are not
//! ignored, and fails with a list of all violations.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod attributes;
mod ci;
mod frozen_types;
mod module_graph;
mod modules;
mod outline;
mod shape;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use outline::Outline;

/// One tracked text file.
struct Source {
    /// Relative to the repository root, separated by `/`.
    path: String,
    text: String,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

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

fn rust_sources() -> Vec<Source> {
    let mut all = sources();
    all.retain(|source| source.path.ends_with(".rs"));
    assert!(all.len() > 10, "only {} Rust files found: the listing is wrong", all.len());
    all
}

/// Whether the whole file is test code.
fn is_test_file(path: &str) -> bool {
    let path = Path::new(path);
    path.file_stem().is_some_and(|stem| stem == "tests")
        || path
            .components()
            .any(|part| matches!(part.as_os_str().to_str(), Some("tests" | "benches" | "fuzz")))
}

fn assert_none(what: &str, offenders: &[String]) {
    assert!(offenders.is_empty(), "{} {what}:\n  {}\n", offenders.len(), offenders.join("\n  "));
}

/// The only files in the simulated modules that may use the file system or sockets directly. Everything else
/// goes through the traits that these files implement, so that the simulation can replace them.
const MAY_TOUCH_THE_SYSTEM: [&str; 9] = [
    "raft/src/peer/stream.rs",
    "storage/src/disk/guard.rs",
    "storage/src/disk/reserve.rs",
    "storage/src/disk/space.rs",
    "storage/src/files/system.rs",
    "storage/src/snapshots/sled_store/database.rs",
    "storage/src/snapshots/sled_store/directories.rs",
    "storage/src/snapshots/sled_store/mod.rs",
    "storage/src/snapshots/sled_store/seal.rs",
];

#[test]
fn only_few_files_touch_the_system() {
    let simulated = ["raft/src/", "storage/src/", "src/liveness/"];
    let mut offenders = Vec::new();
    let mut seen = std::collections::BTreeSet::new();
    for source in rust_sources() {
        // The `checks` modules are only built for tests and fuzzing.
        let checks = source.path.contains("/fuzzing") || source.path.contains("/testing");
        if is_test_file(&source.path) || checks || !simulated.iter().any(|dir| source.path.starts_with(dir)) {
            continue;
        }
        let paths = system_paths(&source.path, &source.text);
        if !MAY_TOUCH_THE_SYSTEM.contains(&source.path.as_str()) {
            offenders.extend(paths.iter().map(|path| format!("{}: {path}", source.path)));
        } else if !paths.is_empty() {
            seen.insert(source.path);
        }
    }
    let stale = MAY_TOUCH_THE_SYSTEM.iter().filter(|path| !seen.contains(**path));
    offenders.extend(stale.map(|path| format!("{path}: unused entry in MAY_TOUCH_THE_SYSTEM")));
    assert_none("direct uses of files or sockets; use the I/O traits", &offenders);
}

/// Returns the paths into file system and socket modules that a file uses outside of tests.
fn system_paths(file: &str, text: &str) -> Vec<String> {
    let is_system = |path: &[String]| match path {
        [krate, module, ..] => {
            matches!(krate.as_str(), "std" | "tokio" | "rustix") && matches!(module.as_str(), "fs" | "net")
        }
        _ => false,
    };
    let outline = Outline::parse(file, text);
    outline.all_paths().into_iter().filter(|path| is_system(path)).map(|path| path.join("::")).collect()
}

#[test]
fn files_and_sockets_are_recognized() {
    let uses_system = |code: &str| !system_paths("test.rs", &format!("fn f() {{ {code} }}")).is_empty();
    for code in
        ["use std::fs;", "use std::{fs, io};", "tokio::net::TcpStream::connect(a)", "rustix::fs::fallocate()"]
    {
        assert!(uses_system(code), "{code}");
    }
    for code in ["use std::io;", "use std::{io, sync};", "use crate::files::Files;", "self.net.connect(a)"] {
        assert!(!uses_system(code), "{code}");
    }
}

/// An unbiased `select!` polls its branches in random order, which the simulation cannot replay.
#[test]
fn selects_are_biased() {
    let mut offenders = Vec::new();
    for source in rust_sources().iter().filter(|source| !is_test_file(&source.path)) {
        let mut lines = (1..).zip(source.text.lines()).peekable();
        while let Some((number, line)) = lines.next() {
            let next = lines.peek().map_or("", |(_, next)| next.trim());
            if line.contains("tokio::select! {") && next != "biased;" && !source.path.starts_with("src/cli/")
            {
                offenders.push(format!("{}:{number}", source.path));
            }
        }
    }
    assert_none("`select!` calls without `biased;`", &offenders);
}

/// Rejects markers of unfinished work, and paths and hosts that are specific to one development machine.
#[test]
fn no_leftovers_and_no_machine_paths() {
    // Split up so that this file does not match.
    let words = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X"), concat!("HA", "CK")];
    let texts = [
        concat!("/wo", "rk/"),
        concat!("/ho", "me/"),
        concat!("/ro", "ot/"),
        concat!("../sh", "ared"),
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
    assert_none("lines with a leftover marker or a machine-specific path or host", &offenders);
}

/// Executable scripts use strict mode and support `--help`. The other files in `scripts/` are sourced.
#[test]
fn scripts_use_strict_mode_and_have_help() {
    let mut offenders = Vec::new();
    for source in
        sources().iter().filter(|source| source.path.starts_with("scripts/") && source.path.ends_with(".sh"))
    {
        let path = root().join(&source.path);
        if !is_executable(&path) {
            continue;
        }
        if !source.text.starts_with("#!/usr/bin/env bash\n") || !source.text.contains("\nset -euo pipefail\n")
        {
            offenders.push(format!("{}: missing '#!/usr/bin/env bash' or 'set -euo pipefail'", source.path));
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

#[test]
fn markdown_links_resolve() {
    let mut offenders = Vec::new();
    for source in sources().iter().filter(|source| source.path.ends_with(".md")) {
        let folder: PathBuf = root().join(&source.path).parent().unwrap().into();
        for (number, line) in source.text.lines().enumerate() {
            for link in line.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
                let file = link.split('#').next().unwrap();
                if !file.is_empty() && !file.contains("://") && !folder.join(file).exists() {
                    offenders.push(format!("{}:{}: {link}", source.path, number + 1));
                }
            }
        }
    }
    assert_none("broken links", &offenders);
}
