//! `dev`: a whole cluster on this machine, each node a process of its own.

use super::Failure;
use super::output::{self, shell_word};
use crate::node::config::{DEFAULT_PORT, HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE};
use crate::node::logging::LOG_VARIABLE;
use crate::node::{NodeConfig, fit_open_files, raise_open_files};
use futures_util::future::{join_all, select_all};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// Flags of `dev`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How many nodes, 1 to 9
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Folder for the nodes' data, kept between runs: the cluster goes on where it was
    #[arg(long, value_name = "DIR", default_value = "data/dev")]
    data: PathBuf,
    /// RocketMQ port of the first node; the others get the next ones (peers: 100 more, HTTP: 200 more)
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(1..=65000))]
    port: u16,
}

/// How long the nodes may take to be ready, before it is said which are not.
const READY_WAIT: Duration = Duration::from_secs(15);

/// A restart that is requested right after a kill can arrive before the node's exit, and then waits this long for it.
const EXIT_WAIT: Duration = Duration::from_secs(2);

struct NodeProcess {
    id: u16,
    address: String,
    http_address: String,
    command_line: String,
    child: Child,
    pid_file: PathBuf,
}

impl Drop for NodeProcess {
    /// A stale pid could belong to another process later.
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.pid_file));
    }
}

/// Starts the nodes, prints what to try, and ends them at Ctrl-C or SIGTERM.
///
/// # Errors
/// A node does not start, or all of them have ended.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let program = std::env::current_exe()
        .map_err(|e| Failure::refused(format!("cannot find this program to start nodes: {e}")))?;
    let restart = signal(SignalKind::user_defined1())
        .map_err(|e| Failure::refused(format!("cannot handle SIGUSR1: {e}")))?;
    let mut nodes = Vec::new();
    let stop = stop_signal();
    tokio::pin!(stop);
    let booted = tokio::select! {
        // The signal counts from before the first node starts, so that no node is left behind.
        biased;
        () = &mut stop => None,
        booted = boot(&program, args, &mut nodes) => Some(booted),
    };
    if !matches!(booted, Some(Ok(()))) {
        stop_all(nodes).await;
        return booted.unwrap_or(Ok(()));
    }
    // Not earlier: a second `dev` on the same data fails to boot, and must leave the files of the first alone.
    nodes.iter_mut().for_each(|node| write_pid_file(node, &args.data));
    introduce(&program, &nodes, &args.data)?;
    let result = watch(&program, args, &mut nodes, restart, stop).await;
    stop_all(nodes).await;
    result
}

/// Ctrl-C, SIGTERM, or the end of the terminal: no node is left behind.
pub(super) async fn stop_signal() {
    let Ok(mut hangup) = signal(SignalKind::hangup()) else { return super::stop_signal().await };
    tokio::select! {
        () = super::stop_signal() => {}
        _ = hangup.recv() => {}
    }
}

/// Starts the nodes and waits until each says that it serves, for a while: a node that is new to the cluster of an earlier
/// run waits to be added.
async fn boot(program: &Path, args: &Args, nodes: &mut Vec<NodeProcess>) -> Result<(), Failure> {
    let members = members(args);
    for id in 1..=args.nodes {
        nodes.push(start(program, args, id, &members)?);
    }
    let mut booted = JoinSet::new();
    for node in nodes.iter_mut() {
        let Some(stdout) = node.child.stdout.take() else { continue };
        let id = node.id;
        booted.spawn(async move {
            let mut lines = BufReader::new(stdout).lines();
            let first = lines.next_line().await;
            tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
            (id, matches!(first, Ok(Some(_))))
        });
    }
    let mut waiting: BTreeMap<u16, &str> = nodes.iter().map(|node| (node.id, &*node.http_address)).collect();
    let deadline = Instant::now() + READY_WAIT;
    while let Ok(Some(result)) = timeout_at(deadline, booted.join_next()).await {
        match result {
            Ok((id, true)) => drop(waiting.remove(&id)),
            Ok((id, false)) => {
                return Err(Failure::refused(format!("node {id} did not start; its messages stand above")));
            }
            Err(_) => {}
        }
    }
    // A node must never block on a full pipe.
    booted.detach_all();
    for (id, http) in waiting {
        let program = shell_word(&program.to_string_lossy());
        output::line(&format!("Node {id} is not ready yet: `{program} probe --http {http}` says why."))?;
    }
    Ok(())
}

