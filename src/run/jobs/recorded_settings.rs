//! Below cluster version 10, brings the cluster settings that were edited since a node's last start into the cluster.

use crate::config::given_settings::News;
use crate::node::RunningNode;
use crate::node::data_directory::{GIVEN_SETTINGS_FILE, INHERITED_ACL_FILE, replace_file};
use raft::util::on_thread;
use std::path::Path;
use std::time::Duration;
use storage::command::{Change, Lines, Name, UpdateSettings};
use tokio::time::{Instant, sleep};

const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Proposes the edited settings until the cluster has them, and records them. The node serves after the first attempt.
pub(super) async fn apply(running: &RunningNode, data: &Path, news: News) {
    let (mut record, edited) = match news {
        News::FirstRecord(record) => return store(data, &record).await,
        News::Edits { edited, .. } if edited.is_empty() => return,
        News::Edits { earlier, edited } => (earlier, edited),
    };
    let properties = Vec::from_iter(edited.clone());
    let change = Change::UpdateSettings(UpdateSettings { properties: properties.clone() });
    running.catch_up().await;
    let changes = running.node.table().settings().updated(&properties).1;
    if !changes.is_empty() {
        commit(running, change).await;
    }
    for (key, before, value) in changes {
        log_edit(&key, &value, &before);
    }
    record.extend(edited);
    store(data, &record).await;
}

/// Proposes a change of the settings until it is applied. The node serves after the first attempt.
pub(super) async fn commit(running: &RunningNode, change: Change) {
    let mut last_failure = String::new();
    while let Err(error) = running.commit(Name::default(), change.clone(), Instant::now() + TIMEOUT).await {
        running.service.end_preparation();
        if std::mem::replace(&mut last_failure, error.to_string()) != last_failure {
            tracing::warn!("edits of this node's settings are not in effect yet: {error}");
        }
        sleep(RETRY_DELAY).await;
    }
    running.catch_up().await;
}

pub(super) fn log_edit(key: &str, value: &str, before: &str) {
    tracing::info!(
        "{key}={value} was edited since the last start, and replaces {before} for the whole cluster"
    );
}

/// Replaces the record. A failure does not stop the node, which must also start on a full disk.
async fn store(data: &Path, record: &Lines) {
    let content = serde_json::to_vec(record).unwrap_or_default();
    if let Err(error) = replace_file(data, GIVEN_SETTINGS_FILE, content).await {
        tracing::warn!(
            %error,
            "cannot write {GIVEN_SETTINGS_FILE} in the data directory; after the next start, check `raft-namesrv settings`"
        );
    }
}

/// Deletes the files that the tables have replaced. One that stays has no effect, and the next start tries again.
pub(super) async fn delete_files(data: &Path) {
    let paths = [GIVEN_SETTINGS_FILE, INHERITED_ACL_FILE].map(|name| data.join(name));
    drop(on_thread(move || paths.map(std::fs::remove_file)).await);
}
