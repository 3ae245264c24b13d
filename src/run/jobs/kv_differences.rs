//! Reports where Java's KV file differs from the tables, if the file may be the one that is right: the founders' files
//! have differed, or the file has changed since its import. An operator decides, so nothing here changes an entry.

use super::kv_import::is_import;
use crate::api::Namespaces;
use crate::config::kv_file::KvConfigFile;
use crate::node::RunningNode;
use crate::node::data_directory::{KV_IMPORTED_FILE, replace_file};
use crate::util::advice::shell_word;
use raft::util::{blocking, on_thread};
use raft::{AlertKey, AppliedEntry};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use storage::RouteInfo;
use tokio::sync::broadcast::Receiver;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a founder looks out for the imports of the others.
const FOUNDING_TIME: Duration = Duration::from_secs(60);
/// What [`KV_IMPORTED_FILE`] says if the file has never agreed with the tables.
const DIFFERED: &str = "differed";
const NAMED_KEYS_MAX: usize = 10;
const KEY_CHARS_MAX: usize = 100;

/// By namespace and key, the file's value where the tables have another.
type Differences = BTreeMap<(String, String), Option<String>>;

/// A founder's view at the end of its import, before it lets clients change any entry.
pub(super) struct Founding {
    entries: Namespaces,
    table: Arc<RouteInfo>,
    later: Receiver<Arc<AppliedEntry>>,
    ends: Instant,
}

impl Founding {
    pub(super) fn new(running: &RunningNode, entries: Namespaces) -> Self {
        let later = running.node.entries();
        Self { entries, table: running.node.table(), later, ends: Instant::now() + FOUNDING_TIME }
    }

    /// An entry that the file lacks counts too: another founder's file may have brought back a deleted one.
    fn differences(&self) -> Differences {
        let mut all = lacking_or_contradicted(&self.entries, &self.table);
        for (namespace, keys) in self.table.kv_namespaces() {
            let in_file = self.entries.get(&**namespace);
            let extra =
                keys.keys().filter(|key| in_file.is_none_or(|in_file| !in_file.contains_key(&***key)));
            all.extend(extra.map(|key| ((namespace.to_string(), key.to_string()), None)));
        }
        all
    }

    /// Follows the other founders' imports for an interval, and returns whether there were any.
    async fn follow_others(&mut self, running: &RunningNode) -> bool {
        let (deadline, me) = (Instant::now() + INTERVAL, running.node.status().node_id);
        let mut has_changed = false;
        while let Ok(Ok(entry)) = timeout_at(deadline, self.later.recv()).await {
            if entry.origins.iter().any(|origin| origin.node != me && is_import(origin)) {
                (self.table, has_changed) = (running.node.table(), true);
            }
        }
        sleep_until(deadline).await;
        has_changed
    }
}

/// Runs until the task is dropped.
pub(super) async fn watch(running: &RunningNode, path: &Path, data: &Path, mut founding: Option<Founding>) {
    running.catch_up().await;
    let mut watch = Watch::new(running, path, data).await;
    let entries = watch.compare_if_changed().await;
    match &founding {
        Some(founding) => watch.add_differences_of(founding),
        None => watch.allow_for_age(entries).await,
    }
    loop {
        watch.report().await;
        // Reported one interval later, because `mqadmin` gives Java a change just before the nodes.
        watch.compare_if_changed().await;
        founding.take_if(|founding| Instant::now() >= founding.ends);
        let Some(founding) = &mut founding else {
            sleep(INTERVAL).await;
            continue;
        };
        if founding.follow_others(running).await {
            watch.add_differences_of(founding);
        }
    }
}

struct Watch<'a> {
    running: &'a RunningNode,
    path: &'a Path,
    data: &'a Path,
    /// The file's modification time and length when it was last read.
    stamp: Option<(SystemTime, u64)>,
    /// The digest of its entries then.
    digest: String,
    /// The content of [`KV_IMPORTED_FILE`].
    recorded: Option<String>,
    differences: Differences,
}

impl<'a> Watch<'a> {
    async fn new(running: &'a RunningNode, path: &'a Path, data: &'a Path) -> Self {
        let record = data.join(KV_IMPORTED_FILE);
        let recorded = blocking(move || fs::read_to_string(record)).await.ok();
        Self {
            running,
            path,
            data,
            stamp: None,
            digest: String::new(),
            recorded,
            differences: Differences::new(),
        }
    }

    /// Does nothing once the imported file has been replaced or moved away.
    fn add_differences_of(&mut self, founding: &Founding) {
        if self.digest == digest(&founding.entries) {
            self.differences.extend(founding.differences());
        }
    }

