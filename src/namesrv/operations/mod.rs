//! An operator's commands: drains, evictions, topic deletions and address views.
//!
//! [`plan`] is a pure function from the tables to a change and a [`Report`] of its effect. A dry run differs only
//! in that the change is not proposed.

mod report;
mod request;
mod view_spec;

pub(crate) use report::{DRAINED_MS, Report};
pub(crate) use request::{Operation, Verb, is_dry_run};
pub(crate) use view_spec::ViewSpec;

use super::health::{self, Observations, TopicClass, TopicSample};
use super::suspensions::Offer;
use super::view_clashes::respelled;
use crate::limits::REMOVALS_MAX;
use crate::remoting::protocol::body::ORDER_TOPIC_NAMESPACE;
use crate::util::address::{canonical, canonical_host, is_same};
use crate::util::near_miss::{hint, near_miss};
use crate::util::phrases::{counted, first_of};
use report::Process;
use std::collections::{BTreeMap, BTreeSet};
use storage::HostPort;
use storage::command::{Cause, DeleteTopic, MASTER_ID, Name, Removal, RemoveBrokers};
use storage::directives::{Directive, SetDirective, check_reason};
use storage::limits::NAME_BYTES_MAX;
use storage::overrides::{AddressView, MASTER_PREFIX, SetAddressView, SetDrain};
use storage::route_info::BrokerKey;
use storage::{Change, RouteInfo};

/// The number of brokers or addresses that a sentence names.
const NAMED_MAX: usize = 5;

/// Returns the change to propose, if any, and its effect.
pub(crate) fn plan(
    operation: &Operation,
    table: &RouteInfo,
    seen: &Observations,
) -> Result<(Option<Change>, Report), Refused> {
    let revision = table.applied_index();
    let mut planner =
        Planner { table, seen, report: Report { dry_run: operation.dry_run, revision, ..Report::default() } };
    let change = match (operation.verb, operation.subject.as_ref()) {
        (Verb::Release, subject) => planner.release(subject),
        (_, None) => Err("the operation needs a subject".to_owned().into()),
        (Verb::Drain, Some(broker)) => planner.drain(broker, operation.force, operation.reason.as_ref()),
        (Verb::Undrain, Some(broker)) => planner.undrain(broker),
        (Verb::Evict, Some(subject)) => planner.evict(subject),
        (Verb::DeleteTopic, Some(topic)) => planner.delete_topic(topic, operation.cluster.as_ref()),
        (Verb::SetView, Some(name)) => planner.set_view(name, &operation.view.clone().unwrap_or_default()),
        (Verb::DeleteView, Some(name)) => planner.delete_view(name),
    }?;
    if let Some(change) = &change {
        table.check_version(change)?;
        table.check_growth(change, 0, usize::MAX)?;
        planner.find_unwritable_topics(change);
    }
    planner.report.changed = change.is_some();
    Ok((change, planner.report))
}

/// The change to propose; `None` if the tables are already as requested.
type Planned = Result<Option<Change>, Refused>;

/// Why an operation cannot be executed, as a message for the operator.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// Its subject does not exist.
    #[error("{0}")]
    NotFound(String),
    #[error("{0}")]
    Other(String),
}

impl From<String> for Refused {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

struct Planner<'a> {
    table: &'a RouteInfo,
    seen: &'a Observations,
    report: Report,
}

