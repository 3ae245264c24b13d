//! One run: starts or attaches to the cluster, applies the workload and the faults, and cleans up.

use super::args::Args;
use super::attach::{self, CONNECT_WAIT};
use super::cluster::{Action, Children, Nodes, Target};
use super::display::Display;
use super::history::{FORMAT, Record, Run, SECOND};
use super::monitor::Monitor;
use super::nemesis::{Kind, Nemesis};
use super::recorder::Recorder;
use super::workload::{BROKER_TIMEOUT, NAMESPACE, Workload, count_controllers};
use crate::cli::{Failure, output};
use crate::tools::dev::stop_signal;
use crate::util::advice::shell_word;
use raft::util::spawn;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use storage::runtime::{Runtime, SystemRuntime};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub(super) const HISTORY_FILE: &str = "history.jsonl";
const DEFAULT_SECONDS: u32 = 60;
const BOOT_WAIT: Duration = Duration::from_secs(60);

struct Experiment<'a> {
    args: &'a Args,
    kinds: Vec<Kind>,
    seed: u64,
    /// The name used for everything that the run writes to the cluster.
    name: String,
    directory: &'a Path,
    recorder: Arc<Recorder>,
    target: Arc<Target>,
    /// Ends the faults.
    stop: CancellationToken,
    /// Skips the wait for convergence.
    abort: CancellationToken,
}

/// Returns the directory with the history, and the stopped target.
pub(super) async fn run(args: &Args) -> Result<(PathBuf, Arc<Target>), Failure> {
    let kinds = args.kinds()?;
    let seed = args.seed.unwrap_or_else(|| SystemRuntime.random_u64() % 1_000_000);
    // Not derived from the seed: a repeated run must not see the keys from the first.
    let name = format!("chaos-{:08x}", SystemRuntime.random_u64() >> 32);
    let mut attached = None;
    if let Some(addresses) = &args.addr {
        attached = Some(attach::check(&addresses.0, &kinds).await?);
        confirm(args, &addresses.to_string(), &kinds, &name)?;
    }
    let directory = args.out.clone().unwrap_or_else(|| default_directory(seed));
    let path = directory.join(HISTORY_FILE);
    let unwritable =
        |e| Failure::refused(format!("cannot write {}: {e}. Choose another --out.", path.display()));
    let recorder = std::fs::create_dir_all(&directory).and_then(|()| Recorder::create(&path));
    let recorder = Arc::new(recorder.map_err(unwritable)?);
    let target = Arc::new(match attached {
        Some(nodes) => Target::Attached { nodes, commands: args.commands.clone() },
        None => Target::Own(Children::new(args.nodes.into(), &directory, recorder.clone()).await?),
    });
    recorder.record(&Record::Run(Run {
        format: FORMAT,
        seed,
        command: args.command(seed),
        addresses: target.nodes().addresses,
        slots: target.nodes().slots,
        wants_faults: !kinds.is_empty(),
        broker_timeout: BROKER_TIMEOUT.as_secs() * SECOND,
        faults: kinds.iter().map(|kind| kind.name()).collect(),
        attached: args.addr.is_some(),
        started_unix_ms: Some(recorder.started_unix_ms),
    }));
    let (stop, abort) = (CancellationToken::new(), CancellationToken::new());
    let experiment =
        Experiment { args, kinds, seed, name, directory: &directory, recorder, target, stop, abort };
    let result = tokio::select! {
        // Install the signal handlers before the first node starts, so that no node is left behind.
        biased;
        () = experiment.follow_signals() => Ok(()),
        result = Box::pin(experiment.conduct()) => result,
    };
    let Experiment { target, recorder, .. } = experiment;
    target.shut_down().await;
    result.and(recorder.finish().map_err(unwritable))?;
    Ok((directory, target))
}

fn default_directory(seed: u64) -> PathBuf {
    let now = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(SystemRuntime.unix_ms()));
    PathBuf::from(format!("data/chaos/{}-{seed}", now.to_string().replace(['-', ':'], "")))
}

fn confirm(args: &Args, addresses: &str, kinds: &[Kind], name: &str) -> Result<(), Failure> {
    output::line(&format!("This run writes brokers, topics and KV entries named {name} to {addresses}."))?;
    if !kinds.is_empty() {
        let kinds = kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", ");
        output::line(&format!(
            "It injects these faults, which that cluster's clients will notice: {kinds}."
        ))?;
    }
    if args.yes {
        return Ok(());
    }
    let mut answer = String::new();
    if std::io::stdin().is_terminal() {
        output::line("Continue? [y/N]")?;
        drop(std::io::stdin().read_line(&mut answer));
    }
    if ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        return Ok(());
    }
    Err(Failure::refused(
        "the run was not confirmed, so nothing was changed. Pass --yes to confirm it.".to_owned(),
    ))
}