    /// Raises no alert for a file that is not known to be newer than the tables.
    async fn allow_for_age(&mut self, entries: Option<Namespaces>) {
        let imported = stamp_of(self.data.join(KV_IMPORTED_FILE)).await;
        let is_older =
            self.stamp.zip(imported).is_some_and(|((modified, _), (imported, _))| modified <= imported);
        match (&self.recorded, entries) {
            (Some(recorded), _) if recorded.is_empty() && is_older => self.differences.clear(),
            // This node has never imported the file, which may be of any age.
            (None, Some(entries)) if !self.differences.is_empty() => {
                let table = self.running.node.table();
                // A namespace outlasts its entries, so an import into new ones undoes no change.
                if entries.keys().all(|namespace| table.kv_namespace(namespace).is_none()) {
                    let path = shell_word(&self.path.to_string_lossy());
                    tracing::warn!(
                        "the cluster has no entry of Java's KV file. If it should, run `raft-namesrv kv import {path}`; \
                         otherwise move the file away"
                    );
                } else {
                    tracing::warn!("{}", self.describe());
                }
                self.differences.clear();
                // In memory only, so that the next start warns again.
                self.recorded = Some(self.digest.clone());
            }
            _ => {}
        }
    }

    /// Returns the file's entries if they are new.
    async fn compare_if_changed(&mut self) -> Option<Namespaces> {
        let stamp = stamp_of(self.path.to_owned()).await;
        if std::mem::replace(&mut self.stamp, stamp) == stamp {
            return None;
        }
        let path = self.path.to_owned();
        let entries = match stamp {
            None | Some((_, 0)) => Namespaces::new(),
            Some(_) => {
                let read = on_thread(move || KvConfigFile::read(&path)).await.ok()?;
                let warn =
                    |why: &String| tracing::warn!("Java's KV file is not compared with the cluster: {why}");
                read.inspect_err(warn).ok()?.config_table
            }
        };
        let digest = digest(&entries);
        if std::mem::replace(&mut self.digest, digest) == self.digest {
            return None;
        }
        self.differences.clear();
        if self.recorded.as_ref() != Some(&self.digest) {
            self.differences = lacking_or_contradicted(&entries, &self.running.node.table());
        }
        Some(entries)
    }

    /// Raises the alert, and records whether the file agrees. An entry that has agreed once is settled.
    async fn report(&mut self) {
        let table = self.running.node.table();
        self.differences.retain(|(namespace, key), value| {
            table.kv(namespace, key).map(|held| &**held) != value.as_deref()
        });
        if !self.differences.is_empty() {
            self.running.node.raise_alert(AlertKey::JavaKvFile, self.describe());
        }
        let record = if self.differences.is_empty() { &self.digest } else { DIFFERED };
        // A file that is missing or unreadable may come back as it was.
        let is_read = self.stamp.is_some_and(|(_, length)| length > 0) && !self.digest.is_empty();
        if is_read && self.recorded.as_deref() != Some(record) {
            self.recorded = Some(record.to_owned());
            if let Err(error) = replace_file(self.data, KV_IMPORTED_FILE, record.into()).await {
                tracing::warn!(%error, "cannot write {KV_IMPORTED_FILE} in the data directory");
            }
        }
    }

    fn describe(&self) -> String {
        let name = |(namespace, key): &(String, String)| -> String {
            format!("{namespace}/{key}").chars().take(KEY_CHARS_MAX).collect()
        };
        let mut names: Vec<_> = self.differences.keys().take(NAMED_KEYS_MAX).map(name).collect();
        if let more @ 1.. = self.differences.len() - names.len() {
            names.push(format!("{more} more"));
        }
        // The HTTP port cuts the text before the entries, for a caller who may not see them.
        format!(
            "Java's KV file {} on node {} differs from the cluster, whose entries are served. Correct those that are \
             wrong with `raft-namesrv kv put` or `kv delete`, then move the file away. The entries: {}",
            self.path.display(),
            self.running.node.status().node_id,
            names.join(", ")
        )
    }
}

async fn stamp_of(path: PathBuf) -> Option<(SystemTime, u64)> {
    blocking(move || fs::metadata(path).and_then(|file| Ok((file.modified()?, file.len())))).await.ok()
}

fn lacking_or_contradicted(entries: &Namespaces, table: &RouteInfo) -> Differences {
    let all = entries.iter().flat_map(|(namespace, keys)| keys.iter().map(move |entry| (namespace, entry)));
    all.filter(|(namespace, (key, value))| table.kv(namespace, key).is_none_or(|held| **held != ***value))
        .map(|(namespace, (key, value))| ((namespace.clone(), key.clone()), Some(value.clone())))
        .collect()
}

/// The order of the entries and the file's layout do not count.
fn digest(entries: &Namespaces) -> String {
    let hash = Sha256::digest(serde_json::to_vec(entries).unwrap_or_default());
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}
