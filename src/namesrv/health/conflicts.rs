//! Brokers that keep displacing each other, because a copied `broker.conf` gave them parts of one identity.
//!
//! A move, a rename and a failover displace a broker once. Only a conflict brings both back, again and again.

use crate::util::phrases::first_of;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use storage::RouteInfo;
use storage::command::Name;
use storage::outcome::{ConflictKind, Event, RegistrationSummary, RemovedBy};
use storage::route_info::{BrokerKey, BrokerLiveInfo, ChangeRecord, Section};

/// Long enough for four displacements at Java's longest registration period, if each takes a second attempt.
const WINDOW_MS: u64 = 10 * 60 * 1000;
/// A conflict has ended after this long without a displacement.
pub(crate) const ENDED_AFTER_MS: u64 = 3 * 60 * 1000;

/// What only one broker can have.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Contested<'t> {
    NameAndId(&'t Name, i64),
    Address(&'t Name),
}

/// A broker, and the records of the registrations with which it displaced another.
struct Rival<'t> {
    sent: &'t RegistrationSummary,
    wins: Vec<&'t ChangeRecord>,
}

/// Returns a sentence for each broker name in a conflict.
pub(super) fn by_name(table: &RouteInfo, unix_ms: u64) -> BTreeMap<&Name, String> {
    let mut found = BTreeMap::new();
    for (contested, mut rivals) in contests(table, unix_ms) {
        // A delayed request can bring a displaced broker back, but only once.
        rivals.retain(|rival| rival.wins.len() > 1);
        let mut wins = rivals.iter().flat_map(|rival| &rival.wins);
        if wins.any(|win| unix_ms.saturating_sub(win.origin.unix_ms) < ENDED_AFTER_MS)
            && let [a, b, ..] = &rivals[..]
            && let Some(sentence) = describe(&contested, a, b)
        {
            found.extend(rivals.iter().map(|rival| (&rival.sent.broker, sentence.clone())));
        }
    }
    found
}

/// Like [`by_name`], for processes that share their whole identity.
pub(super) fn of_twins<'t>(
    table: &'t RouteInfo,
    twins: &BTreeMap<BrokerKey, BTreeSet<IpAddr>>,
) -> impl Iterator<Item = (&'t Name, String)> {
    twins.iter().filter_map(|(key, hosts)| {
        let BrokerLiveInfo { broker, id, .. } = table.live(key)?;
        let hosts = first_of(&Vec::from_iter(hosts.iter().take(2)), hosts.len());
        let sentence = format!(
            "two processes, from {hosts}, register as {broker} id {id} at {}; correct brokerIP1, and brokerName or brokerId",
            key.address
        );
        Some((broker, sentence))
    })
}

fn contests(table: &RouteInfo, unix_ms: u64) -> BTreeMap<Contested<'_>, Vec<Rival<'_>>> {
    let recent = |section| {
        let records = table.history_section(section).rev();
        records.take_while(move |record| unix_ms.saturating_sub(record.origin.unix_ms) < WINDOW_MS)
    };
    let mut displacements = BTreeMap::<_, Vec<_>>::new();
    for record in recent(Section::Removals).chain(recent(Section::Brokers)) {
        let contested = match &record.event {
            Event::BrokerRemoved { address, cause: RemovedBy::Moved, .. } => Contested::Address(address),
            // A slave that takes over causes no such event. All DLedger candidates have the same negative id.
            Event::Conflict { kind: ConflictKind::Address, broker, id: id @ 0.., .. } => {
                Contested::NameAndId(broker, *id)
            }
            _ => continue,
        };
        displacements.entry(record.at).or_default().push(contested);
    }
    let mut contests = BTreeMap::<_, Vec<Rival<'_>>>::new();
    for record in recent(Section::Brokers) {
        let Event::Registration(sent) = &record.event else { continue };
        for contested in displacements.remove(&record.at).unwrap_or_default() {
            let rivals = contests.entry(contested).or_default();
            match rivals.iter_mut().find(|rival| identity(rival.sent) == identity(sent)) {
                Some(rival) => rival.wins.push(record),
                None => rivals.push(Rival { sent, wins: vec![record] }),
            }
        }
    }
    contests.values_mut().for_each(|rivals| rivals.sort_by_key(|rival| identity(rival.sent)));
    contests
}

