//! What the access check has made of each broker's latest registration or heartbeat at this node.
//!
//! Many brokers can share an IP address, so the table of [`callers`](super::callers) cannot tell this.

#[cfg(test)]
mod tests;

use super::{Call, Claim, Denial, Verdict};
use crate::limits::TRACKED_REPLICAS_MAX;
use crate::remoting::wire::codes::request::REGISTER_BROKER;
use foldhash::HashMap;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Weak;
use std::time::Duration;
use storage::command::Name;
use storage::limits::{BROKER_KEY_BYTES_MAX, NAME_BYTES_MAX};
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};
use tokio::time::Instant;

/// How long a refusal counts, and how long a broker that has left the tables is remembered. Brokers call at least every 60 s.
const KEPT_FOR: Duration = Duration::from_secs(120);
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Something that lives as long as a connection.
pub(crate) type Connection = Weak<dyn Send + Sync>;

/// The brokers that have made one claim, each with the IP address that it calls from.
pub(crate) type Claimants = (Claim, Vec<(BrokerKey, IpAddr)>);

/// A broker process whose last registration or heartbeat was refused for lack of permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RefusedBroker {
    /// The broker name.
    pub(crate) broker: Name,
    /// The registered `ip:port`.
    pub(crate) address: Name,
    /// Why, for people.
    pub(crate) reason: String,
}

#[derive(Default)]
pub(crate) struct BrokerProofs(Mutex<State>);

#[derive(Default)]
struct State {
    brokers: BTreeMap<BrokerKey, Entry>,
    swept_at: Option<Instant>,
}

struct Entry {
    name: Name,
    peer: IpAddr,
    heard_at: Instant,
    /// The last request that was admitted. A refused one may be a stranger's, so it does not replace this.
    admitted: Option<(Claim, Connection)>,
    refusal: Option<Refusal>,
}

struct Refusal {
    denial: Denial,
    /// That of the broker's registration at the time.
    incarnation: Option<Position>,
}

impl Entry {
    /// A broker that has closed its connection may have been restarted with other credentials.
    fn claim(&self) -> Option<&Claim> {
        self.admitted.as_ref().filter(|(_, connection)| connection.strong_count() > 0).map(|(claim, _)| claim)
    }
}

impl BrokerProofs {
    /// Takes a registration or a heartbeat.
    pub(crate) fn note(&self, call: Call<'_>, connection: Connection) {
        let Call { command, checked, table, .. } = call;
        let fields =
            ["clusterName", "brokerAddr", "brokerName"].map(|key| command.field(key).unwrap_or_default());
        let [cluster, address, name] = fields;
        if cluster.len() + address.len() > BROKER_KEY_BYTES_MAX || name.len() > NAME_BYTES_MAX {
            return;
        }
        let key = BrokerKey { cluster: cluster.into(), address: address.into() };
        let (peer, live, now) = (call.address.to_canonical(), table.live(&key), Instant::now());
        let name = live.map_or_else(|| name.into(), |live| live.broker.clone());
        let denial = checked.objection.clone().filter(|(verdict, _)| *verdict == Verdict::Refused);
        // Before the lock, because it may hash a large body.
        let admitted = denial.is_none().then(|| (Claim::of(call), connection));

        let mut state = self.0.lock();
        state.sweep(table, now);
        let (is_full, known) = (state.brokers.len() >= TRACKED_REPLICAS_MAX, state.brokers.get(&key));
        let is_own = known.is_some_and(|entry| entry.peer == peer)
            || live.and_then(|live| live.origin.as_ref()?.ip()) == Some(peer);
        let entry = if let Some((_, denial)) = denial {
            // Anyone can name a broker.
            if !is_own {
                return;
            }
            let refusal = Some(Refusal { denial, incarnation: live.map(|live| live.incarnation) });
            match state.brokers.remove(&key) {
                Some(entry) => Entry { heard_at: now, refusal, ..entry },
                None => Entry { name, peer, heard_at: now, admitted: None, refusal },
            }
        } else {
            let is_expected = is_in_tables(table, &key, &name);
            let takes_over = match command.code {
                REGISTER_BROKER => is_expected || !is_full,
                _ => is_expected && known.and_then(Entry::claim).is_none(),
            };
            if !is_own && !takes_over {
                return;
            }
            Entry { name, peer, heard_at: now, admitted, refusal: None }
        };
        state.brokers.insert(key, entry);
    }

    /// Returns the connected brokers by their claims, of which a fleet has few.
    pub(crate) fn claims(&self) -> Vec<Claimants> {
        let mut all = HashMap::<_, Vec<_>>::default();
        for (key, entry) in &self.0.lock().brokers {
            if let Some(claim) = entry.claim() {
                all.entry(claim.clone()).or_default().push((key.clone(), entry.peer));
            }
        }
        all.into_iter().collect()
    }

    pub(crate) fn refused(&self, table: &RouteInfo) -> Vec<RefusedBroker> {
        let refused = |(key, entry): (&BrokerKey, &Entry)| {
            let refusal = entry.refusal.as_ref().filter(|_| entry.heard_at.elapsed() < KEPT_FOR)?;
            // Behind a load balancer, it may have registered at another node since.
            let is_last = table.live(key).is_none_or(|live| Some(live.incarnation) == refusal.incarnation);
            is_last.then(|| RefusedBroker {
                broker: entry.name.clone(),
                address: key.address.clone(),
                reason: refusal.denial.to_string(),
            })
        };
        self.0.lock().brokers.iter().filter_map(refused).collect()
    }
}

impl State {
    fn sweep(&mut self, table: &RouteInfo, now: Instant) {
        if self.swept_at.is_none_or(|at| now >= at + SWEEP_INTERVAL) {
            self.swept_at = Some(now);
            self.brokers.retain(|key, entry| now < entry.heard_at + KEPT_FOR || table.live(key).is_some());
        }
    }
}

/// A controller's replica may register with other nameservers.
fn is_in_tables(table: &RouteInfo, key: &BrokerKey, name: &str) -> bool {
    table.live(key).is_some()
        || table.controlled_group(name).replicas.values().any(|replica| replica.address == key.address)
}
