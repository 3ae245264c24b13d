//! `dev --json`: a cluster that a test in any language controls through stdin and stdout.

use super::{Args, NodeProcess, has_booted, start, write_pid_file};
use crate::cli::{Failure, http, output};
use crate::tools::child;
use raft::util::{on_thread, spawn};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{self, BufRead, Read};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// Only ends a hang: a busy CI machine must not fail a test.
pub(super) const READY_WAIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LINE_BYTES_MAX: usize = 256;

struct Fixture<'a> {
    program: &'a Path,
    args: &'a Args,
    nodes: &'a mut Vec<NodeProcess>,
    paused: BTreeSet<u16>,
}

/// Prints the addresses, and answers each command with one line until stdin closes.
pub(super) async fn serve(program: &Path, args: &Args, nodes: &mut Vec<NodeProcess>) -> Result<(), Failure> {
    let describe = |node: &NodeProcess| json!({ "id": node.id, "address": node.address, "httpAddress": node.http_address });
    let all: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
    let described: Vec<_> = nodes.iter().map(describe).collect();
    output::line(&json!({ "namesrvAddr": all.join(";"), "nodes": described }).to_string())?;

    let mut fixture = Fixture { program, args, nodes, paused: BTreeSet::new() };
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || read_lines(&sender));
    while let Some(line) = lines.recv().await {
        let words: Vec<&str> = line.trim_start_matches('\u{feff}').split_whitespace().collect();
        let result = match words[..] {
            _ if line.len() > LINE_BYTES_MAX => Err(fixture.usage()),
            [] => continue,
            [verb @ ("kill" | "pause"), "leader"] => {
                fixture.obey_at_leader(verb).await.map(|id| json!({ "ok": true, "id": id }))
            }
            [verb, id] => fixture.obey(verb, id).await.map(|()| json!({ "ok": true })),
            _ => Err(fixture.usage()),
        };
        let answer = result.unwrap_or_else(|why| json!({ "ok": false, "error": why }));
        output::line(&answer.to_string())?;
    }
    Ok(())
}

/// Of a line that is too long, it sends just enough to show that.
fn read_lines(sender: &mpsc::Sender<String>) -> Option<()> {
    let mut stdin = io::stdin().lock();
    loop {
        let mut line = Vec::new();
        (&mut stdin).take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line).ok()?;
        let is_whole = *line.last()? == b'\n';
        sender.blocking_send(String::from_utf8_lossy(&line).into_owned()).ok()?;
        if !is_whole {
            stdin.skip_until(b'\n').ok()?;
        }
    }
}

impl Fixture<'_> {
    fn usage(&self) -> String {
        format!(
            "expected kill, start, pause or resume, and a node from 1 to {}; kill and pause also take leader",
            self.args.nodes
        )
    }

    /// Waits for a leader, and returns its id when the command has taken effect.
    async fn obey_at_leader(&mut self, verb: &str) -> Result<u16, String> {
        let id =
            timeout(READY_WAIT, self.leader()).await.map_err(|_| "no leader was elected; see stderr")??;
        self.obey(verb, &id.to_string()).await.map(|()| id)
    }

    /// A majority must name it, because a node that was just resumed may still take itself for the leader.
    async fn leader(&self) -> Result<u16, String> {
        let is_majority = |count: usize| 2 * count > usize::from(self.args.nodes);
        let running = || self.nodes.iter().filter(|node| !self.paused.contains(&node.id));
        while is_majority(running().count()) {
            let mut named = Vec::new();
            for node in running() {
                let found = http::status_at(node.http_address.clone(), http::STATUS_TIMEOUT).await;
                named.extend(found.ok().and_then(|found| found.status.leader));
            }
            let votes = |id: u16| named.iter().filter(|named| **named == u64::from(id)).count();
            if let Some(leader) = running().find(|node| is_majority(votes(node.id))) {
                return Ok(leader.id);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err("there is no leader without a majority; start or resume nodes first".to_owned())
    }

    /// Returns when the command has taken effect.
    async fn obey(&mut self, verb: &str, id: &str) -> Result<(), String> {
        let id =
            id.parse().ok().filter(|id| (1..=self.args.nodes).contains(id)).ok_or_else(|| self.usage())?;
        self.nodes.retain_mut(|node| matches!(node.child.try_wait(), Ok(None)));
        match (verb, self.nodes.iter().position(|node| node.id == id)) {
            ("start", None) => self.start(id).await,
            ("start", Some(_)) => Err(format!("node {id} is running or paused; kill it first")),
            ("kill" | "pause" | "resume", None) => Err(format!("node {id} is not running; start it first")),
            ("kill", Some(at)) => self.nodes.remove(at).child.kill().await.map_err(|error| error.to_string()),
            ("pause", Some(at)) => {
                self.paused.insert(id);
                pause(&self.nodes[at]).await.ok_or_else(|| format!("node {id} has exited; start it first"))
            }
            ("resume", Some(at)) => {
                self.paused.remove(&id);
                child::signal(&self.nodes[at].child, Signal::CONT);
                Ok(())
            }
            _ => Err(self.usage()),
        }
    }

    async fn start(&mut self, id: u16) -> Result<(), String> {
        let mut node = start(self.program, self.args, id).map_err(|failure| failure.message)?;
        write_pid_file(&mut node, &self.args.data);
        let booted = node.child.stdout.take().map(|stdout| spawn(has_booted(stdout)));
        self.nodes.push(node);
        self.paused.remove(&id);
        let running = self.nodes.iter().filter(|node| !self.paused.contains(&node.id)).count();
        // Without a majority, the node cannot become ready before the next command.
        let Some(booted) = booted.filter(|_| 2 * running > usize::from(self.args.nodes)) else {
            return Ok(());
        };
        match timeout(READY_WAIT, booted).await {
            Ok(Ok(true)) => Ok(()),
            _ => Err(format!("node {id} did not become ready; see stderr")),
        }
    }
}

/// Waits for all threads, because they keep answering for a moment after the signal.
async fn pause(node: &NodeProcess) -> Option<()> {
    child::signal(&node.child, Signal::STOP);
    let pid = Pid::from_raw(node.child.id()?.try_into().ok()?)?;
    let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    on_thread(move || waitid(WaitId::Pid(pid), options).ok()??.stopped().then_some(())).await.ok()?
}
