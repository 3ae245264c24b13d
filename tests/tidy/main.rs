//! The project's conventions as tests. Each fails with a list of all violations.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod attributes;
// The script needs a newer Bash than that of macOS.
#[cfg(target_os = "linux")]
mod ci;
mod module_graph;
mod modules;
mod outline;
mod repository;
mod versions;

use std::path::Path;

use outline::Outline;

/// One text file.
struct Source {
    /// Relative to the repository root, separated by `/`.
    path: String,
    text: String,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the Rust files of the three crates.
fn rust_sources() -> Vec<Source> {
    let mut directories = Vec::from(["src", "raft/src", "storage/src"].map(str::to_owned));
    let mut all = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(root().join(&directory)).unwrap().map(Result::unwrap) {
            let path = format!("{directory}/{}", entry.file_name().display());
            if entry.file_type().unwrap().is_dir() {
                directories.push(path);
            } else if path.ends_with(".rs") && entry.file_type().unwrap().is_file() {
                all.push(Source { path, text: std::fs::read_to_string(entry.path()).unwrap() });
            }
        }
    }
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
            let is_command = ["src/cli/", "src/tools/"].iter().any(|folder| source.path.starts_with(folder));
            if line.contains("tokio::select! {") && next != "biased;" && !is_command {
                offenders.push(format!("{}:{number}", source.path));
            }
        }
    }
    assert_none("`select!` calls without `biased;`", &offenders);
}