fn members(args: &Args) -> String {
    let member = |id: u16| format!("{id}=127.0.0.1:{}", args.port + id - 1 + PEER_PORT_DISTANCE);
    (1..=args.nodes).map(member).collect::<Vec<_>>().join(",")
}

fn start(program: &Path, args: &Args, id: u16, members: &str) -> Result<NodeProcess, Failure> {
    let port = args.port + id - 1;
    let address = format!("127.0.0.1:{port}");
    let http_address = format!("127.0.0.1:{}", port + HTTP_PORT_DISTANCE);
    // The restart command must work in any directory.
    let data =
        std::path::absolute(&args.data).unwrap_or_else(|_| args.data.clone()).join(format!("node-{id}"));
    let mut flags = vec![
        "serve".to_owned(),
        format!("--node-id={id}"),
        format!("--data={}", data.display()),
        format!("--listen={address}"),
        format!("--members={members}"),
        "-DhttpTrustLoopback=true".to_owned(),
    ];
    flags.extend(fitting_connection_limit());
    let words: Vec<_> = flags.iter().map(|flag| shell_word(flag)).collect();
    let command_line = format!("{} {}", shell_word(&program.to_string_lossy()), words.join(" "));
    let mut command = Command::new(program);
    if std::env::var_os(LOG_VARIABLE).is_none() {
        // Three logs at once would hide what this command prints.
        command.env(LOG_VARIABLE, "warn");
    }
    let child = command
        .args(&flags)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        // Ctrl-C reaches this process only; it then ends the nodes in order.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(|e| Failure::refused(format!("cannot start node {id} ({command_line}): {e}")))?;
    Ok(NodeProcess { id, address, http_address, command_line, child, pid_file: PathBuf::new() })
}

/// Writes `node-N.pid`, for the commands with which `chaos` controls the node.
fn write_pid_file(node: &mut NodeProcess, data: &Path) {
    node.pid_file = data.join(format!("node-{}.pid", node.id));
    if let Some(Err(error)) = node.child.id().map(|pid| std::fs::write(&node.pid_file, format!("{pid}\n"))) {
        output::warning(&format!("cannot write {}: {error}", node.pid_file.display()));
    }
}

/// Lowers `connectionsMax` to what the open-file limit allows. Each node would warn about that, and here it does not matter.
pub(super) fn fitting_connection_limit() -> Option<String> {
    let mut config = NodeConfig::new(1, PathBuf::new());
    fit_open_files(&mut config, raise_open_files()).ok()??;
    let is_unset = std::env::var_os("RAFT_NAMESRV_CONNECTIONS_MAX").is_none();
    is_unset.then(|| format!("-DconnectionsMax={}", config.server.limits.connections))
}

