//! `play`: simulates brokers and clients, so that demos and chaos scripts do not need Java.
//!
//! Like a real broker, each simulated broker keeps a connection to every nameserver. All brokers serve the
//! same topics, `play-topic-0` and up. The read queue count of `play-topic-0` doubles as a broker's change
//! counter, so the final check can verify that each nameserver has every acknowledged change.

mod broker;
mod failover;
mod lookups;

use crate::cli::client::Client;
use crate::cli::output::Format;
use crate::cli::target::Target;
use crate::cli::{Failure, output};
use crate::client::broker::{Broker, Phase};
use crate::remoting::wire::codes::{request, result};
use broker::{CLUSTER, acknowledged_queues};
use futures_util::FutureExt;
use indicatif::ProgressBar;
use raft::util::spawn;
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a killed broker stays down.
const DOWNTIME: Duration = Duration::from_secs(3);

/// Flags of `play`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of brokers, 1 to 10000
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    brokers: u16,
    /// Index of the first broker, up to 20000; use disjoint ranges for concurrent runs
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(..=20_000))]
    first: u16,
    /// Topics per broker, 1 to 100000
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    topics: u32,
    /// Registration interval, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    period: u64,
    /// Idle time after which a nameserver removes a broker, in milliseconds [default: the nameserver's,
    /// 120000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(1..))]
    broker_timeout_ms: Option<u32>,
    /// Make one broker change a topic and register at this interval, in milliseconds [default: never]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..))]
    change_every_ms: Option<u64>,
    /// Make one broker disconnect for 3 s at this interval, in seconds [default: never]
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(1..))]
    die_every: Option<u64>,
    /// Run each broker as a group of this many replicas in controller mode; --die-every then kills a master
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(2..=9))]
    #[arg(conflicts_with_all = ["change_every_ms", "check", "period"])]
    replicas: Option<u8>,
    /// Number of lookup clients per nameserver
    #[arg(long, value_name = "N", default_value_t = 0)]
    lookups: u16,
    /// Stop after this many seconds [default: run until Ctrl-C]
    #[arg(long, value_name = "S")]
    seconds: Option<u64>,
    /// Before exiting, use linearizable reads to verify that each nameserver has every acknowledged change
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    target: Target,
}

/// Totals across all tasks.
#[derive(Debug, Default)]
struct Counters {
    registrations: AtomicU64,
    failed_registrations: AtomicU64,
    lookups: AtomicU64,
    failed_lookups: AtomicU64,
    slowest_lookup_us: AtomicU64,
}

/// What the command prints at the end.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    registrations: u64,
    failed_registrations: u64,
    lookups: u64,
    failed_lookups: u64,
    slowest_lookup_ms: u64,
    missing: Vec<String>,
}

/// The options, counters and stop signal that all tasks share.
struct Simulation {
    topics: u32,
    counters: Counters,
    stop: watch::Receiver<bool>,
    timeout: Duration,
    /// Whether a topic may temporarily have no route.
    brokers_die: bool,
}

/// Runs until the time is up or a signal arrives, then runs the optional check, unregisters the brokers and
/// prints a summary.
///
/// # Errors
/// Fails if a lookup failed on a nameserver that was up, or an acknowledged change is missing.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let (stop_sender, stop) = watch::channel(false);
    let simulation = Arc::new(Simulation {
        topics: args.topics,
        counters: Counters::default(),
        stop,
        timeout: args.target.timeout(),
        brokers_die: args.die_every.is_some(),
    });
    let brokers = if args.replicas.is_none() { broker::all(&args, simulation.clone()) } else { Vec::new() };
    let mut tasks = JoinSet::new();
    for address in args.target.addresses() {
        Client::check(address)?;
        for _ in 0..args.lookups {
            tasks.spawn(lookups::run_client(address.clone(), simulation.clone()).boxed());
        }
    }
    let running: JoinSet<bool> = brokers.iter().cloned().map(Broker::run).collect();
    let mut groups = Vec::new();
    if let Some(replicas) = args.replicas {
        groups = failover::start(&args, replicas, &simulation).await?;
        failover::run_schedule(&args, &mut groups).await;
    } else {
        run_schedule(&args, &simulation, &brokers).await;
    }
    let missing = if args.check { missing_changes(&args.target, &brokers).await } else { Vec::new() };
    stop_sender.send_replace(true);
    brokers.iter().for_each(|broker| broker.set_phase(Phase::Leaving));
    running.join_all().await;
    for group in &mut groups {
        group.remove().await;
    }
    while tasks.join_next().await.is_some() {}
    print_summary(&args.target, &simulation.counters, missing)
}

