//! Raises the alert `acl-modes` while the cluster admits more than a node's settings say.

use crate::api::StatusView;
use crate::config::given_settings::COMPARED_KEYS;
use crate::node::RunningNode;
use crate::security::access::{AccessPolicy, AclMode};
use crate::util::advice::shell_word;
use raft::util::join_all;
use raft::{AlertKey, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::RouteInfo;
use storage::access::{ACCESS_SETTINGS, MODE_KEY, NETWORKS_KEY, OPEN_READS_KEY};
use storage::command::Lines;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_secs(2);
/// The timeout for a member's status, beyond its round trip.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until the task is dropped. `lines` are this node's settings.
pub(in crate::run) async fn watch(running: RunningNode, lines: Lines) {
    loop {
        sleep(INTERVAL).await;
        if !running.node.is_current() {
            continue;
        }
        let table = running.node.table();
        let problems = match table.access_policy() {
            Some(_) => {
                let policy = running.server.access().policy(&table);
                ignored_lines(&running, &lines, &policy).chain(unequal_nodes(&running, &table)).collect()
            }
            None => Vec::from_iter(unequal_policies(&running).await),
        };
        if !problems.is_empty() {
            running.node.raise_alert(AlertKey::AclModes, problems.join(". "));
        }
    }
}

/// Names the lines of this node that would close something.
fn ignored_lines(
    running: &RunningNode,
    lines: &Lines,
    policy: &AccessPolicy,
) -> impl Iterator<Item = String> {
    let (id, own) = (running.node.status().node_id, AccessPolicy::default().updated(lines));
    let mode = (own.mode == AclMode::Enforce && policy.mode != own.mode)
        .then(|| (MODE_KEY, own.mode.as_str().to_owned()));
    let networks = (policy.write_networks.is_empty() && !own.write_networks.is_empty())
        .then(|| (NETWORKS_KEY, own.write_networks.to_string()));
    mode.into_iter().chain(networks).map(move |(key, value)| {
        format!(
            "the settings of node {id} have {key}={value}, but the cluster does not. Run `raft-namesrv settings set {key} {}`, \
             or delete the line and restart that node",
            shell_word(&value)
        )
    })
}

fn unequal_nodes(running: &RunningNode, table: &RouteInfo) -> Option<String> {
    let ids = running.node.status().members.into_iter().map(|known| known.member.id);
    let given = ids.filter_map(|id| Some((id, table.given_to(id)?.clone()))).collect();
    let listed = differences(&COMPARED_KEYS, &given)?;
    Some(format!("the nodes have {listed}, and what one node admits reaches all. Give them the same value"))
}

/// Compares the access settings of the nodes, while each has its own.
async fn unequal_policies(running: &RunningNode) -> Option<String> {
    let status = running.node.status();
    let others = status.members.iter().map(|known| known.member.id).filter(|id| *id != status.node_id);
    let ask =
        |id| running.status_of(id, false, Instant::now() + running.node.round_trip(id) + STATUS_TIMEOUT);
    let heard = join_all(others.map(ask)).await.into_iter().flatten();
    let mut all: BTreeMap<_, _> = heard.map(|other| (other.node_id, access_of(&other))).collect();
    all.insert(status.node_id, running.server.access().own.to_update().into_iter().collect());
    let listed = differences(&ACCESS_SETTINGS, &all)?;
    let policies = all.values().map(|lines| AccessPolicy::default().updated(lines));
    let strictest = policies.fold(AccessPolicy::default(), |so_far, next| so_far.closed_by(&next));
    Some(format!(
        "the nodes have {listed}. What one node admits reaches all, and the cluster version cannot rise. Give all nodes \
         the same lines, such as {}, and restart one at a time",
        strictest.properties().map(|(key, value)| format!("`{key}={value}`")).join(", ")
    ))
}

fn access_of(status: &StatusView) -> Lines {
    let all = [
        (MODE_KEY, status.acl_mode.map(|mode| mode.as_str().to_owned())),
        (OPEN_READS_KEY, status.acl_open_reads.map(|open| open.to_string())),
        (NETWORKS_KEY, status.write_networks.clone()),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key.into(), value?.into()))).collect()
}

/// Lists the values of each of these keys that the nodes do not agree on.
fn differences(keys: &[&str], nodes: &BTreeMap<NodeId, Lines>) -> Option<String> {
    let mut listed = Vec::new();
    for key in keys {
        let mut by_value = BTreeMap::<_, Vec<_>>::new();
        for (id, value) in nodes.iter().filter_map(|(id, lines)| Some((id, lines.get(*key)?))) {
            by_value.entry(value).or_default().push(id.to_string());
        }
        if by_value.len() > 1 {
            listed.extend(
                by_value.iter().map(|(value, ids)| format!("`{key}={value}` at node {}", ids.join(", "))),
            );
        }
    }
    (!listed.is_empty()).then(|| listed.join("; "))
}