/// The commands name this program by its path, so that they run wherever they are copied to.
fn introduce(program: &Path, nodes: &[NodeProcess], data: &Path) -> Result<(), Failure> {
    let rows = nodes.iter().map(|node| {
        let pid = node.child.id().map_or_else(String::new, |pid| pid.to_string());
        [node.id.to_string(), pid, node.address.clone(), node.http_address.clone()]
    });
    output::table(["NODE", "PID", "ADDRESS", "HTTP"], rows.collect())?;
    let all = nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(";");
    let program = shell_word(&program.to_string_lossy());
    let directory = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let kill = format!("kill -9 $(cat {}/node-$CHAOS_NODE.pid)", shell_word(&directory.to_string_lossy()));
    let (kill, restart) = (shell_word(&kill), format!("kill -USR1 {}", std::process::id()));
    output::text(&format!(
        "\nFor brokers and clients: NAMESRV_ADDR='{all}'\nData: {}\n\nTry, in another terminal:\n\n  \
         # each node: its role, its newest revision, whether it is ready\n  \
         {program} status -n '{all}'\n  \
         # four simulated brokers with 100 topics; they leave when you stop it\n  \
         {program} play -n '{all}' --brokers 4 --topics 100\n  \
         # where a topic lives, asked at each node and compared\n  \
         {program} route play-topic-0 -n '{all}'\n  \
         # kill and restart nodes under load, and check the history\n  \
         {program} chaos -n '{all}' --stop-command {kill} --start-command '{restart}'\n\n\
         Kill a node with `kill -9 PID` and look again; `{restart}` restarts it.\n\
         With {LOG_VARIABLE}=info the nodes print their logs.\n\
         Ctrl-C stops all nodes.",
        data.display()
    ))?;
    Ok(())
}

/// Reports nodes that end by themselves and restarts them at SIGUSR1, until asked to stop.
async fn watch(
    program: &Path,
    args: &Args,
    nodes: &mut Vec<NodeProcess>,
    mut restart: tokio::signal::unix::Signal,
    stop: impl Future<Output = ()>,
) -> Result<(), Failure> {
    tokio::pin!(stop);
    let mut early_request: Option<Instant> = None;
    while !nodes.is_empty() {
        let exits = select_all(nodes.iter_mut().map(|node| Box::pin(node.child.wait())));
        let exit = tokio::select! {
            biased;
            () = &mut stop => return Ok(()),
            (status, index, _) = exits => Some((status, index)),
            _ = restart.recv() => None,
        };
        if let Some((status, index)) = exit {
            report_end(&nodes.remove(index), status, !nodes.is_empty());
            if early_request.take().is_some_and(|at| at.elapsed() < EXIT_WAIT) {
                restart_missing(program, args, nodes)?;
            }
        } else {
            early_request = (nodes.len() == usize::from(args.nodes)).then(Instant::now);
            restart_missing(program, args, nodes)?;
        }
    }
    Err(Failure::refused("all nodes have ended".to_owned()))
}

fn restart_missing(program: &Path, args: &Args, nodes: &mut Vec<NodeProcess>) -> Result<(), Failure> {
    for id in 1..=args.nodes {
        if nodes.iter().any(|node| node.id == id) {
            continue;
        }
        let mut node = start(program, args, id, &members(args))?;
        if let Some(mut stdout) = node.child.stdout.take() {
            tokio::spawn(async move { tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await });
        }
        write_pid_file(&mut node, &args.data);
        drop(output::line(&format!("node {id} restarted with pid {}", node.child.id().unwrap_or(0))));
        nodes.push(node);
    }
    Ok(())
}

fn report_end(node: &NodeProcess, status: std::io::Result<ExitStatus>, can_restart: bool) {
    let how = status.map_or_else(|e| e.to_string(), |s| s.to_string());
    let by_signal = can_restart.then(|| format!(" `kill -USR1 {}`, or on its own with", std::process::id()));
    let by_signal = by_signal.unwrap_or_default();
    let text =
        format!("node {} ended: {how}. Start it again with{by_signal}:\n  {}", node.id, node.command_line);
    // A closed stdout is no reason to end the other nodes.
    drop(output::text(&text));
}

async fn stop_all(nodes: Vec<NodeProcess>) {
    join_all(nodes.into_iter().map(stop_node)).await;
}

async fn stop_node(mut node: NodeProcess) {
    let pid = node.child.id().and_then(|id| i32::try_from(id).ok()).and_then(rustix::process::Pid::from_raw);
    if let Some(pid) = pid {
        let _gone_already = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
    }
    drop(node.child.wait().await);
}
