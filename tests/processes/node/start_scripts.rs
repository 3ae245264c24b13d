//! What the start scripts of a Java nameserver do to a node.

use crate::operator::{until_exits, until_prints};
use crate::process::{Node, command_for, exit_status, follow, free_address, program, send_sigterm};
use rustix::process::{Pid, Signal, kill_process};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::Receiver;

fn send(node: &Node, signal: Signal) {
    kill_process(Pid::from_raw(node.pid().try_into().unwrap()).unwrap(), signal).unwrap();
}

/// A process that is killed on drop.
struct Starting(Child, Receiver<String>);

impl Starting {
    fn new(data: &Path, flags: &[&str]) -> Self {
        let mut serve = program();
        serve.args(["serve", "--data"]).arg(data).args(flags).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = serve.spawn().unwrap();
        let log = follow(child.stderr.take().unwrap());
        Self(child, log)
    }

    fn until_logged(self, text: &str) -> Self {
        assert!(self.1.iter().any(|line| line.contains(text)), "it has exited without '{text}'");
        self
    }
}

impl Drop for Starting {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn start_waits_for_a_node_that_is_stopping_but_not_for_good() {
    let dir = tempfile::tempdir().unwrap();
    let [listen, peers, http] = [(); 3].map(|()| free_address());
    let flags = ["--listen", &listen, "--peer-listen", &peers, "--http-listen", &http];
    let old = Node::start(dir.path(), &flags);
    until_exits(0, &format!("kv put n k kept -n {listen}"));
    let waiting = || Starting::new(dir.path(), &flags).until_logged("waiting up to");

    let (mut second, mut cancelled) = (waiting(), waiting());
    send_sigterm(&cancelled.0);
    assert_eq!([&mut cancelled, &mut second].map(|it| exit_status(&mut it.0).code()), [Some(0), Some(3)]);

    let new = waiting();
    assert_eq!(old.terminate(), 0);
    let _new = new.until_logged("running address=");
    until_prints(0, &format!("kv get n k -n {listen}"), "kept");
}

#[test]
fn start_waits_for_the_port_of_another_program() {
    let (dir, listen) = (tempfile::tempdir().unwrap(), free_address());
    let java = TcpListener::bind(&listen).unwrap();
    let flags = ["--listen", &listen, "--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"];
    let new = Starting::new(dir.path(), &flags).until_logged("a port is taken");
    drop(java);
    new.until_logged("running address=");
}

#[test]
fn signals_that_java_survives_stop_no_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    for signal in [Signal::XFSZ, Signal::PIPE, Signal::QUIT] {
        send(&node, signal);
    }
    node.logged_until("SIGQUIT is ignored");
    send(&node, Signal::USR2);
    node.logged_until("SIGUSR2 is ignored");
    assert_eq!(node.terminate(), 0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn ctrl_c_stops_a_node_unless_its_shell_has_turned_that_off() {
    for (disposition, cause) in [("--ignore-signal=INT", "SIGTERM"), ("--default-signal=INT", "SIGINT")] {
        let dir = tempfile::tempdir().unwrap();
        let mut serve = command_for("env");
        serve.args([disposition, env!("CARGO_BIN_EXE_raft-namesrv"), "serve", "--listen", "127.0.0.1:0"]);
        serve.arg("--data").arg(dir.path());
        let node = Node::spawn(serve);
        node.boot_line();
        send(&node, Signal::INT);
        if cause == "SIGTERM" {
            until_exits(0, &format!("kv put n k v -n {}", node.at()));
            node.send_sigterm();
        }
        let (code, log) = node.wait_for_exit();
        assert!(code == 0 && log.concat().contains(&format!("stopping: {cause}")), "{log:#?}");
    }
}