/// Changes and kills brokers on schedule until it is time to stop.
async fn run_schedule(args: &Args, simulation: &Simulation, brokers: &[Arc<Broker>]) {
    let far = Duration::from_secs(86_400 * 365);
    let change = args.change_every_ms.map_or(far, Duration::from_millis);
    let die = args.die_every.map_or(far, Duration::from_secs);
    let start = Instant::now();
    let end = start + args.seconds.map_or(far, Duration::from_secs);
    let mut next_change = start + change;
    let mut next_death = start + die;
    let spinner = ProgressBar::new_spinner();
    spinner.enable_steady_tick(Duration::from_millis(250));
    let stop = crate::cli::stop_signal();
    tokio::pin!(stop);
    loop {
        tokio::select! {
            () = &mut stop => break,
            () = sleep_until(end) => break,
            () = sleep_until(next_change) => {
                next_change += change;
                broker::add_queue(random_broker(brokers));
            }
            () = sleep_until(next_death) => {
                next_death += die;
                let broker = random_broker(brokers).clone();
                broker.set_phase(Phase::Dead);
                spawn(async move {
                    sleep(DOWNTIME).await;
                    broker.set_phase(Phase::Alive);
                });
            }
        }
        let counters = &simulation.counters;
        spinner.set_message(format!(
            "{} registrations ({} failed), {} lookups ({} failed)",
            counters.registrations.load(Relaxed),
            counters.failed_registrations.load(Relaxed),
            counters.lookups.load(Relaxed),
            counters.failed_lookups.load(Relaxed),
        ));
    }
    spinner.finish_and_clear();
}

fn random_broker(brokers: &[Arc<Broker>]) -> &Arc<Broker> {
    // `--brokers` is at least 1, so the list is never empty.
    let count = u64::try_from(brokers.len()).unwrap_or(1).max(1);
    let number = usize::try_from(SystemRuntime.random_u64() % count).unwrap_or(0);
    &brokers[number]
}

/// Fetches `play-topic-0` from every nameserver and compares its queue counts with the acknowledged changes.
async fn missing_changes(target: &Target, brokers: &[Arc<Broker>]) -> Vec<String> {
    let mut missing = Vec::new();
    for address in target.addresses() {
        // Capture these first: the read must reflect everything acknowledged before it started.
        let acknowledged: Vec<_> =
            brokers.iter().filter_map(|b| Some((b, acknowledged_queues(b)?))).collect();
        let route = match counted_route(address, target.timeout()).await {
            Ok(route) => route,
            Err(failure) => {
                missing.push(format!("{address}: {}", failure.message));
                continue;
            }
        };
        for (broker, wanted) in acknowledged {
            let found = route.iter().find(|(name, _)| *name == broker.header.name).map(|(_, queues)| *queues);
            // A broker that has died since then may have been removed.
            if found.is_none_or(|queues| queues < wanted) && acknowledged_queues(broker).is_some() {
                missing.push(format!(
                    "{address}: {} has change {}, but {wanted} was acknowledged",
                    broker.header.name,
                    found.map_or("none".to_owned(), |found| found.to_string())
                ));
            }
        }
    }
    missing
}

async fn counted_route(address: &str, timeout: Duration) -> Result<Vec<(String, u64)>, Failure> {
    let mut client = Client::connect(address, timeout).await?;
    let command = client
        .request(request::GET_ROUTEINFO_BY_TOPIC)
        .with("topic", "play-topic-0")
        .with("acceptStandardJsonOnly", "true")
        .with("__READ_MODE", "linearizable");
    let response = client.call(&command).await?;
    if response.code == result::TOPIC_NOT_EXIST {
        return Ok(Vec::new());
    }
    if response.code != result::SUCCESS {
        let remark = response.remark.unwrap_or_default();
        return Err(Failure::refused(format!("code {}: {remark}", response.code)));
    }
    let route: serde_json::Value = serde_json::from_slice(&response.body)
        .map_err(|e| Failure::refused(format!("invalid JSON in the route: {e}")))?;
    let queues = route["queueDatas"].as_array().into_iter().flatten();
    let one = |queue: &serde_json::Value| {
        Some((queue["brokerName"].as_str()?.to_owned(), queue["readQueueNums"].as_u64()?))
    };
    Ok(queues.filter_map(one).collect())
}

fn print_summary(target: &Target, counters: &Counters, missing: Vec<String>) -> Result<(), Failure> {
    let summary = Summary {
        registrations: counters.registrations.load(Relaxed),
        failed_registrations: counters.failed_registrations.load(Relaxed),
        lookups: counters.lookups.load(Relaxed),
        failed_lookups: counters.failed_lookups.load(Relaxed),
        slowest_lookup_ms: counters.slowest_lookup_us.load(Relaxed) / 1000,
        missing,
    };
    match target.format() {
        Format::Json => output::json(&summary)?,
        Format::Text => output::line(&format!(
            "{} registrations in cluster {CLUSTER}, {} failed; {} lookups, {} failed, slowest {} ms",
            summary.registrations,
            summary.failed_registrations,
            summary.lookups,
            summary.failed_lookups,
            summary.slowest_lookup_ms,
        ))?,
    }
    if !summary.missing.is_empty() {
        return Err(Failure::refused(format!(
            "acknowledged changes are missing:\n{}",
            summary.missing.join("\n")
        )));
    }
    if summary.failed_lookups > 0 {
        let text = format!("{} lookups failed at nameservers that were up", summary.failed_lookups);
        return Err(Failure::refused(text));
    }
    Ok(())
}
