//! Runs the binary, either to completion or as a node.

use super::http::{Connection, Response};
pub(crate) use super::ports::free_address;
use super::ports::reserve_ports;
use std::cell::RefCell;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::str::FromStr;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Timeout for waits that finish immediately on an idle machine, but may take long on a busy one.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Flags for tests that need no failover. A busy machine causes no election with these timeouts, so the
/// leader is stable and writes succeed on the first attempt. Bootstrap and leadership transfers do not wait
/// for a timeout.
pub(crate) const STABLE: &[&str] = &["-DelectionTimeoutMinMillis=10000", "-DelectionTimeoutMaxMillis=15000"];

/// Flags for tests that wait for the loss of a node to be detected, and need a stable leader until then.
pub(crate) const SLOW_ELECTIONS: &[&str] =
    &["-DelectionTimeoutMinMillis=800", "-DelectionTimeoutMaxMillis=1200"];

/// A flag for tests that need the eviction guard to hold killed [`Play`] brokers. A node that dials their closed ports
/// removes them after 5 s.
pub(crate) const NO_DIALS: &str = "-DbrokerProbeTimeoutSeconds=0";

pub(crate) fn program() -> Command {
    command_for(env!("CARGO_BIN_EXE_raft-namesrv"))
}

pub(crate) fn command_for(path: &str) -> Command {
    let mut command = Command::new(path);
    // The developer's own settings must not leak into the tests.
    let read = |name: &str| {
        name.starts_with("RAFT_NAMESRV")
            || ["NAMESRV_ADDR", "ROCKETMQ_SERIALIZE_TYPE", "JAVA_OPT", "JAVA_OPT_EXT"].contains(&name)
    };
    for (name, _) in std::env::vars().filter(|(name, _)| read(name)) {
        command.env_remove(name);
    }
    // The tests in `security` turn this off again.
    command.env("RAFT_NAMESRV_HTTP_TRUST_LOOPBACK", "true");
    command.stdin(Stdio::null());
    command
}

/// Like [`program`], but a write beyond the file size limit fails instead of killing the process.
pub(crate) fn program_ignoring_sigxfsz() -> Command {
    let mut shell = command_for("sh");
    // An ignored signal stays ignored across exec.
    shell.args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_raft-namesrv")]);
    shell
}

/// Sets the file size limit of a running process.
pub(crate) fn limit_file_size(child: &Child, bytes: u64) {
    let limit = [format!("--pid={}", child.id()), format!("--fsize={bytes}")];
    assert!(Command::new("prlimit").args(limit).status().expect("cannot run prlimit").success());
}

/// Runs a command to completion. Kills it and panics if it hangs.
pub(crate) fn run(arguments: &[&str]) -> Output {
    let child = program().args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let pid = rustix::process::Pid::from_child(&child);
    let (sender, exited) = channel();
    std::thread::spawn(move || sender.send(child.wait_with_output().unwrap()));
    // Some commands have their own timeout of `PATIENCE`.
    exited.recv_timeout(2 * PATIENCE).unwrap_or_else(|_| {
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
        panic!("{arguments:?} hangs")
    })
}

/// Waits for a process to exit.
pub(crate) fn exit_status(child: &mut Child) -> ExitStatus {
    until("the process exits", || child.try_wait().unwrap().is_some());
    child.wait().unwrap()
}

