//! The topics that an election has hidden. A slave copies its master's topics apart from its messages, so a winner can hold
//! messages of a topic or queue that it does not know.

mod former;

use super::observed::Observed;
use crate::liveness::Survey;
use crate::remoting::protocol::body::ListedTopic;
use former::{Former, Topic, Topics};
use std::collections::{BTreeMap, BTreeSet};
use storage::command::Name;
use storage::controller::Decided;
use storage::{Position, RouteInfo};

const REPORTED_FOR_MS: u64 = 3_600_000;
/// A master that does not answer is asked again for this long, and after that only when it has changed.
const RETRIED_FOR_MS: u64 = 60_000;
/// Topics with this prefix are never reported, because a broker creates them again when their consumers connect.
pub(super) const RETRY_PREFIX: &str = "%RETRY%";

/// What this node knows of each group's topics before and after an election. Both maps are keyed by broker name.
#[derive(Debug, Default)]
pub(in crate::controller) struct HiddenTopics {
    former: BTreeMap<Name, Former>,
    /// For each group that has had an election in the last hour.
    watches: BTreeMap<Name, Watch>,
}

#[derive(Debug, Default)]
struct Watch {
    elected: Option<Decided>,
    /// The group's former topics that the master has not listed yet.
    awaited: Topics,
    /// The awaited topics that the master is known to lack.
    hidden: BTreeSet<Name>,
    /// The group's version when its master was last asked.
    asked_at: Option<Position>,
}

impl HiddenTopics {
    /// Forgets the groups that are gone, and the elections that are old.
    pub(in crate::controller) fn prune(&mut self, table: &RouteInfo, unix_ms: u64) {
        let exists = |broker: &Name| !table.controlled_group(broker).is_absent();
        self.former.retain(|broker, _| exists(broker));
        self.watches
            .retain(|broker, watch| watch.elected.is_some_and(|at| is_recent(at, unix_ms)) && exists(broker));
    }

    /// Takes the topics that are routed to a master although it does not list them. No election can hide those.
    pub(in crate::controller) fn note_unlisted(
        &mut self,
        table: &RouteInfo,
        broker: &Name,
        address: &Name,
        topics: &[Name],
    ) {
        let group = table.controlled_group(broker);
        if group.master_address() == Some(address) {
            self.former.entry(broker.clone()).or_default().note_unlisted(table, group.master_epoch, topics);
        }
    }

    /// Follows a group from the tables `before` to the current ones. Returns whether its master should be asked for its
    /// topics. After a change of master, this scans all topics.
    pub(in crate::controller) fn follow(
        &mut self,
        broker: &Name,
        before: Option<&RouteInfo>,
        table: &RouteInfo,
        unix_ms: u64,
    ) -> bool {
        let (group, former) =
            (table.controlled_group(broker), self.former.entry(broker.clone()).or_default());
        if let Some(before) = before {
            former.follow(broker, before, table);
        }
        let elected =
            group.notes.elected.filter(|at| group.former_master.is_some() && is_recent(*at, unix_ms));
        let Some(elected) = elected else { return false };
        let watch = self.watches.entry(broker.clone()).or_default();
        if watch.elected.replace(elected) != Some(elected) {
            former::merge(&mut watch.awaited, former.take(table, broker, elected));
            watch.asked_at = None;
        }
        for (deleted, _) in
            watch.awaited.extract_if(.., |name, topic| table.last_deletion(name) >= Some(topic.at))
        {
            watch.hidden.remove(&deleted);
        }
        group.master.is_some()
            && !watch.awaited.is_empty()
            && watch.asked_at != Some(table.group_version(broker))
    }

    /// Takes a master's topics, if it has answered. `table` is from before the question.
    /// Returns whether that hides more topics.
    pub(in crate::controller) fn note(
        &mut self,
        table: &RouteInfo,
        broker: &Name,
        listed: Option<&BTreeMap<Name, ListedTopic>>,
        unix_ms: u64,
    ) -> bool {
        let Some(watch) = self.watches.get_mut(broker) else { return false };
        let is_early = watch.elected.is_some_and(|at| unix_ms < at.unix_ms.saturating_add(RETRIED_FOR_MS));
        watch.asked_at = (listed.is_some() || !is_early).then(|| table.group_version(broker));
        if let Some(listed) = listed {
            watch.awaited.retain(|name, topic| {
                !listed
                    .get(name)
                    .is_some_and(|own| topic.is_served_by(own.read_queues, own.mapping.map(|it| it.epoch)))
            });
        } else if !has_master_registered(table, broker) {
            // A missing answer means nothing until the master has registered, because a starting broker is elected
            // before it opens its port.
            return false;
        }
        // Without an answer, an awaited topic counts as hidden only if the routes lack it too. By now they have
        // followed the master's registration.
        let is_routed = |name: &Name, topic: &Topic| {
            Topic::routed(table, broker, name)
                .is_some_and(|own| topic.is_served_by(own.queues.read.into(), own.mapping))
        };
        let hidden = watch.awaited.iter().filter(|(name, topic)| listed.is_some() || !is_routed(name, topic));
        let before = std::mem::replace(&mut watch.hidden, hidden.map(|(topic, _)| topic.clone()).collect());
        !watch.hidden.is_subset(&before)
    }

    pub(in crate::controller) fn count(&self, broker: &str) -> usize {
        self.watches.get(broker).map_or(0, |watch| watch.hidden.len())
    }

    /// Returns a group's hidden topics, as it had them.
    pub(in crate::controller) fn of(&self, broker: &str) -> impl Iterator<Item = (&Name, Topic)> {
        self.watches.get(broker).into_iter().flat_map(|watch| {
            watch.hidden.iter().filter_map(|topic| Some((topic, *watch.awaited.get(topic)?)))
        })
    }
}

fn has_master_registered(table: &RouteInfo, broker: &Name) -> bool {
    let survey = Survey::default();
    let seen = Observed::new(table, broker, &survey);
    seen.group.master.is_some_and(|master| seen.has_registered_role(master))
}

fn is_recent(elected: Decided, unix_ms: u64) -> bool {
    unix_ms < elected.unix_ms.saturating_add(REPORTED_FOR_MS)
}
