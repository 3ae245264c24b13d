//! `dev`: runs a local cluster with one process per node.

mod fixture;
mod place;

use super::child::{self, ChildNode};
use crate::cli::Failure;
use crate::cli::output;
use crate::config::{DEFAULT_PORT, HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE};
use crate::node::logging::LOG_VARIABLE;
use crate::util::advice::shell_word;
use futures_util::future::select_all;
use raft::util::{join_all, spawn};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdout};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// Flags of `dev`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes, 1 to 9
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Directory for the nodes' data, which persists between runs
    #[arg(long, value_name = "DIR", default_value = "data/dev")]
    data: PathBuf,
    /// RocketMQ port of the first node; the others use consecutive ports (peer ports: +100, HTTP ports: +200);
    /// with --temporary, 0 picks free ports
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(..=65000))]
    port: u16,
    /// Keep the data in a temporary directory, and delete it at the end
    #[arg(long, conflicts_with = "data")]
    temporary: bool,
    /// Print the addresses as one JSON line, then obey `kill N`, `kill leader`, `start N`, `pause N`,
    /// `pause leader` and `resume N` until stdin closes
    #[arg(long)]
    json: bool,
}

/// How long to wait for the nodes before reporting the ones that are not ready.
const READY_WAIT: Duration = Duration::from_secs(15);

/// A restart request sent right after a kill can arrive before the node exits. It stays pending this long.
const EXIT_WAIT: Duration = Duration::from_secs(2);

struct NodeProcess {
    id: u16,
    address: String,
    http_address: String,
    command_line: String,
    child: Child,
    pid_file: Option<PidFile>,
}

/// Tells scripts which process to signal. It is removed when dropped, because another process may get the pid.
struct PidFile(PathBuf);