impl Planner<'_> {
    fn drain(&mut self, broker: &Name, force: bool, reason: Option<&Name>) -> Planned {
        reason.map_or(Ok(()), |reason| check_reason(reason))?;
        let known = self.table.directive(broker, Directive::Drain).map(|given| &given.reason);
        let explained = reason.filter(|_| reason != known).map(|reason| {
            let set = SetDirective {
                broker: broker.clone(),
                directive: Directive::Drain,
                reason: Some(reason.clone()),
                group_version: None,
            };
            Change::SetDirective(Box::new(set))
        });
        if self.table.drain(broker).is_some() {
            if explained.is_none() {
                return self.unchanged(format!("{broker} is already drained"));
            }
            self.summarize("change", "changed", &format!("the reason for the drain of {broker}"));
            return Ok(explained);
        }
        if !(1..=NAME_BYTES_MAX).contains(&broker.len()) {
            return Err(Refused::Other(format!("a broker name must have 1 to {NAME_BYTES_MAX} bytes")));
        }
        match (self.mistaken_for(broker), force) {
            (Some(mistake), true) => {
                self.report.warn("near-miss", format!("{mistake}; nothing is drained yet"))
            }
            (Some(mistake), false) => {
                return Err(Refused::NotFound(format!("no broker named {broker} is registered: {mistake}")));
            }
            (None, false) if self.table.group(broker).is_none() => {
                return Err(Refused::NotFound(format!(
                    "no broker named {broker} is registered; check the name, or use --force to drain it in advance"
                )));
            }
            (None, _) => {}
        }
        let is_ordered = |topic: &str| {
            self.table.settings().order_message_enable
                && self.table.kv(ORDER_TOPIC_NAMESPACE, topic).is_some()
        };
        let topics = self.table.topics_of([broker]).into_iter();
        let pinned: TopicSample =
            topics.filter(|t| self.table.static_topic(t).is_some() || is_ordered(t)).collect();
        if pinned.count > 0 {
            let text = format!(
                "producers ignore a drain for static and ordered topics, and keep sending to {broker}: {pinned}"
            );
            self.report.warn("ignores-drain", text);
        }
        let topics = counted(self.table.topic_count(broker), "topic");
        self.summarize("drain", "drained", &format!("{broker} ({topics})"));
        Ok(explained.or_else(|| Some(Change::SetDrain(SetDrain { broker: broker.clone(), drained: true }))))
    }

    /// Says which broker name a name that is not registered was probably meant to be.
    fn mistaken_for(&self, typed: &Name) -> Option<String> {
        let mut processes = self.table.live_brokers().filter(|_| self.table.group(typed).is_none());
        let at_address = processes.find(|(key, _)| {
            is_same(&key.address, typed)
                || HostPort::parse(&key.address)
                    .is_some_and(|parts| canonical_host(typed) == canonical_host(parts.host))
        });
        let at_address = at_address.map(|(_, live)| format!("{typed} is the address of {}", live.broker));
        at_address.or_else(|| near_miss(typed, self.table.groups().map(|(name, _)| name)))
    }

    fn undrain(&mut self, broker: &Name) -> Planned {
        if self.table.drain(broker).is_none() {
            return match self.table.group(broker) {
                Some(_) => self.unchanged(format!("{broker} is not drained")),
                None => {
                    let hint = hint(broker, self.table.drains().map(|(name, _)| name));
                    Err(Refused::NotFound(format!(
                        "no broker named {broker} is drained or registered; check the name{hint}"
                    )))
                }
            };
        }
        if health::is_wiped(self.table, broker) {
            let text = format!(
                "{broker} stays read-only, because its write permission is wiped; see `mqadmin addWritePerm`"
            );
            self.report.warn("write-wiped", text);
        }
        self.summarize("undrain", "undrained", broker);
        Ok(Some(Change::SetDrain(SetDrain { broker: broker.clone(), drained: false })))
    }

    fn evict(&mut self, subject: &Name) -> Planned {
        let keys = self.processes(subject)?;
        let not_overdue = keys.iter().filter(|key| self.seen.marks(self.table, key).is_empty());
        let not_overdue: Vec<&Name> = not_overdue.map(|key| &key.address).collect();
        if !not_overdue.is_empty() {
            let text = format!(
                "{} may be running, since no heartbeat is overdue. A running broker returns with its next \
                 registration; stop it, or use `brokers drain`",
                first_few(&not_overdue)
            );
            self.report.warn("broker-alive", text);
        }
        Ok(Some(self.remove(&keys, Cause::Evicted, ["evict", "evicted"])))
    }

    fn release(&mut self, subject: Option<&Name>) -> Planned {
        let held = self
            .seen
            .held
            .as_ref()
            .ok_or_else(|| "the leader did not say which brokers are held; try again".to_owned())?;
        let mut keys = match subject {
            Some(subject) => self.processes(subject)?,
            None => self.table.live_brokers().map(|(key, _)| key.clone()).collect(),
        };
        keys.retain(|key| held.contains(key));
        match subject {
            _ if !keys.is_empty() => Ok(Some(self.remove(&keys, Cause::Released, ["release", "released"]))),
            Some(subject) => Err(Refused::Other(format!(
                "the mass eviction guard does not hold {subject}; `brokers evict` removes any broker"
            ))),
            None => self.unchanged("the mass eviction guard holds no brokers".to_owned()),
        }
    }

    /// Finds the processes with this broker name or address.
    fn processes(&self, subject: &Name) -> Result<Vec<BrokerKey>, Refused> {
        let found = self
            .table
            .live_brokers()
            .filter(|(key, live)| live.broker == *subject || is_same(&key.address, subject));
        let keys: Vec<BrokerKey> = found.map(|(key, _)| key.clone()).collect();
        if keys.is_empty() {
            let hint =
                hint(subject, self.table.live_brokers().flat_map(|(key, live)| [&live.broker, &key.address]));
            return Err(Refused::NotFound(format!(
                "no registered broker has the name or address {subject}, so there is nothing to remove{hint}"
            )));
        }
        Ok(keys)
    }

    fn remove(&mut self, keys: &[BrokerKey], cause: Cause, [verb, past]: [&str; 2]) -> Change {
        if keys.len() > REMOVALS_MAX {
            let text = format!(
                "one command removes at most {REMOVALS_MAX} of these {} brokers; repeat it",
                keys.len()
            );
            self.report.warn("more-brokers", text);
        }
        let mut brokers = Vec::new();
        for (key, live) in
            keys.iter().take(REMOVALS_MAX).filter_map(|key| Some((key.clone(), self.table.live(key)?)))
        {
            let BrokerKey { cluster, address } = key;
            self.report.brokers.push(Process {
                broker: live.broker.clone(),
                id: live.id,
                address: address.clone(),
            });
            let incarnation = Some(live.incarnation);
            brokers.push(Removal { cluster, broker: live.broker.clone(), address, incarnation, cause });
        }
        self.summarize(verb, past, &counted(brokers.len(), "broker"));
        Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: None })
    }

    fn delete_topic(&mut self, topic: &Name, cluster: Option<&Name>) -> Planned {
        if self.table.topic_row(topic).is_none() {
            let hint = hint(topic, self.table.topic_rows().map(|row| row.name));
            return Err(Refused::NotFound(format!("there is no topic {topic}{hint}")));
        }
        let command = DeleteTopic { topic: topic.clone(), cluster: cluster.cloned() };
        let affected = self.table.plan_delete_topic(&command);
        let brokers: Vec<&Name> = affected.iter().collect();
        if let Some(cluster) = cluster.filter(|_| brokers.is_empty()) {
            return Err(Refused::NotFound(format!("topic {topic} is on no broker of cluster {cluster}")));
        }
        let text = "this deletes only the route. A broker that still has the topic registers it again; `mqadmin \
                    deleteTopic` also deletes it on the brokers";
        self.report.warn("topic-may-return", text.to_owned());
        self.summarize("delete", "deleted", &format!("the route of {topic} on {}", first_few(&brokers)));
        Ok(Some(Change::DeleteTopic(command)))
    }

    fn set_view(&mut self, name: &Name, spec: &ViewSpec) -> Planned {
        view_spec::check_name(name)?;
        let view = spec.validate()?;
        for (other_name, other) in self.table.address_views().filter(|(other, _)| *other != name) {
            if let Some(network) = view.networks.iter().find(|network| other.networks.contains(network)) {
                return Err(Refused::Other(format!(
                    "view {other_name} already covers {network}; remove the network there first"
                )));
            }
        }
        self.check_distinct_addresses(&respelled(self.table, &view))?;
        self.warn_of_unknown_addresses(&view);
        if let Some(mistake) = near_miss(name, self.table.address_views().map(|(name, _)| name)) {
            self.report.warn("near-miss", format!("{mistake}; this is another view"));
        }
        for (typed, stored) in spec.truncated_networks() {
            self.report
                .warn("network-truncated", format!("{typed} is stored as {stored}; check its prefix length"));
        }
        let size = format!(
            "{}, {}",
            counted(view.networks.len(), "network"),
            counted(view.addresses.len(), "mapping")
        );
        match self.table.address_view(name) {
            Some(old) if *old == view => return self.unchanged(format!("view {name} is unchanged")),
            Some(old) => {
                self.warn_of_removals(old, &view);
                self.summarize("replace", "replaced", &format!("view {name} ({size})"));
            }
            None => self.summarize("add", "added", &format!("view {name} ({size})")),
        }
        Ok(Some(Change::SetAddressView(Box::new(SetAddressView { name: name.clone(), view: Some(view) }))))
    }

    fn warn_of_removals(&mut self, old: &AddressView, new: &AddressView) {
        let networks = old.networks.iter().filter(|network| !new.networks.contains(network));
        let mappings = old.addresses.iter().filter(|(from, _)| !new.addresses.contains_key(*from));
        let mappings = mappings.map(|(from, to)| format!("{from}={to}"));
        let removed: Vec<String> = networks.map(ToString::to_string).chain(mappings).collect();
        if !removed.is_empty() {
            self.report.warn("view-shrinks", format!("this removes from the view: {}", first_few(&removed)));
        }
    }

    /// Two brokers at one address would receive each other's messages.
    fn check_distinct_addresses(&self, view: &AddressView) -> Result<(), String> {
        let mut sources = BTreeMap::new();
        let masters = view.addresses.keys().filter(|from| from.starts_with(MASTER_PREFIX));
        for address in self.table.live_brokers().map(|(key, _)| &key.address).chain(masters) {
            let mapped = view.map(address);
            if let Some(other) =
                sources.insert(canonical(&mapped), address).filter(|other| !is_same(other, address))
            {
                return Err(format!(
                    "the brokers at {other} and {address} would both appear as {mapped}; map each to its own port"
                ));
            }
        }
        Ok(())
    }

    fn warn_of_unknown_addresses(&mut self, view: &AddressView) {
        let addresses = self.table.live_brokers().map(|(key, _)| &*key.address);
        let known: BTreeSet<String> = addresses
            .flat_map(|address| [canonical(address), canonical_host(HostPort::or_host(address).host)])
            .collect();
        let is_known = |from: &str| {
            known.contains(&canonical(from))
                || known.contains(&canonical_host(from))
                || from.strip_prefix(MASTER_PREFIX).is_some_and(|broker| self.table.group(broker).is_some())
        };
        let unknown: Vec<&Name> = view.addresses.keys().filter(|from| !is_known(from)).collect();
        if !unknown.is_empty() {
            self.report
                .warn("unknown-address", format!("no broker is registered at {}", first_few(&unknown)));
        }
    }

    fn delete_view(&mut self, name: &Name) -> Planned {
        self.table
            .address_view(name)
            .ok_or_else(|| Refused::NotFound(format!("there is no view {name}; see `raft-namesrv views`")))?;
        self.summarize("delete", "deleted", &format!("view {name}"));
        Ok(Some(Change::SetAddressView(Box::new(SetAddressView { name: name.clone(), view: None }))))
    }

    /// Finds the topics whose only writable queues are on the names that are drained or lose their master.
    fn find_unwritable_topics(&mut self, change: &Change) {
        let masters = self.report.brokers.iter().filter(|process| process.id == MASTER_ID);
        let closed: BTreeSet<Name> = match change {
            Change::SetDrain(set) if set.drained => [set.broker.clone()].into(),
            Change::SetDirective(set) => [set.broker.clone()].into(),
            Change::RemoveBrokers(_) => masters.map(|process| process.broker.clone()).collect(),
            _ => return,
        };
        let table = self.table;
        let topics: TopicSample = table
            .topics_without(|broker, queues| {
                !closed.contains(broker) && Offer::of(table, broker, queues) == Offer::Writable
            })
            .filter(|topic| {
                topic.queues().any(|(broker, queues)| {
                    closed.contains(broker) && health::accepts_writes(table, broker, *queues)
                }) && TopicClass::of(table, topic.name) == TopicClass::User
            })
            .map(|topic| topic.name)
            .collect();
        if topics.count > 0 {
            let text =
                format!("this leaves {} without a writable queue: {topics}", counted(topics.count, "topic"));
            self.report.warn("no-writable-queue", text);
        }
        self.report.unwritable_topics = topics;
        let had_writes = |broker: &Name, queues| health::accepts_writes(table, broker, queues);
        for zone in health::stranded_zones(table, |broker| closed.contains(broker), had_writes) {
            self.report.warn("no-writable-queue-in-zone", format!("this leaves {zone}"));
        }
    }

    fn summarize(&mut self, verb: &str, past: &str, object: &str) {
        self.report.summary =
            if self.report.dry_run { format!("would {verb} {object}") } else { format!("{past} {object}") };
    }

    #[expect(clippy::unnecessary_wraps, reason = "callers return the result directly")]
    fn unchanged(&mut self, summary: String) -> Planned {
        self.report.summary = summary;
        Ok(None)
    }
}

fn first_few(names: &[impl ToString]) -> String {
    first_of(names.get(..NAMED_MAX).unwrap_or(names), names.len())
}

#[cfg(test)]
mod tests;
