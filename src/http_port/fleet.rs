//! The brokers, their health and the address views: `/api/v1/brokers`, `/api/v1/fleet` and `/api/v1/views`.

use super::api::{self, BrokerView};
use super::error::ApiError;
use super::freshness::Freshness;
use super::replies;
use crate::namesrv::health::{
    self, GroupHealth, LostTopics, Mark, MarkInfo, Observations, StrandedZone, TopicSample, Unlisted,
};
use crate::namesrv::operations::ViewSpec;
use crate::node::RunningNode;
use axum::extract::{Query, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use tokio::time::Instant;

/// Timeout for asking the leader about the brokers. It leaves time to respond within a command's timeout.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// `GET /api/v1/fleet`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FleetView {
    pub(crate) revision: Option<u64>,
    /// Whether no broker name is marked and all of the users' topics are writable, regardless of the query.
    pub(crate) healthy: bool,
    /// The number of broker names, regardless of the query.
    pub(crate) broker_names: usize,
    /// The number of processes that no running node has heard, if the leader says.
    #[serde(default)]
    pub(crate) unheard_brokers: Option<u64>,
    /// The broker names that the query selects.
    pub(crate) groups: Vec<GroupHealth>,
    pub(crate) unwritable_topics: TopicSample,
    #[serde(default)]
    pub(crate) lost_topics: LostTopics,
    #[serde(default)]
    pub(crate) stranded_zones: Vec<StrandedZone>,
    /// The routed topics that their masters lack, of the broker name and the topic in the query.
    #[serde(default)]
    pub(crate) unlisted: Vec<Unlisted>,
    /// All marks, the most severe first.
    #[serde(default)]
    pub(crate) legend: Vec<MarkInfo>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct FleetQuery {
    /// Selects only names that have a mark.
    marked: bool,
    broker: Option<String>,
    /// Selects the names that host this topic.
    topic: Option<String>,
}

/// An element of `GET /api/v1/brokers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MarkedBroker {
    #[serde(flatten)]
    pub(crate) process: BrokerView,
    /// The marks of the process and of its broker name, without those of the name's other processes.
    #[serde(default)]
    pub(crate) marks: Vec<Mark>,
}

/// An element of `GET /api/v1/views`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamedView {
    pub(crate) name: Name,
    #[serde(flatten)]
    pub(crate) view: ViewSpec,
}

pub(super) async fn show(
    State(running): State<RunningNode>,
    Query(freshness): Query<Freshness>,
    Query(query): Query<FleetQuery>,
) -> Result<Response, ApiError> {
    let seen = observe(&running).await;
    let table = freshness.table(&running).await?;
    Ok(replies::json(move || fleet(&running, &table, &seen, &query)).await)
}

fn fleet(running: &RunningNode, table: &RouteInfo, seen: &Observations, query: &FleetQuery) -> FleetView {
    let mut groups = groups(running, table, seen);
    let scans = running.scans.of(table);
    let unwritable_topics = scans.unwritable_topics(table).clone();
    let healthy = unwritable_topics.count == 0
        && groups.iter().flat_map(|group| &group.marks).all(|mark| mark.is_healthy());
    let broker_names = groups.len();
    groups.retain(|group| {
        !(query.marked && group.marks.is_empty())
            && query.broker.as_ref().is_none_or(|broker| *broker == group.broker)
            && query.topic.as_ref().is_none_or(|topic| table.queue(topic, &group.broker).is_some())
    });
    FleetView {
        revision: table.revision().map(|id| id.index),
        healthy,
        broker_names,
        unheard_brokers: seen.unheard,
        groups,
        unwritable_topics,
        lost_topics: running.routeless(table).all.clone(),
        stranded_zones: scans.stranded_zones(table).to_vec(),
        unlisted: Unlisted::select(table, seen, |broker, topic| {
            query.broker.as_ref().is_none_or(|wanted| wanted == broker)
                && query.topic.as_ref().is_none_or(|wanted| wanted == topic)
        }),
        legend: Mark::ALL.map(Mark::info).into(),
    }
}

pub(super) async fn brokers(
    State(running): State<RunningNode>,
    Query(freshness): Query<Freshness>,
) -> Result<Response, ApiError> {
    let seen = observe(&running).await;
    let table = freshness.table(&running).await?;
    Ok(replies::json(move || marked_brokers(&running, &table, &seen)).await)
}

fn marked_brokers(running: &RunningNode, table: &RouteInfo, seen: &Observations) -> Vec<MarkedBroker> {
    let groups: BTreeMap<_, _> =
        groups(running, table, seen).into_iter().map(|g| (g.broker.clone(), g)).collect();
    let marked = |process: BrokerView| {
        let marks = groups.get(&*process.broker).map(|group| marks_of(group, &process.address));
        MarkedBroker { process, marks: marks.unwrap_or_default() }
    };
    api::brokers(table, |key| seen.idle_ms.get(key).copied()).into_iter().map(marked).collect()
}

/// Returns the marks of a name, without those that only its other processes have.
fn marks_of(group: &GroupHealth, address: &str) -> Vec<Mark> {
    let of_members = |is_own: bool| -> BTreeSet<&Mark> {
        let members = group.members.iter().filter(|member| (member.address == address) == is_own);
        members.flat_map(|member| &member.marks).collect()
    };
    let (own, others) = (of_members(true), of_members(false));
    group.marks.iter().filter(|mark| own.contains(mark) || !others.contains(mark)).copied().collect()
}

pub(super) async fn views(
    State(running): State<RunningNode>,
    Query(freshness): Query<Freshness>,
) -> Result<Response, ApiError> {
    let table = freshness.table(&running).await?;
    Ok(replies::json(move || {
        table
            .address_views()
            .map(|(name, view)| NamedView { name: name.clone(), view: ViewSpec::of(view) })
            .collect::<Vec<_>>()
    })
    .await)
}

pub(crate) async fn observe(running: &RunningNode) -> Observations {
    running
        .service
        .with_own_findings(Observations::collect(&running.liveness, Instant::now() + LEADER_TIMEOUT).await)
}

pub(crate) fn groups(running: &RunningNode, table: &RouteInfo, seen: &Observations) -> Vec<GroupHealth> {
    health::groups(table, &running.scans.of(table), seen, running.runtime.unix_ms())
}
