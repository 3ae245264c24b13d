//! For tests of what a whole process holds.

use std::process::Command;

const CHILD_ENV: &str = "IS_TEST_IN_OWN_PROCESS";

/// Runs the calling test again in a new process, with an empty temporary directory.
pub(crate) fn run(test: impl FnOnce()) {
    if std::env::var_os(CHILD_ENV).is_some() {
        return test();
    }
    let thread = std::thread::current();
    let (name, temporary) = (thread.name().unwrap(), tempfile::tempdir().unwrap());
    let mut alone = Command::new(std::env::current_exe().unwrap());
    alone.args([name, "--exact", "--nocapture"]).env(CHILD_ENV, "1").env("TMPDIR", temporary.path());
    let output = alone.output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    let has_passed = output.status.success() && stdout.contains("1 passed");
    assert!(has_passed && !stderr.contains("panicked"), "{stdout}\n{stderr}");
}