impl PidFile {
    fn write(path: PathBuf, pid: u32) -> Self {
        if let Err(error) = std::fs::write(&path, format!("{pid}\n")) {
            output::warning(&format!("cannot write {}: {error}", path.display()));
        }
        Self(path)
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

/// Starts the nodes, prints example commands, and stops the nodes on Ctrl-C or SIGTERM.
///
/// # Errors
/// Fails if a node does not start, or once all nodes have exited.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    output::end_with_reader();
    let (args, _place) = &place::choose(args)?;
    let program = child::program()?;
    let restart = signal(SignalKind::user_defined1())
        .map_err(|e| Failure::refused(format!("cannot handle SIGUSR1: {e}")))?;
    let mut nodes = Vec::new();
    let stop = stop_signal();
    tokio::pin!(stop);
    let booted = tokio::select! {
        // Install the signal handlers before the first node starts, so that no node is orphaned.
        biased;
        () = &mut stop => None,
        booted = boot(&program, args, &mut nodes) => Some(booted),
    };
    if !matches!(booted, Some(Ok(()))) {
        stop_all(nodes).await;
        return booted.unwrap_or(Ok(()));
    }
    // Only after booting: a second `dev` on the same data fails to boot, and must not touch these files.
    for node in &mut nodes {
        write_pid_file(node, &args.data);
    }
    let result = if args.json {
        tokio::select! {
            biased;
            () = stop => Ok(()),
            result = fixture::serve(&program, args, &mut nodes) => result,
        }
    } else {
        let _pid_file = PidFile::write(args.data.join("dev.pid"), std::process::id());
        print_instructions(&program, &nodes, &args.data)?;
        watch(&program, args, &mut nodes, restart, stop).await
    };
    stop_all(nodes).await;
    result
}

/// Resolves on Ctrl-C, SIGTERM or SIGHUP, so that closing the terminal does not orphan the nodes.
pub(super) async fn stop_signal() {
    let Ok(mut hangup) = signal(SignalKind::hangup()) else { return crate::cli::stop_signal().await };
    tokio::select! {
        () = crate::cli::stop_signal() => {}
        _ = hangup.recv() => {}
    }
}

/// Starts the nodes and waits for their boot lines. The wait is bounded, because a node that is new to an
/// existing cluster is not ready until it has been added.
async fn boot(program: &Path, args: &Args, nodes: &mut Vec<NodeProcess>) -> Result<(), Failure> {
    for id in 1..=args.nodes {
        nodes.push(start(program, args, id)?);
    }
    let mut booted = JoinSet::new();
    for node in nodes.iter_mut() {
        let Some(stdout) = node.child.stdout.take() else { continue };
        let id = node.id;
        booted.spawn(async move { (id, has_booted(stdout).await) });
    }
    let mut waiting: BTreeMap<u16, &str> = nodes.iter().map(|node| (node.id, &*node.http_address)).collect();
    let deadline = Instant::now() + if args.json { fixture::READY_WAIT } else { READY_WAIT };
    while let Ok(Some(result)) = timeout_at(deadline, booted.join_next()).await {
        match result {
            Ok((id, true)) => drop(waiting.remove(&id)),
            Ok((id, false)) => {
                return Err(Failure::refused(format!("node {id} did not start; see its output above")));
            }
            Err(_) => {}
        }
    }
    // A node must never block on a full pipe.
    booted.detach_all();
    for (id, http) in waiting {
        if args.json {
            return Err(Failure::refused(format!("node {id} did not become ready; see its output above")));
        }
        let program = shell_word(&program.to_string_lossy());
        output::line(&format!("Node {id} is not ready yet: `{program} probe --http {http}` shows why."))?;
    }
    Ok(())
}

/// Waits for a node's boot line. Returns `false` if the node exits first.
async fn has_booted(stdout: ChildStdout) -> bool {
    let mut lines = BufReader::new(stdout).lines();
    let first = lines.next_line().await;
    spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
    matches!(first, Ok(Some(_)))
}

fn members(args: &Args) -> String {
    let member = |id: u16| format!("{id}=127.0.0.1:{}", args.port + id - 1 + PEER_PORT_DISTANCE);
    (1..=args.nodes).map(member).collect::<Vec<_>>().join(",")
}

fn start(program: &Path, args: &Args, id: u16) -> Result<NodeProcess, Failure> {
    let port = args.port + id - 1;
    let address = format!("127.0.0.1:{port}");
    let http_address = format!("127.0.0.1:{}", port + HTTP_PORT_DISTANCE);
    // The restart command must work in any directory.
    let data =
        std::path::absolute(&args.data).unwrap_or_else(|_| args.data.clone()).join(format!("node-{id}"));
    let temporary = args.temporary.then_some(&*args.data);
    let node = ChildNode { id: id.into(), data: &data, listen: &address, members: &members(args), temporary };
    let mut command =
        node.command(program).map_err(|e| Failure::refused(format!("cannot start node {id}: {e}")))?;
    let words = [program.as_os_str()].into_iter().chain(command.as_std().get_args());
    let command_line = words.map(|word| shell_word(&word.to_string_lossy())).collect::<Vec<_>>().join(" ");
    let failed = |e| Failure::refused(format!("cannot start node {id} ({command_line}): {e}"));
    if std::env::var_os(LOG_VARIABLE).is_none() {
        // Keep the nodes' logs from drowning out this command's output.
        command.env(LOG_VARIABLE, "warn");
    }
    let child = command.stdout(Stdio::piped()).spawn().map_err(failed)?;
    Ok(NodeProcess { id, address, http_address, command_line, child, pid_file: None })
}

/// Writes `node-N.pid`, for the commands that `chaos` runs to control the node.
fn write_pid_file(node: &mut NodeProcess, data: &Path) {
    node.pid_file =
        node.child.id().map(|pid| PidFile::write(data.join(format!("node-{}.pid", node.id)), pid));
}

/// Prints the nodes and example commands. The commands use this program's path, so they work anywhere.
fn print_instructions(program: &Path, nodes: &[NodeProcess], data: &Path) -> Result<(), Failure> {
    let rows = nodes.iter().map(|node| {
        let pid = node.child.id().map_or_else(String::new, |pid| pid.to_string());
        [node.id.to_string(), pid, node.address.clone(), node.http_address.clone()]
    });
    output::table(["NODE", "PID", "ADDRESS", "HTTP"], rows.collect())?;
    let all = nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(";");
    let program = shell_word(&program.to_string_lossy());
    let directory = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let kill = format!("kill -9 $(cat {}/node-$CHAOS_NODE.pid)", shell_word(&directory.to_string_lossy()));
    let page = nodes.first().map_or("", |node| &node.http_address);
    let kill = shell_word(&kill);
    let restart = format!("kill -USR1 {}", std::process::id());
    output::text(&format!(
        "\nFor brokers and clients: NAMESRV_ADDR='{all}'\nWeb page: http://{page}/\nData: {}\n\nTry, in another terminal:\n\n  \
         # show each node's role, revision and readiness\n  \
         {program} status -n '{all}'\n  \
         # simulate four brokers with 100 topics; they unregister when you stop the command\n  \
         {program} play -n '{all}' --brokers 4 --topics 100\n  \
         # fetch a topic's route from each node and compare the results\n  \
         {program} route play-topic-0 -n '{all}'\n  \
         # watch a broker failover every 5 s; `controller status` shows the groups meanwhile\n  \
         {program} play -n '{all}' --first 100 --brokers 1 --replicas 3 --die-every 5\n  \
         # kill and restart nodes under load, and check the history\n  \
         {program} chaos -n '{all}' --stop-command {kill} --start-command '{restart}'\n\n\
         Kill a node with `kill -9 PID` and check the status again; `{restart}` restarts it.\n\
         With {LOG_VARIABLE}=info the nodes print their logs.\n\
         Ctrl-C stops all nodes.",
        data.display()
    ))?;
    Ok(())
}

/// Reports nodes that exit and restarts them on SIGUSR1, until `stop` resolves.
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
            report_exit(&nodes.remove(index), status, !nodes.is_empty());
            if early_request.take().is_some_and(|at| at.elapsed() < EXIT_WAIT) {
                restart_missing(program, args, nodes)?;
            }
        } else {
            early_request = (nodes.len() == usize::from(args.nodes)).then(Instant::now);
            restart_missing(program, args, nodes)?;
        }
    }
    Err(Failure::refused("all nodes have exited".to_owned()))
}

