//! The shell scripts that users run.

use std::io::Read;
use std::process::{Command, Stdio};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");
const FALSE: &str = if cfg!(target_os = "linux") { "/bin/false" } else { "/usr/bin/false" };

/// Like a killed node with one thread still in fsync: the main thread is a zombie, and the files stay open.
const OUTLIVES_MAIN_THREAD: &str = r#"
#include <pthread.h>
#include <unistd.h>
pthread_t first, second;
void *linger(void *unused) {
    char byte;
    pthread_join(first, 0);
    _exit(write(1, "x", 1) != 1 || read(0, &byte, 1) != 0);
}
int main(void) {
    first = pthread_self();
    pthread_create(&second, 0, linger, 0);
    pthread_exit(0);
}
"#;

fn holds(condition: &str) -> bool {
    let script = format!(". \"$0/lib/common.sh\"; {condition}");
    Command::new("bash").args(["-c", &script, SCRIPTS]).status().unwrap().success()
}

/// Otherwise a wait for a line of the new process ends before that has started.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Bash 5")]
fn spawn_returns_without_the_output_of_an_earlier_process() {
    let dir = tempfile::tempdir().unwrap();
    let round = "echo old >a.out; spawn a true; [ ! -s a.out ] || exit 1; wait";
    assert!(holds(&format!(
        "cd '{}' && work=. && for _ in {{1..50}}; do {round}; done",
        dir.path().display()
    )));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn process_is_gone_only_when_its_last_thread_is() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("main.c"), OUTLIVES_MAIN_THREAD).unwrap();
    assert!(Command::new("cc").args(["-pthread", "main.c"]).current_dir(&dir).status().unwrap().success());
    let mut program = Command::new(dir.path().join("a.out"));
    let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let pid = child.id();

    assert!(holds(&format!("wait_until 60 grep '^State:.Z' /proc/{pid}/status")));
    assert!(!holds(&format!("gone {pid}")));
    drop(child.stdin.take());
    assert!(holds(&format!("wait_until 60 gone {pid}")), "a zombie is gone");
    child.wait().unwrap();
    assert!(holds(&format!("gone {pid}")));
}

#[test]
fn scripts_use_the_installed_binary_and_say_so() {
    let dir = tempfile::tempdir().unwrap();
    let installed = dir.path().join("raft-namesrv");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_raft-namesrv"), &installed).unwrap();
    std::os::unix::fs::symlink(FALSE, dir.path().join("cargo")).unwrap();
    for (script, first) in
        [("query.sh", "orders"), ("chaos/pause.sh", "--seed=7"), ("chaos/kill-leader.sh", "--seed=7")]
    {
        let mut command = Command::new(format!("{SCRIPTS}/{script}"));
        command
            .args([first, "--help"])
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert!(
            output.stderr.starts_with(format!("using {};", installed.display()).as_bytes()),
            "{output:?}"
        );
    }
}
