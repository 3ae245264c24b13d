//! Reports the cluster settings that this node was given, and logs what became of them.

use super::recorded_settings;
use crate::config::given_settings::{News, OwnSettings};
use crate::config::upstream::ENVIRONMENT_KEY;
use crate::namesrv::service::Ready;
use crate::node::RunningNode;
use crate::util::advice::shell_word;
use futures_util::future::join;
use raft::Phase;
use std::path::Path;
use std::time::Duration;
use storage::command::{Change, Lines, Name, SettingsReport};
use storage::settings::{default_value, is_valid};
use storage::{ClusterVersion, RouteInfo};
use tokio::time::timeout;

/// How long a new node expects the cluster version to rise. A new cluster's does at once, unless a member prevents it.
const RISE_WAIT: Duration = Duration::from_secs(1);

/// Runs until the tables have this node's settings. The node serves once they have, or cannot take them for now.
/// A simulated node has no `data` directory.
pub(crate) async fn bring_in(running: &RunningNode, data: Option<&Path>, given: OwnSettings) {
    let OwnSettings { lines, news, .. } = given;
    let status = running.node.status();
    let is_reported = || running.node.table().given_to(status.node_id) == Some(&lines);
    let has_policy = || running.node.table().access_policy().is_some();
    let mut states = running.node.state();
    let mut superseded = None;
    if !is_reported() {
        let may_rise = matches!(news, News::FirstRecord(_)) && status.known_version >= ClusterVersion::TENTH;
        if let Some(data) = data.filter(|_| running.node.table().given_to(status.node_id).is_none()) {
            recorded_settings::apply(running, data, news).await;
        }
        drop(states.wait_for(|state| state.phase == Phase::Recovered).await);
        if may_rise {
            drop(timeout(RISE_WAIT, states.wait_for(|_| has_policy())).await);
        }
        if has_policy() && !is_reported() {
            superseded = Some(report(running, &lines).await);
        }
    }
    running.service.end_preparation();
    let make_sure = async {
        drop(states.wait_for(|_| has_policy()).await);
        // A report of an earlier process may have been committed since.
        running.catch_up().await;
        // A report also tells the tables of this start, after which an edit that the node has missed can count again.
        let has_missed_edits = running.node.table().edits_missed_by(status.node_id).next().is_some();
        if !is_reported() || has_missed_edits && superseded.is_none() {
            report(running, &lines).await;
        }
        if let Some(data) = data {
            recorded_settings::delete_files(data).await;
        }
    };
    join(make_sure, warn_about_ignored(running, &lines, superseded.as_deref().unwrap_or_default())).await;
}

/// Returns the keys whose lines repeat an edit that this node has missed.
async fn report(running: &RunningNode, lines: &Lines) -> Vec<Name> {
    let before = running.node.table();
    let status = running.node.status();
    let earlier = before.given_to(status.node_id);
    let is_former = |id: &u64| status.members.iter().all(|known| known.member.id != *id);
    let former_members = before.given_settings().map(|(id, _)| id).filter(is_former).collect();
    let report = SettingsReport { node: status.node_id, lines: lines.clone(), former_members };
    recorded_settings::commit(running, Change::ReportSettings(Box::new(report))).await;
    if let Some(earlier) = earlier {
        log_effects(earlier, lines, &before, &running.node.table());
    }
    let missed = before.edits_missed_by(status.node_id);
    missed.filter(|(key, value)| lines.get(*key) == Some(value)).map(|(key, _)| key.clone()).collect()
}

fn log_effects(earlier: &Lines, lines: &Lines, before: &RouteInfo, after: &RouteInfo) {
    for ((key, old), new) in before.setting_values().into_iter().zip(after.setting_values().into_values()) {
        let default = default_value(key).unwrap_or_default();
        match lines.get(key) {
            line if line == earlier.get(key) => {}
            Some(_) if old != new => recorded_settings::log_edit(key, &new, &old),
            None if old != new => {
                tracing::info!("no member's settings have {key} anymore, so it is {new} again")
            }
            None if new != default => tracing::warn!(
                "{key} is gone from this node's settings, but the cluster keeps {new}; `raft-namesrv settings set {key} {}` \
                 returns to the default",
                shell_word(&default)
            ),
            _ => {}
        }
    }
}

/// Waits until this node is ready, then logs a warning for each setting that differs from the cluster's.
async fn warn_about_ignored(running: &RunningNode, lines: &Lines, superseded: &[Name]) {
    if running.service.ready().wait_for(|ready| *ready == Ready::Yes).await.is_err() {
        return;
    }
    for (key, value) in running.node.table().setting_values() {
        // Each node uses the `productEnvName` in its own file, and an invalid value has had its warning.
        let is_usable = |line: &str| key != ENVIRONMENT_KEY && is_valid(key, line);
        if let Some(line) = lines.get(key).filter(|line| **line != value && is_usable(line)) {
            let why = if superseded.iter().any(|known| known == key) {
                "which has replaced that edit since this node's last start"
            } else {
                "and knows of no later edit of that line"
            };
            tracing::warn!(
                "{key}={line} in the settings file is ignored: the cluster has {}, {why}; \
                 `raft-namesrv settings set {key} {}` changes it for all nodes",
                shell_word(&value),
                shell_word(line)
            );
        }
    }
}
