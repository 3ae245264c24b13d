//! Brings the cluster settings that were edited since a node's last start into the cluster, and warns about the others
//! that differ from the cluster's.

use crate::config::given_settings::Record;
use crate::config::upstream::ENVIRONMENT_KEY;
use crate::namesrv::service::{Preparation, Ready};
use crate::node::RunningNode;
use crate::node::data_directory::{GIVEN_SETTINGS_FILE, replace_file};
use crate::util::text::shell_word;
use std::path::Path;
use std::time::Duration;
use storage::Command;
use storage::command::{Change, Name, UpdateSettings};
use storage::settings::Settings;
use tokio::time::{Instant, sleep};

const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Replaces the record. A failure does not stop the node, which must also start on a full disk.
pub(in crate::run) async fn store(data: &Path, record: &Record) {
    let content = serde_json::to_vec(record).unwrap_or_default();
    if let Err(error) = replace_file(data, GIVEN_SETTINGS_FILE, content).await {
        tracing::warn!(
            %error,
            "cannot write {GIVEN_SETTINGS_FILE} in the data directory; after the next start, check `raft-namesrv settings`"
        );
    }
}

/// Proposes the `edited` settings until the cluster has them all. The node serves after the first attempt.
pub(in crate::run) async fn apply(
    running: &RunningNode,
    data: &Path,
    mut record: Record,
    mut edited: Record,
) {
    let mut last_failure = String::new();
    while !edited.is_empty() {
        running.catch_up().await;
        let (count, mut failure) = (edited.len(), String::new());
        for (key, value) in edited.clone() {
            match propose(running, &key, &value).await {
                Ok(()) => record.extend(edited.remove_entry(&key)),
                Err(why) => failure = format!("the edited setting {key}={value} is not in effect yet: {why}"),
            }
        }
        if edited.len() < count {
            store(data, &record).await;
        }
        running.service.end_preparation(Preparation::FirstWrites);
        if !failure.is_empty() {
            if failure != last_failure {
                tracing::warn!("{failure}");
            }
            last_failure = failure;
            sleep(RETRY_DELAY).await;
        }
    }
}

async fn propose(running: &RunningNode, key: &str, value: &str) -> Result<(), String> {
    let properties = vec![(Name::from(key), Name::from(value))];
    let table = running.node.table();
    let Some((_, before, _)) = table.settings().updated(&properties).1.pop() else { return Ok(()) };
    let version = Settings::default().updated(&properties).0.needs_version();
    if version > table.cluster_version() {
        return Err(format!("it needs cluster version {version}; upgrade all nodes"));
    }
    let change = Change::UpdateSettings(UpdateSettings { properties });
    running
        .commit(Name::default(), change, Instant::now() + TIMEOUT)
        .await
        .map_err(|error| error.to_string())?;
    tracing::info!(
        "{key}={value} was edited since the last start, and replaces {before} for the whole cluster"
    );
    running.catch_up().await;
    Ok(())
}

/// Waits until this node is ready, then logs a warning for each setting that differs from the cluster's. A
/// node of a new cluster becomes ready only after applying the bootstrap commands, so it logs none.
pub(in crate::run) async fn warn_about_others(running: &RunningNode, bootstrap: &[Command]) {
    if running.service.ready().wait_for(|ready| *ready == Ready::Yes).await.is_err() {
        return;
    }
    for (name, replicated, in_file) in differences(&running.node.table(), bootstrap) {
        tracing::warn!(
            "{name}={in_file} in the settings file is ignored: the cluster has {replicated}, and this node knows of no \
             edit of that line; `raft-namesrv settings set {name} {}` changes it for all nodes",
            shell_word(&in_file)
        );
    }
}

/// The settings that differ: name, the cluster's value, the file's value.
fn differences(table: &storage::RouteInfo, bootstrap: &[Command]) -> Vec<(Name, Name, Name)> {
    let updates = bootstrap.iter().filter_map(|command| match &command.change {
        Change::UpdateSettings(update) => Some(update),
        _ => None,
    });
    let all = updates.flat_map(|update| table.settings().updated(&update.properties).1);
    // `productEnvName` needs no warning, because each node uses the value in its own file.
    all.filter(|(name, ..)| name != ENVIRONMENT_KEY).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::command::Origin;
    use storage::{LogId, RouteInfo};

    fn settings(pairs: &[(&str, &str)]) -> Command {
        let properties = pairs.iter().map(|(key, text)| (Name::from(*key), Name::from(*text))).collect();
        Command { origin: Origin::default(), change: Change::UpdateSettings(UpdateSettings { properties }) }
    }

    #[test]
    fn only_settings_that_differ_from_the_cluster_are_listed() {
        let mut table = RouteInfo::default();
        table.apply_entry(LogId { term: 1, index: 1 }, &[settings(&[("enableTopicList", "false")])]);
        let file =
            [settings(&[("enableTopicList", "true"), ("orderMessageEnable", "FALSE"), ("noSuchKey", "1")])];
        let found = differences(&table, &file);
        assert_eq!(found, [(Name::from("enableTopicList"), Name::from("false"), Name::from("true"))]);
    }
}
