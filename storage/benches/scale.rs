//! Measures the cost of large tables: resident memory and the time to register, check a registration, remove
//! many brokers, hash and snapshot. Run with `cargo bench -p storage --bench scale`.

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::disallowed_methods)]

use rand::SeedableRng;
use rand::rngs::StdRng;
use std::time::{Duration, Instant};
use storage::command::{
    Basis, Cause, DataVersion, Name, Origin, QueueConfig, Registration, Removal, RemoveBrokers, TopicConfig,
};
use storage::route_info::{BrokerKey, Loader};
use storage::{Change, ClusterVersion, Command, LogId, RouteInfo, format};

/// Brokers, topics, and the number of brokers that each topic is on.
#[derive(Clone, Copy)]
struct Fleet {
    brokers: usize,
    topics: usize,
    spread: usize,
}

fn main() {
    run(Fleet { brokers: 8, topics: 60_000, spread: 8 });
    run(Fleet { brokers: 300, topics: 10_000, spread: 300 });
    run(Fleet { brokers: 300, topics: 100_000, spread: 30 });
    run(Fleet { brokers: 1_000, topics: 1_000_000, spread: 30 });
}

fn run(fleet: Fleet) {
    let Fleet { brokers, topics, spread } = fleet;
    let leaving = brokers / 2;
    println!("{topics} topics, each on {spread} of {brokers} brokers");
    let topics_of = assign_topics(fleet);
    let registration = |broker: usize, counter| registration(broker, &topics_of[broker], counter);
    let before = resident_mib();
    let mut table = RouteInfo::default();
    let raise =
        Command { origin: Origin::default(), change: Change::RaiseClusterVersion(ClusterVersion::KNOWN) };
    table.apply_entry(LogId { term: 1, index: 1 }, &[raise]);
    let mut slowest = Duration::ZERO;
    let mut total = Duration::ZERO;
    for broker in 0..brokers {
        // Round-trip through bytes, as the log does, so that registrations do not share names.
        let bytes = format::encode("entry", &vec![command(registration(broker, 1))]).unwrap();
        let entry: Vec<Command> = format::decode("entry", &bytes).unwrap();
        let shared = table.clone();
        let applying = Instant::now();
        table.apply_entry(LogId { term: 1, index: broker as u64 + 2 }, &entry);
        drop(shared);
        slowest = slowest.max(applying.elapsed());
        total += applying.elapsed();
    }
    println!("  all applied in {total:?}, the slowest in {slowest:?}");
    println!("  resident memory grew by {} MiB", resident_mib() - before);

    let whole = registration(brokers / 2, 1);
    time("check of an unchanged registration", || table.check_registration(&whole));
    let mut changed = registration(brokers / 2, 2);
    changed.topics[0].queues.write += 1;
    time("check with one changed topic", || table.check_registration(&changed));

    time("state hash", || table.state_hash());
    let chunks: Vec<Vec<u8>> = time("snapshot", || table.chunks().map(Result::unwrap).collect());
    let packed: usize = chunks.iter().map(Vec::len).sum();
    println!("  snapshot of {} chunks, {} KiB", chunks.len(), packed >> 10);
    let loaded = time("load", || {
        let mut loader = Loader::new();
        chunks.iter().for_each(|chunk| loader.chunk(chunk).unwrap());
        loader.finish().unwrap()
    });
    drop(loaded);

    let removal = removals(&table, leaving);
    let shared = table.clone();
    let applied = time(&format!("removal of {leaving} brokers in one entry"), || {
        table.apply_entry(LogId { term: 1, index: 10_000 }, &[removal])
    });
    println!("  {:?}, {} events", applied.outcomes, applied.events.len());
    time("drop of the previous tables", || drop(shared));
    println!("  resident memory {} MiB", resident_mib());
}

fn time<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    let cpu = cpu_time();
    let value = work();
    println!("  {what}: {:?}, CPU {:?}", started.elapsed(), cpu_time() - cpu);
    value
}

/// Returns this process's CPU time, which is more reliable than wall time on a busy machine.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    let nanos = stat.split_whitespace().next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or(0))
}

/// Returns the topic numbers of each broker.
fn assign_topics(Fleet { brokers, topics, spread }: Fleet) -> Vec<Vec<u32>> {
    let mut random = StdRng::seed_from_u64(1);
    let mut topics_of = vec![Vec::new(); brokers];
    for topic in 0..u32::try_from(topics).unwrap() {
        for broker in rand::seq::index::sample(&mut random, brokers, spread) {
            topics_of[broker].push(topic);
        }
    }
    topics_of
}

fn registration(broker: usize, topics: &[u32], counter: i64) -> Registration {
    let topic = |number: &u32| {
        let count = 1 << (number % 5);
        let queues = QueueConfig { read: count, write: count, perm: 6, sys_flag: 0 };
        TopicConfig { topic: format!("bench-topic-{number:07}").into(), queues }
    };
    Registration {
        cluster: "DefaultCluster".into(),
        broker: broker_name(broker),
        id: 0,
        address: address(broker),
        ha_address: Some(format!("10.1.{}.{}:10912", broker / 250, broker % 250).into()),
        zone: None,
        acting_master: Some(false),
        heartbeat_timeout_ms: None,
        data_version: DataVersion { state_version: 0, timestamp: 1_700_000_000_000, counter },
        filter_servers: Some(vec![]),
        topics: topics.iter().map(topic).collect(),
        basis: Basis::Whole,
        static_infos: vec![],
    }
}

fn broker_name(broker: usize) -> Name {
    format!("broker-{broker:03}").into()
}

fn address(broker: usize) -> Name {
    format!("10.1.{}.{}:10911", broker / 250, broker % 250).into()
}

fn removals(table: &RouteInfo, count: usize) -> Command {
    let removal = |n: usize| {
        let key = BrokerKey { cluster: "DefaultCluster".into(), address: address(n) };
        Removal {
            cluster: key.cluster.clone(),
            broker: broker_name(n),
            address: key.address.clone(),
            incarnation: Some(table.live(&key).unwrap().incarnation),
            cause: Cause::Disconnected,
        }
    };
    // Remove every other broker so that the removed range is not contiguous.
    let brokers = (0..count).map(|n| removal(n * 2)).collect();
    let change = Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: Some(1) });
    Command { origin: Origin::default(), change }
}

fn command(registration: Registration) -> Command {
    let origin = Origin { node: 1, peer: "10.1.0.1:41234".into(), unix_ms: 1_700_000_000_000 };
    Command { origin, change: Change::RegisterBroker(Box::new(registration)) }
}

fn resident_mib() -> i64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse::<i64>().ok());
    kib.unwrap_or(0) >> 10
}
