//! Starts a node from its settings, for both `serve` and embedders. Validates the settings, chooses the id of
//! a node that replaces itself, and sends the node's requests to the leader and to old nameservers.

use super::Host;
use super::jobs::adoption::OldNameservers;
use super::jobs::replacement::{self, Replacement};
use super::open_files::fit_open_files;
use crate::client::Identity;
use crate::config::Config;
use crate::node::data_directory::{self, is_in_use};
use crate::node::{Listeners, RunError, RunningNode};
use crate::security::credentials::Credentials;
use crate::util::paths;
use std::io::ErrorKind;
use std::sync::{Arc, Once};
use std::time::Duration;
use storage::cluster_version::Feature;
use tokio::time::{Instant, sleep};

/// How long a start waits for a node on the same data directory. A graceful stop takes up to about half of that.
const NODE_WAIT: Duration = Duration::from_secs(10);
/// How long it waits for a port of any other program, such as a Java nameserver that is stopping.
const PORT_WAIT: Duration = Duration::from_secs(3);
const WAIT_PAUSE: Duration = Duration::from_millis(50);

/// A node that has passed the checks of a start.
pub(crate) struct Launch {
    pub(crate) config: Config,
    pub(crate) host: Host,
    credentials: Arc<Credentials>,
    replacement: Option<Replacement>,
    identity: Identity,
}

impl Launch {
    /// Checks the settings and reads the credentials. Changes no file, sends nothing, and logs nothing: `given` gets
    /// the warnings.
    pub(crate) fn check(given: &mut Config, identity: Identity) -> Result<Self, String> {
        given.check_start()?;
        let credentials = Arc::new(Credentials::load(&given.node.credentials, &mut given.warnings)?);
        let mut config = given.clone();
        config.node.data = paths::absolute(&config.node.data);
        let replacement = Replacement::of(&config, &identity, &credentials)?;
        replacement::keep_id(&mut config);
        Ok(Self { config, host: Host::default(), credentials, replacement, identity })
    }

    /// Makes the node's id final. An empty node that may replace itself asks the others for that.
    pub(crate) async fn choose_id(&mut self) {
        if let Some(replacement) = &self.replacement {
            replacement.choose_id(&mut self.config).await;
        }
    }

    /// Makes the checks that a start makes as it binds and opens, in their order, as far as that is possible beside a
    /// running node. Returns whether the data directory belongs to a cluster.
    pub(crate) fn rehearse(&self, open_files: u64) -> Result<bool, RunError> {
        let Config { listen, peer_listen, http_listen, node, .. } = &self.config;
        Listeners::rehearse([*listen, *peer_listen, *http_listen])?;
        fit_open_files(&mut node.clone(), open_files)?;
        let marker = data_directory::rehearse(&node.data, node.node_id, node.known_version)?;
        let Some(marker) = marker.filter(|marker| marker.cluster_id.is_some()) else { return Ok(false) };
        if let Some(given) =
            node.given_settings.as_ref().filter(|_| marker.cluster_version.has(Feature::OnePolicy))
        {
            given.check_without_tables().map_err(RunError::Refused)?;
        }
        Ok(true)
    }

    pub(crate) fn log_warnings(&self) {
        self.config.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }

    pub(crate) fn bind(&self) -> Result<Listeners, RunError> {
        Listeners::bind(self.config.listen, self.config.peer_listen, self.config.http_listen)
    }

    /// Like [`Launch::bind`], but first waits for a predecessor that is stopping. Start scripts for Java do not wait,
    /// since a new JVM is slow enough. A process that keeps running causes the usual errors afterward.
    pub(crate) async fn bind_when_free(&self) -> Result<Listeners, RunError> {
        let (Config { listen, peer_listen, http_listen, node, .. }, begun) = (&self.config, Instant::now());
        if is_in_use(&node.data) {
            tracing::info!(
                "waiting up to {} s for another process to leave the data directory",
                NODE_WAIT.as_secs()
            );
        }
        while is_in_use(&node.data) && begun.elapsed() < NODE_WAIT {
            sleep(WAIT_PAUSE).await;
        }
        let until = (Instant::now() + PORT_WAIT).min(begun + NODE_WAIT);
        let notice = Once::new();
        loop {
            match Listeners::try_bind([*listen, *peer_listen, *http_listen]) {
                Err((ErrorKind::AddrInUse, _)) if Instant::now() < until => {
                    notice.call_once(|| {
                        tracing::info!("a port is taken; waiting up to {} s", PORT_WAIT.as_secs())
                    });
                    sleep(WAIT_PAUSE).await;
                }
                bound => return bound.map_err(|(_, error)| error),
            }
        }
    }

    /// Runs the node until `shutdown` resolves, or a task or the disk fails. Calls `started` once all components are
    /// running. `open_files` is the process's open-file limit.
    pub(crate) async fn run(
        self,
        listeners: Listeners,
        open_files: u64,
        shutdown: impl Future<Output = ()>,
        started: impl FnOnce(&RunningNode),
    ) -> Result<(), RunError> {
        let Self { mut config, host, credentials, replacement, identity } = self;
        let old_nameservers = OldNameservers::of(&config, identity);
        if let Some(old_nameservers) = &old_nameservers {
            config.node.service.adoption = old_nameservers.first_stage();
        }
        let mut node = config.into_node(&listeners)?;
        if let Some(warning) = fit_open_files(&mut node, open_files)? {
            tracing::warn!("{warning}");
        }
        let node = Box::pin(super::start(host, node, credentials, listeners)).await?;
        let running = node.running().clone();
        let http = running.http_address.map_or_else(|| "-".to_owned(), |a| a.to_string());
        tracing::info!(address = %running.address, peers = %running.peer_address, %http, "running");
        started(&running);

        let as_client = Box::pin(async move {
            if let Some(replacement) = replacement {
                replacement.finish(&running).await?;
            }
            if let Some(old_nameservers) = old_nameservers {
                old_nameservers.adopt(&running).await;
            }
            Ok(())
        });
        let mut result = Ok(());
        let shutdown = async {
            tokio::select! {
                biased;
                () = shutdown => {}
                Err(error) = as_client => result = Err(error),
            }
        };
        node.run_until(shutdown).await?;
        tracing::info!("stopped");
        result
    }
}
