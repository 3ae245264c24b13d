//! `bench`: a single-threaded load generator for raft-namesrv and the Java nameserver.

mod fleet;
mod frames;
mod load;
mod report;

use crate::cli::target::Target;
use crate::cli::{Failure, output};
use frames::{Frame, TopicTable};
use indicatif::ProgressBar;
use load::{Schedule, Sender, Tally};
use raft::util::{on_thread, spawn};
use report::{LoadReport, Report, Usage};
use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Topic tables that a broker cycles through with `--change`. This is more than a node caches.
const VERSIONS: u32 = 16;
/// The range of topics per broker. A first registration with one topic is rejected, and a frame is at most 16 MiB.
const BROKER_TOPICS: RangeInclusive<u64> = 2..=80_000;
/// A Java broker's default registration interval.
const REGISTER_PERIOD: Duration = Duration::from_secs(30);
/// A Java broker's registration timeout.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(24);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Workload {
    /// Clients look up routes, with their connections spread across the addresses
    Lookups,
    /// Each broker registers with all addresses concurrently, which counts as one request
    Registrations,
    /// Lookups, while each broker registers once a second
    Mixed,
    /// Each connection updates its own KV entry
    Writes,
}

/// Flags of `bench`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The benchmark creates brokers in cluster 'bench' and KV entries in namespace 'bench', and removes them afterward."
)]
pub(crate) struct Args {
    /// What to measure
    workload: Workload,
    /// Brokers to register before measuring, up to 10000; use 0 to look up the topics of another run
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(..=10_000))]
    brokers: u16,
    /// Topics per broker, 2 to 80000; with --spread, topics in total, up to 1000000
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    topics: u32,
    /// Use an irregular fleet: put each topic on N random brokers, with its own queue count, and look topics up
    /// in random order. Needs 170 bytes of memory per topic and broker [default: all brokers have all topics]
    #[arg(long, value_name = "N", conflicts_with = "change", value_parser = clap::value_parser!(u16).range(1..))]
    spread: Option<u16>,
    /// Change one topic in each registration
    #[arg(long)]
    change: bool,
    /// Connections for lookups or writes
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Lookups or writes to pipeline on each connection, 1 to 256
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    depth: u16,
    /// Total requests per second; a late request is timed from when it was due [default: unlimited]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Duration of the measurement, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Report the CPU time and memory of these local nameserver processes (comma-separated)
    #[arg(long, value_name = "PIDS", value_delimiter = ',')]
    pid: Vec<u32>,
    #[command(flatten)]
    target: Target,
}

impl Args {
    /// The interval between a sender's batches, if one batch from every sender adds up to `requests`.
    fn interval(&self, requests: u32) -> Option<Duration> {
        self.rate.map(|rate| Duration::from_secs(requests.into()) / rate)
    }

    fn sender_to_all(&self) -> Sender {
        Sender::new(self.target.addresses(), self.target.timeout_or(REGISTER_TIMEOUT))
    }

    fn check(&self) -> Result<(), String> {
        if self.workload == Workload::Registrations && self.brokers == 0 {
            return Err("bench registrations needs --brokers to be at least 1".into());
        }
        let Self { brokers, topics, .. } = *self;
        let per_broker = match self.spread {
            None => topics.into(),
            Some(_) if self.broker_count() == 0 => return Ok(()),
            Some(spread) if spread > brokers => {
                return Err(format!("--spread {spread} exceeds --brokers {brokers}; lower --spread"));
            }
            Some(spread) => u64::from(topics) * u64::from(spread) / u64::from(brokers),
        };
        check_broker_topics(per_broker)
    }

    fn broker_count(&self) -> u16 {
        if self.workload == Workload::Writes { 0 } else { self.brokers }
    }
}

fn check_broker_topics(topics: u64) -> Result<(), String> {
    if BROKER_TOPICS.contains(&topics) {
        return Ok(());
    }
    let (min, max) = BROKER_TOPICS.into_inner();
    Err(format!("a broker would have {topics} topics, but needs {min} to {max}; change --topics or --spread"))
}

/// The senders for one kind of request, each with its frames.
struct Load {
    /// A load without a name is omitted from the report.
    name: Option<&'static str>,
    senders: Vec<(Sender, Rc<[Frame]>)>,
    depth: usize,
    interval: Option<Duration>,
}

/// Measures until the time is up or a signal arrives, cleans up, and prints the report.
///
/// # Errors
/// Fails if any request failed.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    args.check().map_err(Failure::arguments)?;
    Usage::of(&args.pid)?;
    if cfg!(debug_assertions) {
        output::warning(
            "warning: this is a debug build, so the figures will be far too low. Build the nodes and this command with `cargo build --release`",
        );
    }
    // Use a single thread: cross-thread wakeups would take CPU away from a local nameserver.
    let bench = on_thread(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|e| Failure::refused(format!("cannot start the runtime: {e}")))?;
        LocalSet::new().block_on(&runtime, Box::pin(bench(&args)))
    });
    bench.await.map_err(|e| Failure::refused(format!("the benchmark failed: {e}")))?
}

async fn bench(args: &Args) -> Result<(), Failure> {
    // Keep the connections open until the brokers have unregistered. Closing many at once would trigger the
    // mass eviction guard.
    let mut brokers = Vec::new();
    let mut finished = Vec::new();
    let stop = CancellationToken::new();
    let on_signal = stop.clone();
    spawn(async move {
        crate::cli::stop_signal().await;
        on_signal.cancel();
    });
    let report = match stop.run_until_cancelled(register(args, &mut brokers)).await {
        Some(Ok(())) => {
            let loads = [Some(broker_load(args, brokers)), client_load(args)];
            measure(args, loads.into_iter().flatten(), &stop, &mut finished).await
        }
        Some(Err(failure)) => Err(failure),
        None => Err(Failure::refused("the benchmark was interrupted before it began".into())),
    };
    let removed = remove(args).await;
    report?.print(args.target.format()).and(removed)
}

