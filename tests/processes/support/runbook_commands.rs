//! Runs runbook commands as printed, with the test's addresses and files substituted for the examples.

use crate::binary::STABLE_LEADER;
use crate::examples::runbook_arguments;
use crate::process::{Node, free_address, program, run, stdout_of, until};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};

/// The example hosts, each with its own ports and data directory.
pub(crate) struct Hosts {
    dir: PathBuf,
    /// The RocketMQ and peer addresses of hosts a, b and c.
    addresses: [[String; 2]; 3],
}

impl Hosts {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), addresses: [(); 3].map(|()| [free_address(), free_address()]) }
    }

    pub(crate) fn file(&self, name: &str) -> String {
        self.dir.join(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn data(&self, host: usize) -> String {
        self.file(&format!("data-{host}"))
    }

    /// Splits a command into arguments, substituting the host's addresses and paths.
    fn words(&self, host: usize, command: &str) -> Vec<String> {
        let mut command = command.replace("/var/lib/raft-namesrv", &self.data(host));
        command = command.replace("/var/backups/raft-namesrv", &self.file("backups"));
        for (name, [clients, peers]) in ["a", "b", "c"].iter().zip(&self.addresses) {
            command = command.replace(&format!("{name}.example:9876"), clients);
            command = command.replace(&format!("{name}.example:9976"), peers);
        }
        let is_file = |word: &str| [".backup", ".json", ".properties"].iter().any(|end| word.ends_with(end));
        command.split(' ').map(|word| if is_file(word) { self.file(word) } else { word.to_owned() }).collect()
    }

    /// Runs a `serve` command on a host's ports.
    pub(crate) fn serve(&self, host: usize, command: &str) -> Node {
        let ([clients, peers], mut serve) = (&self.addresses[host], program());
        serve.args(self.words(host, command));
        serve
            .args(["--listen", clients, "--peer-listen", peers, "--http-listen", "127.0.0.1:0"])
            .args(STABLE_LEADER);
        Node::spawn(serve)
    }

    /// Starts the host's node as a member of a three-node cluster.
    pub(crate) fn member(&self, host: usize) -> Node {
        let members = "1=a.example:9976,2=b.example:9976,3=c.example:9976";
        self.serve(
            host,
            &format!("serve --node-id {} --data /var/lib/raft-namesrv --members {members}", host + 1),
        )
    }

    /// Returns the commands under a runbook heading.
    pub(crate) fn section(&self, page: &str, heading: &str) -> Section<'_> {
        Section { hosts: self, commands: runbook_arguments(page, heading).into() }
    }
}

/// A sequence of commands that a test must run in full and in order.
pub(crate) struct Section<'a> {
    hosts: &'a Hosts,
    commands: VecDeque<String>,
}

impl Section<'_> {
    fn next(&mut self, prefix: &str) -> String {
        let command = self.commands.pop_front().unwrap();
        assert!(command.starts_with(prefix), "expected `{prefix}`, but the runbook has `{command}`");
        command
    }

    /// Runs the next command on the first host, and returns its stdout.
    pub(crate) fn run(&mut self, prefix: &str) -> String {
        let words = self.hosts.words(0, &self.next(prefix));
        stdout_of(&words.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Retries the next command until it succeeds.
    pub(crate) fn repeat(&mut self, prefix: &str) {
        let words = self.hosts.words(0, &self.next(prefix));
        until(prefix, || run(&words.iter().map(String::as_str).collect::<Vec<_>>()).status.success());
    }

    pub(crate) fn serve(&mut self, host: usize) -> Node {
        self.hosts.serve(host, &self.next("serve"))
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        assert!(self.commands.is_empty() || std::thread::panicking(), "not run: {:?}", self.commands);
    }
}