fn restart_missing(program: &Path, args: &Args, nodes: &mut Vec<NodeProcess>) -> Result<(), Failure> {
    for id in 1..=args.nodes {
        if nodes.iter().any(|node| node.id == id) {
            continue;
        }
        let mut node = start(program, args, id)?;
        if let Some(mut stdout) = node.child.stdout.take() {
            spawn(async move { tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await });
        }
        write_pid_file(&mut node, &args.data);
        drop(output::line(&format!("node {id} restarted with pid {}", node.child.id().unwrap_or(0))));
        nodes.push(node);
    }
    Ok(())
}

fn report_exit(node: &NodeProcess, status: std::io::Result<ExitStatus>, can_restart: bool) {
    let how = status.map_or_else(|e| e.to_string(), |s| s.to_string());
    let by_signal = can_restart.then(|| format!(" `kill -USR1 {}`, or on its own with", std::process::id()));
    let by_signal = by_signal.unwrap_or_default();
    let text =
        format!("node {} exited: {how}. Start it again with{by_signal}:\n  {}", node.id, node.command_line);
    // A closed stdout must not stop the other nodes.
    drop(output::text(&text));
}

async fn stop_all(mut nodes: Vec<NodeProcess>) {
    join_all(nodes.iter_mut().map(|node| child::stop(&mut node.child, Signal::TERM))).await;
}