async fn register(args: &Args, brokers: &mut Vec<(Sender, Rc<[Frame]>)>) -> Result<(), Failure> {
    let versions = if args.change { VERSIONS } else { 1 };
    let irregular = args.spread.map(|spread| fleet::irregular(args.broker_count(), args.topics, spread));
    for topics in irregular.iter().flatten() {
        check_broker_topics(topics.len() as u64).map_err(Failure::arguments)?;
    }
    let uniform: Vec<_> = match irregular {
        Some(_) => Vec::new(),
        None => (0..versions).map(|version| TopicTable::new(&fleet::uniform(args.topics), version)).collect(),
    };
    let progress = ProgressBar::new(args.broker_count().into());
    for broker in progress.wrap_iter(0..args.broker_count()) {
        let frames: Rc<[Frame]> = match &irregular {
            Some(topics_of) => [TopicTable::new(&topics_of[usize::from(broker)], 0).register(broker)].into(),
            None => uniform.iter().map(|table| table.register(broker)).collect(),
        };
        let mut sender = args.sender_to_all();
        sender.call(&frames[0]).await?;
        brokers.push((sender, frames));
    }
    Ok(())
}

fn broker_load(args: &Args, senders: Vec<(Sender, Rc<[Frame]>)>) -> Load {
    let (name, interval) = match args.workload {
        Workload::Registrations => (Some("registrations"), args.interval(args.brokers.into())),
        Workload::Mixed => (Some("registrations"), Some(Duration::from_secs(1))),
        // The brokers must not expire in a long run.
        Workload::Lookups | Workload::Writes => (None, Some(REGISTER_PERIOD)),
    };
    Load { name, senders, depth: 1, interval }
}

fn client_load(args: &Args) -> Option<Load> {
    let (name, lookups): (_, Option<Rc<[Frame]>>) = match args.workload {
        Workload::Registrations => return None,
        Workload::Writes => ("writes", None),
        Workload::Lookups | Workload::Mixed => {
            let order =
                if args.spread.is_some() { fleet::shuffled(args.topics) } else { (0..args.topics).collect() };
            ("look-ups", Some(order.into_iter().map(frames::lookup).collect()))
        }
    };
    let addresses = args.target.addresses().chunks(1).cycle();
    let senders = (0..args.connections).zip(addresses).map(|(number, address)| {
        let puts = || ["a", "b"].map(|value| frames::put(number, value)).into();
        (Sender::new(address, args.target.timeout()), lookups.clone().unwrap_or_else(puts))
    });
    let interval = args.interval(u32::from(args.connections) * u32::from(args.depth));
    Some(Load { name: Some(name), senders: senders.collect(), depth: args.depth.into(), interval })
}

async fn measure(
    args: &Args,
    loads: impl Iterator<Item = Load>,
    stop: &CancellationToken,
    finished: &mut Vec<Sender>,
) -> Result<Report, Failure> {
    let before = Usage::of(&args.pid)?;
    let start = Instant::now();
    let mut tallies = Vec::new();
    let duration = Duration::from_secs(args.seconds.into());
    let mut running = JoinSet::new();
    for Load { name, senders, depth, interval } in loads {
        let tally = Rc::new(RefCell::new(Tally::new()?));
        let count = senders.len();
        tallies.extend(name.map(|name| (name, Rc::clone(&tally))));
        for (number, (mut sender, frames)) in senders.into_iter().enumerate() {
            // Stagger the senders evenly across the interval and across the requests.
            let first = start + interval.unwrap_or_default().mul_f64(number as f64 / count as f64);
            let schedule = Schedule { first, interval, end: start + duration };
            let tally = Rc::clone(&tally);
            let stop = stop.child_token();
            running.spawn_local(async move {
                let requests = frames.iter().cycle().skip(1 + (frames.len() - 1) * number / count);
                stop.run_until_cancelled(sender.run(requests, depth, schedule, tally)).await;
                sender
            });
        }
    }
    let progress = ProgressBar::new(args.seconds.into());
    while !running.is_empty() {
        tokio::select! {
            Some(sender) = running.join_next() => finished.extend(sender.ok()),
            () = sleep(PROGRESS_INTERVAL) => progress.set_position(start.elapsed().as_secs()),
        }
    }
    // Rate-limited senders finish at their last request, before the time is up.
    stop.run_until_cancelled(sleep_until(start + duration)).await;
    progress.finish_and_clear();
    let elapsed = start.elapsed();
    let mut usage = Usage::of(&args.pid)?;
    usage.cpu_seconds -= before.cpu_seconds;
    let loads = tallies.iter().map(|(name, tally)| LoadReport::new(name, &tally.borrow(), elapsed)).collect();
    Ok(Report { seconds: elapsed.as_secs_f64(), loads, usage: (!args.pid.is_empty()).then_some(usage) })
}

/// Removes the benchmark's brokers and KV entries.
async fn remove(args: &Args) -> Result<(), Failure> {
    let keys = if args.workload == Workload::Writes { args.connections } else { 0 };
    let mut sender = args.sender_to_all();
    for frame in (0..args.broker_count()).map(frames::unregister).chain((0..keys).map(frames::delete)) {
        sender.call(&frame).await?;
    }
    Ok(())
}
