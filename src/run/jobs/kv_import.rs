//! Adds the entries of Java's KV file to a cluster that this node has founded, once.

use crate::config::kv_file::KvImport;
use crate::node::data_directory::{KV_IMPORTED_FILE, KV_PENDING_FILE, replace_file};
use crate::node::{RunError, RunningNode};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use futures_util::{StreamExt, stream};
use raft::util::on_thread;
use std::fs;
use std::path::Path;
use storage::command::{Name, Origin};

/// A change of the leader can fail an attempt.
const ATTEMPTS: usize = 3;
const PUTS_IN_FLIGHT_MAX: usize = 256;
/// The user under which the history lists imported entries.
const USER: &str = "java-kv-file";

/// Returns whether a change is part of a founder's import.
pub(super) fn is_import(origin: &Origin) -> bool {
    origin.peer.split_once('@').is_some_and(|(user, _)| user == USER)
}

/// Records that the import is due. This must precede the bootstrap, so that a crash after it cannot lose the entries.
pub(super) async fn begin(data: &Path) -> Result<(), RunError> {
    let written = replace_file(data, KV_PENDING_FILE, Vec::new()).await;
    written.map_err(|error| RunError::Failed(format!("cannot write in {}: {error}", data.display())))
}

/// Returns whether this node is a founder. One that has joined a cluster adds nothing.
pub(super) async fn run(running: &RunningNode, path: &Path, import: &KvImport, data: &Path) -> bool {
    running.catch_up().await;
    let is_founder = running.node.is_founder().await;
    let (pending, imported) = (data.join(KV_PENDING_FILE), data.join(KV_IMPORTED_FILE));
    let recorded = if is_founder {
        match add_entries(running, import).await {
            Ok(count) => tracing::info!("imported {count} entries of Java's KV file {}", path.display()),
            Err(why) => tracing::warn!("Java's KV file {} was not imported in full: {why}", path.display()),
        }
        on_thread(move || fs::rename(pending, imported)).await
    } else {
        on_thread(move || fs::remove_file(pending)).await
    };
    if let Ok(Err(error)) = recorded {
        tracing::warn!(%error, "cannot remove {KV_PENDING_FILE} from the data directory; remove it");
    }
    is_founder
}

/// Returns the number of entries that the cluster lacked.
async fn add_entries(running: &RunningNode, import: &KvImport) -> Result<usize, String> {
    let before = running.node.table();
    // At a later start, a missing entry may have been deleted. But a namespace outlasts its entries.
    let is_open = |namespace: &str| import.is_first_start || before.kv_namespace(namespace).is_none();
    let lacking = || {
        let table = running.node.table();
        let namespaces = import.entries.iter().filter(|(namespace, _)| is_open(namespace));
        let entries =
            namespaces.flat_map(|(namespace, keys)| keys.iter().map(move |entry| (namespace, entry)));
        let lacking = entries.filter(|(namespace, (key, _))| table.kv(namespace, key).is_none());
        let put = RemotingCommand::request(request::PUT_KV_CONFIG, 1);
        lacking
            .map(|(namespace, (key, value))| {
                put.clone().with("namespace", namespace).with("key", key).with("value", value)
            })
            .collect::<Vec<_>>()
    };
    let (count, mut failure) = (lacking().len(), String::new());
    let user = Name::from(USER);
    for _ in 0..ATTEMPTS {
        let puts = stream::iter(lacking())
            .map(|put| running.service.execute_locally(put, running.address, Some(&user)));
        let replies: Vec<_> = puts.buffer_unordered(PUTS_IN_FLIGHT_MAX).collect().await;
        let Some(refusal) = replies.into_iter().find(|reply| reply.code != result::SUCCESS) else {
            return Ok(count);
        };
        failure = refusal.remark.unwrap_or_default().to_string();
        running.catch_up().await;
    }
    Err(format!("{} of its entries were refused ({failure})", lacking().len()))
}
