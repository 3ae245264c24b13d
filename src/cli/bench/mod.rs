//! `bench`: load on any nameserver, ours or Java's, from one thread.

mod frames;
mod load;
mod report;

use super::{Failure, target::Target};
use frames::{Frame, TopicTable};
use indicatif::ProgressBar;
use load::{Schedule, Sender, Tally};
use report::{LoadReport, Report, Usage};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Topic tables that a changing broker sends in turn: more than a node remembers.
const VERSIONS: u32 = 16;
/// How often Java's brokers register by default.
const REGISTER_PERIOD: Duration = Duration::from_secs(30);
/// How long Java's brokers wait for the answer.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(24);
/// Between two updates of the progress bar.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Workload {
    /// Clients ask for routes; their connections are spread over the addresses
    Lookups,
    /// Each broker registers at all addresses at once; that counts as one request
    Registrations,
    /// Look-ups, while each broker registers once a second
    Mixed,
    /// Each connection changes a KV entry of its own
    Writes,
}

/// Flags of `bench`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The brokers are in cluster 'bench', the KV entries in namespace 'bench'; both are removed at the end."
)]
pub(crate) struct Args {
    /// What to measure
    workload: Workload,
    /// Brokers that register before the measurement, up to 10000; 0: look up the topics of another run
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(..=10_000))]
    brokers: u16,
    /// Topics that each broker has, 2 to 80000
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(2..=80_000))]
    topics: u32,
    /// Let each registration change one topic
    #[arg(long)]
    change: bool,
    /// Connections that look up or write
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Look-ups or writes that a connection sends at once, 1 to 256
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    depth: u16,
    /// Requests per second, all together; a late one counts from when it was due [default: as many as are answered]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// How long to measure, seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Processes of the nameservers on this machine, separated by commas: show their CPU time and memory
    #[arg(long, value_name = "PIDS", value_delimiter = ',')]
    pid: Vec<u32>,
    #[command(flatten)]
    target: Target,
}

impl Args {
    /// Between two batches of one sender, when all together have so many requests in a batch each.
    fn interval(&self, requests: u32) -> Option<Duration> {
        self.rate.map(|rate| Duration::from_secs(requests.into()) / rate)
    }

    fn sender_to_all(&self) -> Sender {
        Sender::new(self.target.addresses(), self.target.timeout_or(REGISTER_TIMEOUT))
    }

    fn broker_count(&self) -> u16 {
        if self.workload == Workload::Writes { 0 } else { self.brokers }
    }
}

/// The senders of one kind of requests, each with its requests.
struct Load {
    /// `None`: not reported.
    name: Option<&'static str>,
    senders: Vec<(Sender, Rc<[Frame]>)>,
    depth: usize,
    interval: Option<Duration>,
}

/// Measures until the time is over or a signal comes, removes what it has written, and prints the result.
///
/// # Errors
/// A request has failed.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    if args.workload == Workload::Registrations && args.brokers == 0 {
        return Err(Failure::arguments("bench registrations needs --brokers of 1 or more".into()));
    }
    Usage::of(&args.pid)?;
    // A runtime of one thread: wake-ups between threads would take the processor from a nameserver on this machine.
    let bench = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|e| Failure::refused(format!("cannot start the runtime: {e}")))?;
        LocalSet::new().block_on(&runtime, Box::pin(bench(&args)))
    });
    bench.await.map_err(|e| Failure::refused(format!("the benchmark has failed: {e}")))?
}

async fn bench(args: &Args) -> Result<(), Failure> {
    // The connections stay until the brokers have unregistered: many that vanish would start the mass eviction guard.
    let (mut brokers, mut finished, stop) = (Vec::new(), Vec::new(), CancellationToken::new());
    let on_signal = stop.clone();
    tokio::spawn(async move {
        super::stop_signal().await;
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
    let tables: Vec<_> = (0..versions).map(|version| TopicTable::new(args.topics, version)).collect();
    let progress = ProgressBar::new(args.broker_count().into());
    for broker in progress.wrap_iter(0..args.broker_count()) {
        let frames: Rc<[Frame]> = tables.iter().map(|table| table.register(broker)).collect();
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
            ("look-ups", Some((0..args.topics).map(frames::lookup).collect()))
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
    let (before, start, mut tallies) = (Usage::of(&args.pid)?, Instant::now(), Vec::new());
    let duration = Duration::from_secs(args.seconds.into());
    let mut running = JoinSet::new();
    for Load { name, senders, depth, interval } in loads {
        let (tally, count) = (Rc::new(RefCell::new(Tally::new()?)), senders.len());
        tallies.extend(name.map(|name| (name, Rc::clone(&tally))));
        for (number, (mut sender, frames)) in senders.into_iter().enumerate() {
            // The senders are spread evenly over the interval, and over the requests.
            let first = start + interval.unwrap_or_default().mul_f64(number as f64 / count as f64);
            let (schedule, tally) = (Schedule { first, interval, end: start + duration }, Rc::clone(&tally));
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
    // Senders with a rate end with their last request.
    stop.run_until_cancelled(sleep_until(start + duration)).await;
    progress.finish_and_clear();
    let (elapsed, mut usage) = (start.elapsed(), Usage::of(&args.pid)?);
    usage.cpu_seconds -= before.cpu_seconds;
    let loads = tallies.iter().map(|(name, tally)| LoadReport::new(name, &tally.borrow(), elapsed)).collect();
    Ok(Report { seconds: elapsed.as_secs_f64(), loads, usage: (!args.pid.is_empty()).then_some(usage) })
}

/// Removes the brokers and KV entries of the benchmark.
async fn remove(args: &Args) -> Result<(), Failure> {
    let keys = if args.workload == Workload::Writes { args.connections } else { 0 };
    let mut sender = args.sender_to_all();
    for frame in (0..args.broker_count()).map(frames::unregister).chain((0..keys).map(frames::delete)) {
        sender.call(&frame).await?;
    }
    Ok(())
}