/// Runs a command that must succeed, and returns its stdout.
pub(crate) fn stdout_of(arguments: &[&str]) -> String {
    let output = run(arguments);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {:?}: {stderr}", output.status);
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a command that must fail, and returns its exit code and stderr.
pub(crate) fn failure_of(arguments: &[&str]) -> (i32, String) {
    let output = run(arguments);
    assert!(!output.status.success(), "{arguments:?} succeeded: {output:?}");
    (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Runs a command that must print JSON.
pub(crate) fn json_of(arguments: &[&str]) -> serde_json::Value {
    serde_json::from_str(&stdout_of(arguments)).unwrap()
}

/// A node process, killed on drop.
pub(crate) struct Node {
    child: Child,
    pub(crate) address: SocketAddr,
    peers: SocketAddr,
    http: SocketAddr,
    connection: RefCell<Connection>,
    stdout: Receiver<String>,
    data: PathBuf,
    arguments: Vec<String>,
    /// The lines logged before the node reported its addresses.
    pub(crate) startup_log: Vec<String>,
    log: Receiver<String>,
}

pub(crate) fn send_sigterm(child: &Child) {
    let pid = rustix::process::Pid::from_child(child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
}

/// A stopped node that can be restarted with the same arguments.
pub(crate) struct StoppedNode {
    data: PathBuf,
    arguments: Vec<String>,
}

impl StoppedNode {
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// The command-line arguments, without the data directory.
    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// Restarts the node and waits until it serves.
    pub(crate) fn start(&self) -> Node {
        let node = self.start_unready();
        node.boot_line();
        node
    }

    /// Restarts the node with another binary or environment, without waiting for it to serve.
    pub(crate) fn start_with(&self, program: Command) -> Node {
        let arguments: Vec<_> = self.arguments.iter().map(String::as_str).collect();
        Node::try_start_with(program, &self.data, &arguments).unwrap()
    }

    /// Changes the value of one option.
    pub(crate) fn with(mut self, option: &str, value: &str) -> Self {
        let at = self.arguments.iter().position(|argument| argument == option).unwrap();
        value.clone_into(&mut self.arguments[at + 1]);
        self
    }

    /// Restarts the node with more flags, which a later restart lacks. Does not wait for it to serve.
    pub(crate) fn start_once_with(&self, flags: &[&str]) -> Node {
        let arguments: Vec<_> = self.arguments.iter().map(String::as_str).collect();
        let mut node = Node::start_unready(&self.data, &[&arguments, flags].concat());
        node.arguments.clone_from(&self.arguments);
        node
    }

    /// Deletes the data directory.
    pub(crate) fn wiped(self) -> Self {
        std::fs::remove_dir_all(&self.data).unwrap();
        self
    }

    /// Restarts the node without waiting for it to serve.
    pub(crate) fn start_unready(&self) -> Node {
        let arguments: Vec<_> = self.arguments.iter().map(String::as_str).collect();
        Node::start_unready(&self.data, &arguments)
    }
}

impl Node {
    /// Starts a node on free ports and waits until it serves. It forms a single-node cluster unless `flags`
    /// specify otherwise.
    pub(crate) fn start(data: &Path, flags: &[&str]) -> Self {
        let node = Self::start_unready(data, flags);
        node.boot_line();
        node
    }

    /// Starts a node without waiting for it to serve.
    pub(crate) fn start_unready(data: &Path, flags: &[&str]) -> Self {
        Self::try_start(data, flags).unwrap_or_else(|log| panic!("no address in {log:#?}"))
    }

    /// Waits for the line that the node prints once clients can connect.
    pub(crate) fn boot_line(&self) -> String {
        self.stdout
            .recv_timeout(PATIENCE)
            .unwrap_or_else(|_| panic!("the node is not serving: {:#?}", self.logged()))
    }

    /// Returns whether the boot line has been printed, and consumes it.
    pub(crate) fn has_booted(&self) -> bool {
        self.stdout.try_recv().is_ok()
    }

    /// Like [`Node::start_unready`], but returns the log if the node exits.
    fn try_start(data: &Path, flags: &[&str]) -> Result<Self, Vec<String>> {
        Self::try_start_with(program(), data, flags)
    }

    /// Starts a node whose writes beyond the file size limit fail instead of killing it.
    pub(crate) fn start_ignoring_sigxfsz(data: &Path) -> Self {
        let node = Self::try_start_with(program_ignoring_sigxfsz(), data, &[])
            .unwrap_or_else(|log| panic!("no address in {log:#?}"));
        node.boot_line();
        node
    }

    /// Starts a node from a custom command, without waiting for its boot line. The node cannot be restarted.
    pub(crate) fn spawn(program: Command) -> Self {
        Self::try_spawn(program, Path::new(""), &[]).unwrap_or_else(|log| panic!("no address in {log:#?}"))
    }

    fn try_start_with(mut program: Command, data: &Path, flags: &[&str]) -> Result<Self, Vec<String>> {
        program
            .args(["serve", "--data"])
            .arg(data)
            .args(if flags.contains(&"--listen") { &[][..] } else { &["--listen", "127.0.0.1:0"] })
            .args(flags);
        Self::try_spawn(program, data, flags)
    }

    fn try_spawn(mut program: Command, data: &Path, flags: &[&str]) -> Result<Self, Vec<String>> {
        let mut child = program.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let log = follow(child.stderr.take().unwrap());
        let stdout = follow(child.stdout.take().unwrap());
        let mut startup_log = Vec::new();
        let [address, peers, http] = loop {
            let Ok(line) = log.recv_timeout(PATIENCE) else {
                let _ = child.kill();
                child.wait().unwrap();
                return Err(startup_log);
            };
            if line.contains("running address=") {
                break ["address=", "peers=", "http="].map(|field| address_in(&line, field));
            }
            startup_log.push(line);
        };
        // Consensus runs already, so whether its first warnings precede that line is a matter of chance.
        let early: Vec<_> = startup_log.extract_if(.., |line| line.contains("WARN raft::local::")).collect();
        let (sender, later) = std::sync::mpsc::channel();
        std::thread::spawn(move || early.into_iter().chain(log).try_for_each(|line| sender.send(line)));
        let log = later;
        let arguments = flags.iter().map(|argument| (*argument).to_owned()).collect();
        let (connection, data) = (RefCell::default(), data.to_owned());
        Ok(Self { child, address, peers, http, connection, stdout, data, arguments, startup_log, log })
    }

    /// The HTTP address.
    pub(crate) fn http(&self) -> String {
        self.http.to_string()
    }

    /// Sends an HTTP GET. All calls share one connection, so use this for polling.
    pub(crate) fn get(&self, path: &str) -> Response {
        self.connection.borrow_mut().get(self.http, path)
    }

    /// Reads a document of the JSON API. Waits while the node is not ready to serve it.
    fn json(&self, path: &str) -> serde_json::Value {
        retry(|| match self.get(path) {
            Response { status: 200, body } => Ok(body.parse().unwrap()),
            Response { status: 503, body } => Err(format!("{path} is served: {body}")),
            Response { status, body } => panic!("{path}: {status} {body}"),
        })
    }

    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// The command-line arguments, without the data directory.
    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// The process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The peer address.
    pub(crate) fn peers(&self) -> String {
        self.peers.to_string()
    }

    /// Consumes the log so far, and returns whether a line contains `text`.
    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.log.try_iter().any(|line| line.contains(text))
    }

    /// Consumes and returns the log so far.
    pub(crate) fn logged(&self) -> Vec<String> {
        self.log.try_iter().collect()
    }

    /// Consumes and returns the log up to the first line that contains `text`, waiting if necessary.
    pub(crate) fn logged_until(&self, text: &str) -> Vec<String> {
        let mut lines = Vec::<String>::new();
        let deadline = Instant::now() + PATIENCE;
        while !lines.last().is_some_and(|line| line.contains(text)) {
            let line = self.log.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            lines.push(line.unwrap_or_else(|_| panic!("timed out waiting for '{text}' in {lines:#?}")));
        }
        lines
    }

    pub(crate) fn resident_kib(&self) -> usize {
        self.memory_kib("VmRSS:")
    }

    pub(crate) fn peak_resident_kib(&self) -> usize {
        self.memory_kib("VmHWM:")
    }

    pub(crate) fn memory_kib(&self, field: &str) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let kib = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        kib.trim().strip_suffix(" kB").unwrap().parse().unwrap()
    }

    /// Sends SIGSTOP, or SIGCONT if `paused` is false.
    pub(crate) fn pause(&self, paused: bool) {
        let signal = if paused { rustix::process::Signal::STOP } else { rustix::process::Signal::CONT };
        rustix::process::kill_process(rustix::process::Pid::from_child(&self.child), signal).unwrap();
        // The other threads keep serving until the one that got the signal is scheduled.
        if paused {
            use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            rustix::io::retry_on_intr(|| waitid(WaitId::Pid(Pid::from_child(&self.child)), options)).unwrap();
        }
    }

    /// The RocketMQ address, in the form that `-n` accepts.
    pub(crate) fn at(&self) -> String {
        self.address.to_string()
    }

    pub(crate) fn send_sigterm(&self) {
        send_sigterm(&self.child);
    }

    pub(crate) fn send_sighup(&self) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::HUP).unwrap();
    }

    /// Sends SIGTERM and returns the exit code.
    pub(crate) fn terminate(mut self) -> i32 {
        self.send_sigterm();
        exit_status(&mut self.child).code().unwrap()
    }

    /// Sets the node's file size limit.
    pub(crate) fn limit_file_size(&self, bytes: u64) {
        limit_file_size(&self.child, bytes);
    }

    /// Waits for the node to exit, and returns its exit code and unread log.
    pub(crate) fn wait_for_exit(mut self) -> (i32, Vec<String>) {
        (
            exit_status(&mut self.child).code().expect("the node was killed by a signal"),
            self.log.iter().collect(),
        )
    }

    /// Stops the node with SIGTERM, and asserts a clean exit.
    pub(crate) fn stop(mut self) -> StoppedNode {
        self.send_sigterm();
        assert!(exit_status(&mut self.child).success(), "{:#?}", self.logged());
        self.kill()
    }

    /// Stops the node with SIGKILL.
    pub(crate) fn kill(mut self) -> StoppedNode {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        StoppedNode { data: std::mem::take(&mut self.data), arguments: std::mem::take(&mut self.arguments) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // This fails if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a three-node cluster with data directories under `dir`, and waits until it is ready.
pub(crate) fn cluster(dir: &Path) -> Vec<Node> {
    cluster_with(dir, &[])
}

/// Like [`cluster`], with [`STABLE`] leadership.
pub(crate) fn stable_cluster(dir: &Path) -> Vec<Node> {
    cluster_with(dir, STABLE)
}

/// Like [`cluster`], with extra flags for each node.
pub(crate) fn cluster_with(dir: &Path, flags: &[&str]) -> Vec<Node> {
    cluster_behind(dir, flags, |_, address| address)
}

/// Like [`cluster_with`], but peers dial each node at the address that `proxy` returns for its index and real
/// address.
pub(crate) fn cluster_behind(
    dir: &Path,
    flags: &[&str],
    mut proxy: impl FnMut(usize, SocketAddr) -> SocketAddr,
) -> Vec<Node> {
    // Another process may grab a port that was free a moment ago. If so, start over with new ports.
    let mut attempts = (1..=5).map(|attempt| try_cluster(&dir.join(attempt.to_string()), flags, &mut proxy));
    let nodes = attempts.find_map(Result::ok).expect("no free ports for a cluster");
    all_ready(&nodes);
    nodes
}

/// Waits until all nodes are ready.
pub(crate) fn all_ready(nodes: &[Node]) {
    until("all nodes are ready", || nodes.iter().all(|node| node.get("/readyz").status == 200));
}

fn try_cluster(
    dir: &Path,
    flags: &[&str],
    mut proxy: impl FnMut(usize, SocketAddr) -> SocketAddr,
) -> Result<Vec<Node>, Vec<String>> {
    let peers: Vec<_> = (0..3).map(|_| free_address()).collect();
    let mut member =
        |(at, address): (usize, &String)| format!("{}={}", at + 1, proxy(at, address.parse().unwrap()));
    let members = peers.iter().enumerate().map(&mut member).collect::<Vec<_>>().join(",");
    let start = |(at, peer): (usize, &String)| {
        let id = (at + 1).to_string();
        let listen = free_address();
        let http = free_address();
        let identity = ["--node-id", &id, "--members", &members];
        let ports = ["--listen", &listen, "--peer-listen", peer, "--http-listen", &http];
        Node::try_start(&dir.join(&id), &[&identity[..], &ports, flags].concat())
    };
    peers.iter().enumerate().map(start).collect()
}

/// Returns two reserved addresses: a RocketMQ address, and the HTTP address that commands assume for it.
pub(crate) fn free_default_addresses() -> [String; 2] {
    let mut blocks = Vec::new();
    loop {
        let http = reserve_ports().start;
        if blocks.contains(&(http - 200)) {
            return [http - 200, http].map(|port| format!("127.0.0.1:{port}"));
        }
        blocks.push(http);
    }
}

/// Returns a node's own status, even if it has no leader.
pub(crate) fn status(node: &Node) -> serde_json::Value {
    node.get("/api/v1/status").body.parse().unwrap_or_default()
}

/// Waits for a leader and returns its index.
pub(crate) fn leader(nodes: &[Node]) -> usize {
    let mut found = None;
    until("there is a leader", || {
        found = nodes.iter().position(|node| status(node)["leading"] == true);
        found.is_some()
    });
    found.unwrap()
}

/// Reads a metric. `name` includes the labels exactly as they are exported.
pub(crate) fn metric<T: FromStr>(node: &Node, name: &str) -> T {
    metric_in(&node.get("/metrics").body, name)
}

/// Like [`metric`], for an HTTP address.
pub(crate) fn metric_at<T: FromStr>(http: &str, name: &str) -> T {
    metric_in(&get(http, "/metrics"), name)
}

fn metric_in<T: FromStr>(metrics: &str, name: &str) -> T {
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {name} in {metrics}"))
}

/// Counts the brokers that a node has removed since it started, as `(expired, disconnected)`.
pub(crate) fn removed(node: &Node) -> (u64, u64) {
    let count = |cause| metric(node, &format!("rocketmq_namesrv_brokers_removed_total{{cause=\"{cause}\"}}"));
    (count("expired"), count("disconnected"))
}

/// Returns a node's history records of one kind for a broker.
pub(crate) fn history(node: &Node, broker: &str, kind: &str) -> Vec<String> {
    let history = node.json(&format!("/api/v1/history?about={broker}"));
    let records = history["records"].as_array().unwrap();
    assert!(history["known"] == true || !records.is_empty(), "no record of {broker}: {history}");
    let wanted = records.iter().filter(|record| record["kind"] == kind);
    wanted.map(|record| record["what"].as_str().unwrap().to_owned()).collect()
}

/// Returns the reason for each removal of a broker in a node's history.
pub(crate) fn why_removed(node: &Node, address: &str) -> Vec<String> {
    history(node, address, "brokerRemoved")
}

/// Waits until every node has exactly `count` brokers.
pub(crate) fn until_broker_count<'a>(nodes: impl IntoIterator<Item = &'a Node>, count: usize) {
    for node in nodes {
        until(&format!("{count} brokers at node {}", node.at()), || brokers(node).len() == count);
    }
}

/// Simulated brokers, killed on drop.
pub(crate) struct Play(Child);

impl Play {
    pub(crate) fn start(nameservers: &str, flags: &[&str]) -> Self {
        let mut command = program();
        command.args(["play", "-n", nameservers]).args(flags);
        Self(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Sends SIGTERM and returns the printed summary.
    pub(crate) fn terminate(mut self) -> String {
        send_sigterm(&self.0);
        let mut printed = String::new();
        self.0.stdout.take().unwrap().read_to_string(&mut printed).unwrap();
        let status = self.0.wait().unwrap();
        assert!(status.success(), "{status}: {printed}");
        printed
    }
}

impl Drop for Play {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the addresses of all brokers that a node knows.
pub(crate) fn brokers(node: &Node) -> Vec<String> {
    let listed = node.json("/api/v1/brokers");
    let address = |broker: &serde_json::Value| broker["address"].as_str().unwrap().to_owned();
    listed.as_array().unwrap().iter().map(address).collect()
}

/// Sends an HTTP GET and returns the raw response, including its headers.
pub(crate) fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Polls `condition` until it is true. Panics after [`PATIENCE`].
pub(crate) fn until(what: &str, mut condition: impl FnMut() -> bool) {
    retry(|| if condition() { Ok(()) } else { Err(what.to_owned()) });
}

/// Repeats `attempt` until it succeeds. Its error says what is awaited, for the panic after [`PATIENCE`].
pub(crate) fn retry<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        let attempt_start = Instant::now();
        match attempt() {
            Ok(value) => return value,
            Err(what) => assert!(start.elapsed() < PATIENCE, "timed out waiting until {what}"),
        }
        // Back off, so that short waits end promptly and long ones add no load. An attempt that starts a process is
        // slow on a busy machine, and then rests for as long as it took.
        let backoff = (start.elapsed() / 8).clamp(Duration::from_millis(5), Duration::from_millis(100));
        std::thread::park_timeout(attempt_start.elapsed().clamp(backoff, Duration::from_millis(500)));
    }
}

/// Parses the address that follows `field` in a log line.
fn address_in(line: &str, field: &str) -> SocketAddr {
    let (_, rest) = line.split_once(field).unwrap_or_else(|| panic!("no {field} in {line}"));
    rest.split_whitespace().next().unwrap().parse().unwrap()
}

/// Streams the lines of a pipe to a channel.
pub(crate) fn follow(pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            // Keep draining the pipe after the receiver is dropped, so that the process never blocks.
            let _ = sender.send(line);
        }
    });
    receiver
}

/// Root is exempt from limits and permissions.
pub(crate) fn unprivileged(program: &str) -> Command {
    let mut command = command_for(program);
    if rustix::process::geteuid().is_root() {
        command.uid(65_534).gid(65_534);
    }
    command
}

/// Returns `serve` for such a user, with its data below `dir`. `wrapper` is a command that runs it.
pub(crate) fn unprivileged_serve(dir: &Path, wrapper: &[&str]) -> Command {
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o777)).unwrap();
    // That user may be unable to enter the checkout, so it gets the binary as an open file.
    let words =
        [wrapper, &["/proc/self/fd/0", "serve", "--listen", "127.0.0.1:0", "--data", "data"]].concat();
    let mut command = unprivileged(words[0]);
    command.args(&words[1..]).current_dir(dir);
    command.stdin(std::fs::File::open(env!("CARGO_BIN_EXE_raft-namesrv")).unwrap());
    command
}
