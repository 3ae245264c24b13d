//! Sets `SOURCE_COMMIT` for the compiler, unless the environment has it, and decides where the manual is read from.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    // Only `.cargo/config.toml` sets the variable, so a program that depends on this crate embeds the pages.
    println!("cargo::rerun-if-env-changed=PAGES_ON_DISK");
    println!("cargo::rustc-check-cfg=cfg(pages_on_disk)");
    if is_debug_build() && env::var_os("PAGES_ON_DISK").is_some() {
        println!("cargo::rustc-cfg=pages_on_disk");
    }
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    let commit = env::var("SOURCE_COMMIT").ok().filter(|commit| !commit.is_empty()).or_else(checked_out);
    println!("cargo::rustc-env=SOURCE_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

fn is_debug_build() -> bool {
    env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some()
}

/// A debug build does without, or editing a unit test would compile the library too. A vendored copy has no `.git` of its own.
fn checked_out() -> Option<String> {
    if is_debug_build() || Path::new(".git").metadata().is_err() {
        return None;
    }
    // Not the git log: a commit that leaves the code as it is compiles nothing. Packaging sets the variable.
    for code in ["Cargo.lock", "Cargo.toml", "src", "raft/src", "storage/src"] {
        println!("cargo::rerun-if-changed={code}");
    }
    let output = Command::new("git").args(["rev-parse", "--short=12", "HEAD"]).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
