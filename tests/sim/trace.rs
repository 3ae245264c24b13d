//! The nodes' part of a trace: their leaders, alerts and warnings. Looking at them must not change the run.

use crate::host::Moment;
use crate::node::SimNode;
use raft::NodeId;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

thread_local! {
    /// The end of the current turn, and whose it is.
    static TURN: Cell<(Moment, NodeId)> = const { Cell::new((Moment::ZERO, 0)) };
}

struct Turn;

impl FormatTime for Turn {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        out.write_str(&prefix())
    }
}

fn prefix() -> String {
    let (now, node) = TURN.get();
    format!("{:>9.3} node {node}", now.as_secs_f64())
}

/// What the trace has last said about a node.
#[derive(Default)]
struct Shown {
    /// With its term.
    leader: Option<(NodeId, u64)>,
    /// The texts, by key.
    alerts: BTreeMap<String, String>,
}

pub(crate) struct Trace {
    shown: BTreeMap<NodeId, Shown>,
    _warnings: DefaultGuard,
}

impl Trace {
    /// Prints the warnings of this thread until it is dropped.
    pub(crate) fn start() -> Self {
        let log = tracing_subscriber::fmt().with_env_filter("warn,openraft=off").with_test_writer();
        let log = log.with_ansi(false).with_target(false).with_timer(Turn).finish();
        Self { shown: BTreeMap::new(), _warnings: tracing::subscriber::set_default(log) }
    }

    /// Gives a node its turn, and prints what that has changed.
    pub(crate) fn run_until(&mut self, node: &mut SimNode, at: Moment) {
        TURN.set((at, node.id));
        node.run_until(at);
        let Some(raft) = node.node() else { return drop(self.shown.remove(&node.id)) };
        let leadership = *raft.leadership().borrow();
        let leader = leadership.leader.map(|leader| (leader, leadership.term));
        let alerts: BTreeMap<_, _> =
            node.all_alerts().into_iter().map(|alert| (alert.key, alert.text)).collect();
        let shown = self.shown.entry(node.id).or_default();
        match leader {
            _ if leader == shown.leader => {}
            Some((id, term)) if id == node.id => println!("{} leads in term {term}", prefix()),
            Some((id, term)) => println!("{} follows node {id} in term {term}", prefix()),
            None => println!("{} has no leader", prefix()),
        }
        for key in shown.alerts.keys().filter(|key| !alerts.contains_key(*key)) {
            println!("{} clears the alert {key}", prefix());
        }
        for (key, text) in alerts.iter().filter(|(key, _)| !shown.alerts.contains_key(*key)) {
            println!("{} raises the alert {key}: {text}", prefix());
        }
        *shown = Shown { leader, alerts };
    }
}

#[cfg(tokio_unstable)]
#[test]
fn trace_explains_a_run_without_changing_it() {
    let output = |variable: &str, seed: &str| {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.env_clear()
            .env("SIM_COUNT", "1")
            .env(variable, seed)
            .args(["--nocapture", "cluster_makes_progress"]);
        String::from_utf8(test.output().unwrap().stdout).unwrap()
    };
    let totals = |output: &str| output.split_once("1 seeds, ").unwrap().1.lines().next().unwrap().to_owned();
    let mut traces = String::new();
    for seed in ["0", "1", "2"] {
        let trace = output("SIM_SEED", seed);
        assert_eq!(totals(&trace), totals(&output("SIM_FIRST", seed)), "seed {seed}");
        traces += &trace;
    }
    for text in
        ["leads in term", "follows node", "has no leader", "raises the alert", "clears the alert", " WARN "]
    {
        assert!(traces.contains(text), "no '{text}' in {traces}");
    }
}
