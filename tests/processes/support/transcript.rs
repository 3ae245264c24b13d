//! Runs the examples on a page in a shell, as a reader would, with the test build on the PATH.

use super::examples::{Example, runnable};
use crate::process::{Node, command_for, free_address, retry, send_sigterm, until};
use std::collections::VecDeque;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const BINARY: &str = env!("CARGO_BIN_EXE_raft-namesrv");

/// A sequence of examples that a test must run in full and in order.
pub(crate) struct Transcript {
    /// The working directory.
    dir: PathBuf,
    examples: VecDeque<Example>,
    replacements: Vec<(String, String)>,
    /// The `export` commands so far. They are prepended to each later command.
    exports: String,
}

impl Transcript {
    pub(crate) fn of(page: &str, dir: &Path) -> Self {
        Self::section(page, "", dir)
    }

    pub(crate) fn section(page: &str, heading: &str, dir: &Path) -> Self {
        let examples = runnable(page, heading).into();
        Self { dir: dir.to_owned(), examples, replacements: Vec::new(), exports: String::new() }
    }

    /// Replaces a string, such as an example address, in all later commands.
    pub(crate) fn replace(&mut self, from: &str, to: &str) {
        self.replacements.push((from.to_owned(), to.to_owned()));
    }

    /// Sets a variable for all later commands.
    pub(crate) fn export(&mut self, assignment: &str) {
        self.exports += &format!("export {assignment}\n");
    }

    /// Retries the next command, which exports this variable, until it has a value. Later commands get that.
    pub(crate) fn run_export(&mut self, variable: &str) {
        let export = self.next(&format!("export {variable}=")).command;
        let mut value = Vec::new();
        until(&export, || {
            value = self.shell(&format!(r#"{export}; printf %s "${variable}""#)).output().unwrap().stdout;
            // Two nodes may claim to lead for a moment.
            !value.is_empty() && !value.contains(&b'\n')
        });
        self.export(&format!("{variable}='{}'", String::from_utf8(value).unwrap()));
    }

    /// Consumes the next example, which must start with this text.
    pub(crate) fn next(&mut self, start: &str) -> Example {
        let example = self.examples.pop_front().unwrap_or_else(|| panic!("the page lacks `{start}`"));
        assert!(example.command.starts_with(start), "expected `{start}`, found `{}`", example.command);
        example
    }

    pub(crate) fn shell(&self, command: &str) -> Command {
        let command = self.replacements.iter().fold(command.to_owned(), |text, (a, b)| text.replace(a, b));
        let directory = Path::new(BINARY).parent().unwrap().display();
        let mut shell = command_for("bash");
        shell.args(["-ec", &format!("{}{command}", self.exports)]).current_dir(&self.dir);
        shell.env("PATH", format!("{directory}:{}", std::env::var("PATH").unwrap())).env("BIN", BINARY);
        shell
    }

    /// Retries the next command until it succeeds and prints this text.
    pub(crate) fn run(&mut self, start: &str, text: &str) {
        self.run_until(start, 0, text);
    }

    /// Like [`Self::run`], for any exit code. Retries because a busy machine can cause an election at any
    /// time.
    pub(crate) fn run_until(&mut self, start: &str, code: i32, text: &str) {
        let Example { command, output: shown, .. } = self.next(start);
        assert!(shown.is_empty() || shown.contains(text), "`{command}`: the page does not show '{text}'");
        retry(|| {
            let output = self.shell(&command).output().unwrap();
            if output.status.code() == Some(code) && String::from_utf8_lossy(&output.stdout).contains(text) {
                return Ok(());
            }
            Err(format!("`{command}` exits with {code} and prints '{text}': {output:?}"))
        });
    }

    /// Starts the next command in the background.
    pub(crate) fn spawn(&mut self, start: &str) -> Job {
        let command = format!("exec {}", self.next(start).command.trim_end_matches('&'));
        Job(self.shell(&command).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Runs a `serve` command on a host, with the host's ID, directory and ports instead of the example's.
    pub(crate) fn serve(&self, command: &str, host: &Host) -> Node {
        let command = command
            .replace("--node-id 1 ", &format!("--node-id {} ", host.id))
            .replace("/var/lib/raft-namesrv", &format!("data-{}", host.id))
            .replace("0.0.0.0:9886", &host.client)
            .replace("0.0.0.0:9976", &host.peer)
            .replace("0.0.0.0:10076", &host.http);
        let mut shell = self.shell(&format!("exec {command}"));
        shell.env("RAFT_NAMESRV_LISTEN", &host.client).env("RAFT_NAMESRV_PEER_LISTEN", &host.peer);
        shell.env("RAFT_NAMESRV_HTTP_LISTEN", &host.http);
        Node::spawn(shell)
    }
}

impl Drop for Transcript {
    fn drop(&mut self) {
        assert!(self.examples.is_empty() || std::thread::panicking(), "not run: {:#?}", self.examples);
    }
}

/// A background process that is sent SIGTERM when dropped, so that it can stop its children.
pub(crate) struct Job(pub(crate) Child);

impl Drop for Job {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            send_sigterm(&self.0);
            let _ = self.0.wait();
        }
    }
}

/// Loopback addresses that stand in for one host in the examples.
pub(crate) struct Host {
    id: u8,
    pub(crate) client: String,
    pub(crate) peer: String,
    pub(crate) http: String,
}

impl Host {
    pub(crate) fn new(id: u8) -> Self {
        Self { id, client: free_address(), peer: free_address(), http: free_address() }
    }
}

/// Reserves the ports for three nodes. `dev` and `cluster.sh` derive them from a base port. The UDP socket is
/// the lock. The range is below the one that other tests use.
pub(crate) fn reserve_base_port() -> (u16, UdpSocket) {
    let reserve = |base: u16| {
        let lock = UdpSocket::bind(("127.0.0.1", base)).ok()?;
        let offsets = [0, 1, 2, 100, 101, 102, 200, 201, 202];
        let is_free = |offset: &u16| TcpListener::bind(("127.0.0.1", base + offset)).is_ok();
        offsets.iter().all(is_free).then_some((base, lock))
    };
    (12_000..12_100).step_by(3).find_map(reserve).expect("no free ports")
}