fn identity(sent: &RegistrationSummary) -> (&Name, &Name, i64, &Name) {
    (&sent.cluster, &sent.broker, sent.id, &sent.address)
}

fn describe(contested: &Contested<'_>, a: &Rival<'_>, b: &Rival<'_>) -> Option<String> {
    match contested {
        Contested::NameAndId(broker, id) => Some(format!(
            "{} and {} both register as {broker} id {id}; give one another brokerName or brokerId",
            a.sent.address, b.sent.address
        )),
        Contested::Address(address) => {
            let is_same_name = (&a.sent.cluster, &a.sent.broker) == (&b.sent.cluster, &b.sent.broker);
            // One process also changes its id, at each switchover.
            (!is_same_name || are_two_processes(a, b)).then(|| {
                format!(
                    "{} and {} both register the address {address}; correct brokerIP1 or listenPort",
                    a.name(),
                    b.name()
                )
            })
        }
    }
}

/// A process has one host, and one connection to each node. A restart changes them too, but then the old ones never
/// come back.
fn are_two_processes(a: &Rival<'_>, b: &Rival<'_>) -> bool {
    let by_node = |node: u64| alternate(a, b, |(at, peer)| (at == node).then_some(peer));
    let nodes: BTreeSet<u64> = a.connections().iter().map(|(node, _)| *node).collect();
    a.connections().is_disjoint(&b.connections())
        && (alternate(a, b, |(_, peer)| Some(peer.ip())) || nodes.into_iter().any(by_node))
}

/// Returns whether the rivals share no `source`, and one has won between two wins from the same source of the other.
fn alternate<S: Ord>(a: &Rival<'_>, b: &Rival<'_>, source: impl Fn(Connection) -> Option<S>) -> bool {
    let [ours, theirs] = [a, b].map(|rival| {
        let mut spans = BTreeMap::new();
        for (source, at) in rival.wins.iter().filter_map(|win| Some((source(connection(win)?)?, win.at))) {
            let (first, last) = spans.entry(source).or_insert((at, at));
            (*first, *last) = (at.min(*first), at.max(*last));
        }
        spans
    });
    ours.keys().all(|source| !theirs.contains_key(source))
        && ours.values().any(|(first, last)| theirs.values().any(|(from, to)| from < last && first < to))
}

/// A node, and the address of its peer.
type Connection = (u64, SocketAddr);

fn connection(win: &ChangeRecord) -> Option<Connection> {
    Some((win.origin.node, win.origin.address()?))
}