impl Experiment<'_> {
    /// Never returns.
    async fn follow_signals(&self) {
        loop {
            stop_signal().await;
            if self.stop.is_cancelled() { &self.abort } else { &self.stop }.cancel();
        }
    }

    async fn conduct(&self) -> Result<(), Failure> {
        let Self { target, recorder, stop, .. } = self;
        let monitor = Monitor::start(target, recorder);
        if matches!(**target, Target::Own(_)) {
            self.boot(&monitor).await?;
        }
        if stop.is_cancelled() {
            return Ok(());
        }
        self.introduce().await?;
        let first_round = CancellationToken::new();
        let (seconds, timer, round) = (self.args.seconds, stop.clone(), first_round.clone());
        let _timer = self.args.rounds.is_none().then(|| {
            AbortOnDropHandle::new(spawn(async move {
                sleep(Duration::from_secs(seconds.unwrap_or(DEFAULT_SECONDS).into())).await;
                if seconds.is_none() {
                    round.cancelled().await;
                }
                timer.cancel();
            }))
        });
        let display = Display::new(recorder.clone());
        let mut workload = Workload::start(
            self.name.clone(),
            target.nodes(),
            self.seed,
            recorder.clone(),
            self.args.addr.is_some(),
        )
        .await?;
        let nemesis = Nemesis { target, monitor: &monitor, recorder, display: &display, stop };
        let faults = async {
            nemesis.run(&self.kinds, self.args.rounds, self.seed, &first_round).await;
            stop.cancel();
        };
        let phases = async {
            tokio::join!(faults, workload.churn(stop));
            display.event("the faults are over; waiting for the nodes to converge (Ctrl-C skips that)");
            if !target.reap() && self.abort.run_until_cancelled(workload.settle()).await.is_none() {
                recorder.problem("the run was interrupted before the nodes had converged".to_owned());
            }
        };
        tokio::select! {
            biased;
            () = phases => {}
            () = display.follow(&monitor) => {}
        }
        drop(display);
        if matches!(**target, Target::Own(_)) {
            workload.stop().await;
        } else if !workload.remove_data().await {
            let name = &self.name;
            output::warning(&format!(
                "could not remove all data of the run. Its brokers expire; delete the keys of {name} in `raft-namesrv kv list {NAMESPACE}`."
            ));
        }
        Ok(())
    }

    async fn boot(&self, monitor: &Monitor) -> Result<(), Failure> {
        for slot in 1..=self.args.nodes.into() {
            self.target.apply(Action::Start, slot).await.map_err(Failure::refused)?;
        }
        let deadline = Instant::now() + BOOT_WAIT;
        let addresses = self.target.nodes().addresses;
        // The controller starts a commit after the nodes are ready, when the cluster version rises.
        while (monitor.healthy_leader(0).is_none() || count_controllers(&addresses).await < addresses.len())
            && !self.stop.is_cancelled()
        {
            if self.target.reap() || Instant::now() > deadline {
                let logs = crate::util::paths::absolute(self.directory);
                let logs = logs.display();
                return Err(Failure::refused(format!(
                    "the cluster did not start. See the nodes' logs in {logs}."
                )));
            }
            sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    async fn introduce(&self) -> Result<(), Failure> {
        let Nodes { slots, addresses } = self.target.nodes();
        let mut rows = Vec::new();
        for (slot, address) in slots.into_iter().zip(&addresses) {
            let http = self.target.http_address(slot, CONNECT_WAIT).await;
            let page = http.map_or_else(|| "-".to_owned(), |http| format!("http://{http}/"));
            rows.push([slot.to_string(), address.clone(), page]);
        }
        output::table(["NODE", "ADDRESS", "PAGE"], rows)?;
        let (all, name, seed) = (shell_word(&addresses.join(",")), &self.name, self.seed);
        let length = match (self.args.rounds, self.args.seconds) {
            (Some(last), _) => format!("to round {last}"),
            (None, Some(seconds)) => format!("for {seconds} s"),
            (None, None) => format!("for at least {DEFAULT_SECONDS} s"),
        };
        Ok(output::text(&format!(
            "\nQuery the nodes meanwhile: raft-namesrv route {name} -n {all}\n\
             Running {length} with seed {seed}. Ctrl-C heals the faults and checks the history so far.\n"
        ))?)
    }
}
