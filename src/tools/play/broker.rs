//! The names and topics of `play`'s brokers.

use super::{Args, Simulation};
use crate::cli::identity;
use crate::client::broker::{Broker, Options, Topics};
use crate::remoting::broker_requests::BrokerHeader;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The cluster name of all simulated brokers.
pub(super) const CLUSTER: &str = "play-cluster";
/// The port in the first broker's address. Nothing listens on it.
const FIRST_PORT: u32 = 30_000;
/// The queues of each topic. Every change adds one to `play-topic-0`.
const QUEUES: u64 = 4;

pub(super) fn all(args: &Args, simulation: Arc<Simulation>) -> Vec<Arc<Broker>> {
    let options = Arc::new(Options {
        nameservers: args.target.addresses().to_vec(),
        identity: identity::get().clone(),
        timeout: args.target.timeout(),
        period: Duration::from_secs(args.period),
        broker_timeout_ms: args.broker_timeout_ms,
        on_registration: Box::new(move |is_ok| {
            simulation.counters.registrations.fetch_add(1, Relaxed);
            simulation.counters.failed_registrations.fetch_add(u64::from(!is_ok), Relaxed);
        }),
    });
    let topics: Topics = (0..args.topics).map(|number| (format!("play-topic-{number}"), QUEUES)).collect();
    let broker = |number: u16| {
        let header = BrokerHeader {
            cluster: CLUSTER.to_owned(),
            name: format!("play-broker-{number}"),
            address: format!("127.0.0.1:{}", FIRST_PORT + u32::from(number)),
            id: 0,
        };
        Arc::new(Broker::new(header, topics.clone(), Arc::clone(&options)))
    };
    (args.first..args.first + args.brokers).map(broker).collect()
}

pub(super) fn add_queue(broker: &Broker) {
    broker.change(|topics| topics["play-topic-0"] += 1);
}

/// The queues of `play-topic-0` that a nameserver has acknowledged. `None` while the broker is dead.
pub(super) fn acknowledged_queues(broker: &Broker) -> Option<u64> {
    broker.progress().acknowledged.map(|changes| QUEUES + changes)
}
