//! Notices two processes with the same cluster, name, id and address. The tables cannot tell them apart, and the
//! history shows nothing. But each repeats its own registration, and finds the other's data version in the table.

use crate::liveness::SessionId;
use crate::namesrv::health::CONFLICT_ENDED_AFTER_MS;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::time::Instant;

/// A delayed copy or a repair makes that happen once for a body.
const REPEATS_NEEDED: u32 = 3;
/// Delayed copies arrive together, while a running broker repeats itself only every 10 to 60 s.
const REPEATS_APART: Duration = Duration::from_secs(3);
const BODIES_MAX: usize = 1024;
const ENDED_AFTER: Duration = Duration::from_millis(CONFLICT_ENDED_AFTER_MS);

/// The repeated registrations that found another version, by broker and body digest.
#[derive(Debug, Default)]
pub(super) struct Twins(Mutex<BTreeMap<(BrokerKey, u128), Repeats>>);

/// A connection, and the number of a request on it.
type RequestId = (SessionId, u64);

#[derive(Debug)]
struct Repeats {
    request: RequestId,
    host: IpAddr,
    count: u32,
    /// When the last one that counted arrived.
    last: Instant,
}

impl Twins {
    /// A request counts once, however often changes to its group make the node compare it again.
    pub(super) fn note(&self, broker: &BrokerKey, digest: u128, host: IpAddr, request: RequestId) {
        let (mut bodies, last, key) = (self.0.lock(), Instant::now(), (broker.clone(), digest));
        bodies.retain(|_, repeats| last < repeats.last + ENDED_AFTER);
        let seen = bodies.get(&key);
        if seen.is_some_and(|seen| seen.request == request || last < seen.last + REPEATS_APART) {
            return;
        }
        let count = bodies.remove(&key).map_or(1, |seen| seen.count.saturating_add(1));
        if bodies.len() < BODIES_MAX {
            bodies.insert(key, Repeats { request, host, count, last });
        }
    }

    /// Returns the brokers that exist twice, with the hosts that they connect from.
    pub(super) fn current(&self) -> BTreeMap<BrokerKey, BTreeSet<IpAddr>> {
        let bodies = self.0.lock();
        let recent = || bodies.iter().filter(|(_, repeats)| repeats.last.elapsed() < ENDED_AFTER);
        let proven = recent().filter(|(_, repeats)| repeats.count >= REPEATS_NEEDED);
        let mut twins: BTreeMap<_, _> =
            proven.map(|((broker, _), _)| (broker.clone(), BTreeSet::new())).collect();
        for ((broker, _), repeats) in recent() {
            twins.entry(broker.clone()).and_modify(|hosts| _ = hosts.insert(repeats.host));
        }
        twins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_body_that_keeps_finding_another_version_counts() {
        let (twins, broker) = (Twins::default(), BrokerKey { cluster: "c".into(), address: "a:1".into() });
        let host = |n: u8| IpAddr::from([10, 0, 0, n]);
        (0..9).for_each(|digest| twins.note(&broker, digest, host(1), (SessionId(1), 0)));
        assert!(twins.current().is_empty(), "a busy broker has delayed copies");
        for _ in 0..3 {
            twins.note(&broker, 55, host(1), (SessionId(1), 1));
            tokio::time::advance(REPEATS_APART).await;
        }
        assert!(twins.current().is_empty(), "one delayed copy is compared several times");
        (2..9).for_each(|number| twins.note(&broker, 66, host(1), (SessionId(1), number)));
        assert!(twins.current().is_empty(), "several delayed copies arrive together");
        for number in 0..3 {
            twins.note(&broker, 77, host(2), (SessionId(2), number));
            tokio::time::advance(REPEATS_APART).await;
        }
        assert_eq!(twins.current()[&broker], [host(1), host(2)].into());
        tokio::time::advance(ENDED_AFTER).await;
        assert!(twins.current().is_empty());
    }
}
