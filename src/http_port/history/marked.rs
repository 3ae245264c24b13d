//! The history of a topic or broker, together with its health.

use super::{HistoryView, Subject};
use crate::namesrv::health::{
    self, GroupHealth, LostTopics, Mark, Observations, OrderEntry, Routeless, Unlisted,
};
use crate::util::address::is_same;
use crate::util::near_miss::suggestion;
use crate::util::phrases::first_of;
use serde::{Deserialize, Serialize};
use storage::RouteInfo;
use storage::command::Name;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MarkedHistory {
    #[serde(flatten)]
    pub(crate) history: HistoryView,
    /// The marked broker names among the subject and those that host it.
    #[serde(default)]
    pub(crate) marked: Vec<MarkedName>,
    /// For a topic: whether it has a writable queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writable: Option<bool>,
    /// For a topic or a broker name: where the topic, or which topics, are routed although the master lacks them.
    #[serde(default)]
    pub(crate) unlisted: Vec<Unlisted>,
    /// For a lost broker name: the topics that have had no route since.
    #[serde(default)]
    pub(crate) lost_topics: LostTopics,
    /// For a topic whose route has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) order_entry: Option<OrderEntry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MarkedName {
    pub(crate) broker: Name,
    pub(crate) marks: Vec<Mark>,
}

impl MarkedHistory {
    /// Names at most `names_max` of the `routeless` topics.
    pub(in crate::http_port) fn new(
        table: &RouteInfo,
        about: &str,
        limit: usize,
        groups: Vec<GroupHealth>,
        seen: &Observations,
        (routeless, names_max): (&Routeless, usize),
    ) -> Self {
        let (subject, former_hosts) = (Subject::new(table, about), routeless.hosts_of(about));
        let is_related = |group: &GroupHealth| {
            group.broker == about
                || table.queue(about, &group.broker).is_some()
                || group.members.iter().any(|member| is_same(&member.address, about))
                || (group.members.is_empty() && subject.is(&group.broker))
                || former_hosts.contains(&&group.broker)
        };
        let marked = groups.into_iter().filter(|group| !group.marks.is_empty() && is_related(group));
        let mut history = HistoryView::new(table, about, limit);
        if !former_hosts.is_empty() {
            history.now = format!(
                "topic {about} lost its last route with {}",
                first_of(&former_hosts, former_hosts.len())
            );
        } else if !history.known && history.records.is_empty() && history.left_out == 0 {
            let names = || table.topic_rows().map(|row| row.name).chain(table.groups().map(|(name, _)| name));
            history.now += &suggestion(about, names);
        }
        Self {
            history,
            marked: marked.map(|GroupHealth { broker, marks, .. }| MarkedName { broker, marks }).collect(),
            writable: table.topic_row(about).map(|topic| health::is_writable(table, topic)),
            unlisted: Unlisted::select(table, seen, |broker, topic| broker == about || topic == about),
            lost_topics: routeless.of(Some(about), names_max),
            order_entry: OrderEntry::served(table, about),
        }
    }
}
