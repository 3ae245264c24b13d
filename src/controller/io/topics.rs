//! Whether the winner of a switchover has the master's topics. A slave copies them only now and then, and the old
//! master then copies the winner's, so a change in between is lost.
//!
//! The tables themselves are compared, because newer slaves raise their data version after each copy.

use super::brokers::{self, Brokers};
use crate::controller::decisions::step_down;
use crate::controller::reports::hidden::COPY_MAPPING;
use crate::controller::reports::uncopied::REPAIR_COPYING;
use crate::remoting::protocol::body::ListedTopic;
use crate::util::phrases::{counted, first_of};
use futures_util::future::join;
use std::collections::BTreeSet;
use std::time::Duration;
use storage::command::{Name, PERM_READ};
use storage::controller::ControlledGroup;
use tokio::time::{Instant, sleep};

/// A slave copies the topics every 12 s, and may be one tick of 3 s late.
const COPY_WAIT: Duration = Duration::from_secs(16);
const INTERVAL: Duration = Duration::from_millis(500);
const LISTED_MAX: usize = 10;

/// How the winner's topics differ from the master's.
#[derive(Debug)]
pub(super) struct Difference {
    /// The winner lacks these, or has other queues or permissions for them.
    uncopied: BTreeSet<Name>,
    /// Those of `uncopied` of which the winner would not serve all messages. After a wait, only those from before it.
    unreadable: BTreeSet<Name>,
    /// Only the winner has these. They cost no message.
    surplus: BTreeSet<Name>,
    /// The static topics whose mapping the winner lacks. No slave copies that, so waiting would not help.
    unmapped: BTreeSet<Name>,
}

/// Returns `None` unless both brokers list their topics.
pub(super) async fn compare(
    brokers: &dyn Brokers,
    group: &ControlledGroup,
    winner: i64,
) -> Option<Difference> {
    let [master, winner] = [group.address(step_down::old_master(group)?)?, group.address(winner)?]
        .map(|at| brokers::topics(brokers, at));
    let (master, winner) = join(master, winner).await;
    let (master, winner) = master.zip(winner)?;
    let for_clients = |topic: &ListedTopic| (topic.read_queues, topic.write_queues, topic.permission);
    let is_uncopied = |name: &&Name| winner.get(*name).map(for_clients) != master.get(*name).map(for_clients);
    let uncopied = master.keys().filter(is_uncopied).cloned().collect();
    let readable_queues = |topic: &ListedTopic| {
        if topic.permission & i64::from(PERM_READ) == 0 { 0 } else { topic.read_queues }
    };
    let is_unreadable = |(name, topic): &(&Name, &ListedTopic)| {
        winner.get(*name).map(readable_queues) < Some(readable_queues(topic))
    };
    let is_unmapped = |(name, topic): &(&Name, &ListedTopic)| {
        topic.mapping.is_some_and(|own| own.has_queues)
            && winner.get(*name).and_then(|it| it.mapping) != topic.mapping
    };
    Some(Difference {
        uncopied,
        unreadable: master.iter().filter(is_unreadable).map(|(name, _)| name.clone()).collect(),
        unmapped: master.iter().filter(is_unmapped).map(|(name, _)| name.clone()).collect(),
        surplus: winner.into_keys().filter(|name| !master.contains_key(name)).collect(),
    })
}

/// Waits until the winner has the changes that the master has now. A busy master may always have newer ones.
pub(super) async fn await_copy(
    brokers: &dyn Brokers,
    group: &ControlledGroup,
    winner: i64,
) -> Option<Difference> {
    let until = Instant::now() + COPY_WAIT;
    let mut last = compare(brokers, group, winner).await?;
    let mut awaited = &last.uncopied | &last.surplus;
    while !awaited.is_empty() && Instant::now() < until {
        sleep(INTERVAL).await;
        last = compare(brokers, group, winner).await.unwrap_or(last);
        awaited.retain(|name| last.uncopied.contains(name) || last.surplus.contains(name));
    }
    last.unreadable.retain(|name| awaited.contains(name));
    Some(last)
}

/// Returns what a switchover loses, given the result of a comparison.
pub(super) fn risk(difference: Option<&Difference>) -> Option<String> {
    let Some(Difference { uncopied, .. }) = difference else {
        return Some(
            "the latest topic changes can be lost: the brokers did not list their topics".to_owned(),
        );
    };
    let of_copy = (!uncopied.is_empty()).then(|| {
        format!(
            "the winner has not copied {}; after the switchover, create or update each again",
            named(uncopied, "topic")
        )
    });
    of_copy.into_iter().chain(mapping_risk(difference)).reduce(|a, b| format!("{a}. Also, {b}"))
}

/// The part of [`risk`] that creating a topic again does not repair.
pub(super) fn mapping_risk(difference: Option<&Difference>) -> Option<String> {
    let unmapped = Some(&difference?.unmapped).filter(|topics| !topics.is_empty())?;
    Some(format!(
        "the winner lacks the mapping of {}, whose queues cannot be used without it. {COPY_MAPPING}",
        named(unmapped, "static topic")
    ))
}

/// Returns why a switchover would hide messages, given the result of [`await_copy`].
pub(super) fn copy_failure(difference: Option<&Difference>) -> Option<String> {
    let unreadable = Some(&difference?.unreadable).filter(|topics| !topics.is_empty())?;
    Some(format!(
        "the winner has not copied {} within {} s, so a switchover would hide their messages. {REPAIR_COPYING}",
        named(unreadable, "topic"),
        COPY_WAIT.as_secs()
    ))
}

fn named(topics: &BTreeSet<Name>, kind: &str) -> String {
    let listed = first_of(&Vec::from_iter(topics.iter().take(LISTED_MAX)), topics.len());
    format!("{} ({listed})", counted(topics.len(), kind))
}
