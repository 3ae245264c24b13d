//! The history of a topic or broker, together with its health.

use super::Subject;
use crate::api::{HistoryView, MarkedHistory, MarkedName};
use crate::namesrv::health::{self, GroupHealth, Observations, OrderEntry, Routeless, Unlisted};
use crate::util::address::is_same;
use crate::util::near_miss::suggestion;
use crate::util::phrases::first_of;
use storage::RouteInfo;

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
                || group.refused.iter().any(|one| is_same(&one.address, about))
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
            marked: marked
                .map(|GroupHealth { broker, marks, refused, .. }| MarkedName { broker, marks, refused })
                .collect(),
            writable: table.topic_row(about).map(|topic| health::is_writable(table, topic)),
            unlisted: Unlisted::select(table, seen, |broker, topic| broker == about || topic == about),
            lost_topics: routeless.of(Some(about), names_max),
            order_entry: OrderEntry::served(table, about),
        }
    }
}
