//! The brokers, their health and the address views.

use super::error::ApiError;
use super::replies;
use crate::api::{BrokerView, FleetQuery, FleetView, Freshness, MarkedBroker, NamedView};
use crate::namesrv::health::{self, GroupHealth, Mark, Observations, Unlisted};
use crate::namesrv::operations::ViewSpec;
use crate::node::RunningNode;
use axum::extract::{Query, State};
use axum::response::Response;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::RouteInfo;
use storage::route_info::BrokerKey;
use tokio::time::Instant;

/// Timeout for asking the leader about the brokers. It leaves time to respond within a command's timeout.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for asking the other members whom they refuse. Only a broker that does not call this node needs their answer.
const REFUSALS_TIMEOUT: Duration = Duration::from_millis(250);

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
    let scans = running.reported.scans.of(table);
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
    processes(table, |key| seen.idle_ms.get(key).copied()).into_iter().map(marked).collect()
}

/// Returns all registered brokers, sorted by cluster and address. `idle_ms` returns a broker's idle time.
fn processes(table: &RouteInfo, idle_ms: impl Fn(&BrokerKey) -> Option<u64>) -> Vec<BrokerView> {
    let view = |(key, live): (&BrokerKey, &storage::route_info::BrokerLiveInfo)| BrokerView {
        cluster: key.cluster.to_string(),
        broker: live.broker.to_string(),
        id: live.id,
        address: key.address.to_string(),
        ha_address: live.ha_address.as_ref().map(ToString::to_string),
        idle_ms: idle_ms(key),
        timeout_ms: live.timeout_ms,
        topics: table.topic_count(&live.broker),
    };
    table.live_brokers().map(view).collect()
}

/// Returns the marks of a name, without those that only its other processes have.
fn marks_of(group: &GroupHealth, address: &str) -> Vec<Mark> {
    let of_members = |is_own: bool| -> BTreeSet<&Mark> {
        let members = group.members.iter().filter(|member| (member.address == address) == is_own);
        members.flat_map(|member| &member.marks).collect()
    };
    let (own, others) = (of_members(true), of_members(false));
    // A refused process may have left the routes, so that no member has its mark.
    let is_of_name = |mark: &Mark| *mark != Mark::Refused && !others.contains(mark);
    group.marks.iter().filter(|mark| own.contains(mark) || is_of_name(mark)).copied().collect()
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
    let now = Instant::now();
    let (seen, refused) = tokio::join!(
        Observations::collect(&running.liveness, now + LEADER_TIMEOUT),
        running.refused_elsewhere(now + REFUSALS_TIMEOUT)
    );
    let mut seen = running.service.with_own_findings(seen);
    seen.add_refused(refused);
    seen
}

/// Returns observations with only the brokers that any member refuses.
pub(super) async fn observe_refusals(running: &RunningNode) -> Observations {
    let mut seen = Observations::default();
    seen.add_refused(running.service.broker_proofs.refused(&running.node.table()));
    seen.add_refused(running.refused_elsewhere(Instant::now() + REFUSALS_TIMEOUT).await);
    seen
}

pub(crate) fn groups(running: &RunningNode, table: &RouteInfo, seen: &Observations) -> Vec<GroupHealth> {
    health::groups(table, &running.reported.scans.of(table), seen, running.runtime.unix_ms())
}