impl Rival<'_> {
    fn connections(&self) -> BTreeSet<Connection> {
        self.wins.iter().filter_map(|win| connection(win)).collect()
    }

    fn name(&self) -> String {
        let RegistrationSummary { cluster, broker, id, .. } = self.sent;
        let host =
            self.connections().first().map(|(_, peer)| format!(" on {}", peer.ip())).unwrap_or_default();
        format!("{broker} id {id} of {cluster}{host}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::command::{Origin, Registration};
    use storage::{Change, ClusterVersion, Command, LogId};

    /// Applies a registration every 15 s, each as `CLUSTER NAME ID ADDRESS NODE PEER`. Returns the conflicts after a wait.
    fn conflicts(registrations: &[&str], wait_ms: u64) -> String {
        let (mut table, mut unix_ms) = (RouteInfo::default(), 1_700_000_000_000);
        let change = Change::RaiseClusterVersion(ClusterVersion::KNOWN);
        table.apply_entry(LogId { term: 1, index: 1 }, &[Command { origin: Origin::default(), change }]);
        for (index, line) in (2..).zip(registrations) {
            let [cluster, name, id, address, node, peer] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let master = Registration::of_master(cluster.into(), name.into(), address.into());
            let change = Change::RegisterBroker(Box::new(Registration { id: id.parse().unwrap(), ..master }));
            unix_ms += 15_000;
            let origin = Origin { node: node.parse().unwrap(), peer: peer.into(), unix_ms };
            table.apply_entry(LogId { term: 1, index }, &[Command { origin, change }]);
        }
        let found = by_name(&table, unix_ms + wait_ms);
        let names: Vec<&str> = found.keys().map(|name| name.as_str()).collect();
        found.values().next().map(|sentence| format!("{}: {sentence}", names.join(" "))).unwrap_or_default()
    }

    const A: &str = "c a 0 x:1 1 10.0.0.1:1";

    #[test]
    fn each_shared_part_of_an_identity_is_named() {
        for (copy, expected) in [
            (
                "c a 0 y:1 1 10.0.0.2:1",
                "a: x:1 and y:1 both register as a id 0; give one another brokerName or brokerId",
            ),
            ("d a 0 y:1 1 10.0.0.2:1", "a: x:1 and y:1 both register as a id 0"),
            (
                "c b 0 x:1 1 10.0.0.2:1",
                "a b: a id 0 of c on 10.0.0.1 and b id 0 of c on 10.0.0.2 both register the address x:1; correct brokerIP1",
            ),
            ("c a 1 x:1 2 user@10.0.0.2:1", "a: a id 0 of c on 10.0.0.1 and a id 1 of c on 10.0.0.2 both"),
            ("c a 1 x:1 1 10.0.0.1:2", "a: a id 0 of c on 10.0.0.1 and a id 1 of c on 10.0.0.1 both"),
            ("d a 0 x:1 1 10.0.0.2:1", "a: a id 0 of c on 10.0.0.1 and a id 0 of d on 10.0.0.2 both"),
        ] {
            let swaps = [A, copy, A, copy, A];
            let found = conflicts(&swaps, ENDED_AFTER_MS - 1);
            assert!(found.starts_with(expected), "{copy}: {found}");
            assert_eq!(conflicts(&swaps, ENDED_AFTER_MS), "", "{copy} was corrected");
            assert_eq!(conflicts(&swaps[..4], 0), "", "a change to {copy}, with a delayed request");
        }
    }

    #[test]
    fn process_that_restarts_or_reconnects_between_switchovers_is_no_conflict() {
        for origins in [
            ["1 10.0.0.1:1", "1 10.0.0.1:2", "2 10.0.0.1:3", "3 10.0.0.1:4"],
            ["1 10.0.0.1:1", "1 10.0.0.1:2", "1 10.0.0.1:3", "1 10.0.0.1:4"],
            // A pod behind a fixed address.
            ["1 10.0.0.1:1", "1 10.0.0.2:1", "1 10.0.0.3:1", "1 10.0.0.4:1"],
        ] {
            let [b, c, d, e] = [0, 1, 2, 3].map(|n| format!("c a {} x:1 {}", 1 - n % 2, origins[n]));
            assert_eq!(conflicts(&[A, &b, &c, &d, &e], 0), "", "{origins:?}");
        }
    }

    #[test]
    fn moves_switchovers_and_candidates_are_no_conflict() {
        let moves = [A, "c a 0 y:1 1 10.0.0.2:1", "c a 0 z:1 1 10.0.0.3:1", "c a 0 v:1 1 10.0.0.4:1", A];
        assert_eq!(conflicts(&moves, 0), "");
        let [b0, b2] = ["c a 0 y:1 1 10.0.0.2:1", "c a 2 y:1 1 10.0.0.2:1"];
        // The copy that is applied can come through any node.
        for a1 in ["c a 1 x:1 1 10.0.0.1:1", "c a 1 x:1 2 10.0.0.1:2"] {
            assert_eq!(conflicts(&[A, b2, b0, a1].repeat(5), 0), "", "the winner registers first");
            assert_eq!(conflicts(&[b2, A, a1, b0].repeat(5), 0), "", "the former master registers first");
        }
        assert_eq!(conflicts(&["c a -1 x:1 1 10.0.0.1:1", "c a -1 y:1 1 10.0.0.2:1"].repeat(5), 0), "");
    }
}
