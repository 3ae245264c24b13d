//! What a node writes to the cluster before it serves: Java's KV file, and the cluster settings that it was given.

use super::{given_settings, kv_differences, kv_import};
use crate::config::NodeConfig;
use crate::config::given_settings::OwnSettings;
use crate::config::kv_file::JavaKvFile;
use crate::node::{RunError, RunningNode};
use futures_util::future::{OptionFuture, join};
use std::path::PathBuf;
use std::sync::Arc;
use storage::command::Lines;

pub(in crate::run) struct FirstWrites {
    data: PathBuf,
    kv_file: Option<Arc<JavaKvFile>>,
    given: Option<OwnSettings>,
}

impl FirstWrites {
    /// Takes them from `config`, and makes the node wait for them. Call it before Raft starts.
    pub(in crate::run) async fn prepare(config: &mut NodeConfig) -> Result<Self, RunError> {
        let (kv_file, given) = (config.java_kv_file.take(), config.given_settings.take());
        let may_import = kv_file.as_ref().is_some_and(|file| file.import.is_some());
        if may_import {
            kv_import::begin(&config.data).await?;
        }
        config.service.is_preparing = may_import || given.is_some();
        Ok(Self { data: config.data.clone(), kv_file, given })
    }

    /// Refuses a setting that was edited to an invalid value. Only the tables know its former line.
    pub(in crate::run) fn check(&self, running: &RunningNode) -> Result<(), RunError> {
        let table = running.node.table();
        match self.given.as_ref().zip(table.given_to(running.node.status().node_id)) {
            Some((given, earlier)) => given.check_edits(earlier).map_err(RunError::Refused),
            None => Ok(()),
        }
    }

    pub(in crate::run) fn lines(&self) -> Lines {
        self.given.as_ref().map(|given| given.lines.clone()).unwrap_or_default()
    }

    /// Lets the node serve once they are written, and then keeps comparing Java's KV file with the tables.
    pub(in crate::run) async fn write(self, running: RunningNode) {
        let Self { data, kv_file, given } = self;
        let mut founding = None;
        if let Some(JavaKvFile { path, import: Some(import) }) = kv_file.as_deref()
            && kv_import::run(&running, path, import, &data).await
        {
            founding = Some(kv_differences::Founding::new(&running, import.entries.clone()));
        }
        // Frees the entries.
        let kv_path = kv_file.map(|file| file.path.clone());
        let settings = async {
            match given {
                Some(given) => given_settings::bring_in(&running, Some(&data), given).await,
                None => running.service.end_preparation(),
            }
        };
        let kv = kv_path.as_deref().map(|path| kv_differences::watch(&running, path, &data, founding));
        join(settings, OptionFuture::from(kv)).await;
    }
}
