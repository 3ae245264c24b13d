//! `--adopt-from`: compares the brokers of the old nameservers with those of this node, and ends its wait when it has all.

use crate::namesrv::service::Ready;
use crate::node::RunningNode;
use crate::node::client::{Connection, Identity, within};
use crate::node::config::Config;
use crate::remoting::protocol::body::brokers_of_cluster_info;
use crate::remoting::wire::codes::{request, result};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use storage::RouteInfo;
use storage::route_info::BrokerKey;
use tokio::time::{Instant, sleep};

/// An empty file in the data directory of a node that has served. Without it each restart with the flag would wait for
/// nameservers that are long gone.
const ADOPTED_FILE: &str = "adopted";
/// Between two comparisons.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// For the connection to an old nameserver, and for its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Missing brokers that an alert names.
const NAMED_MAX: usize = 5;

/// The nameservers that this node replaces.
pub(super) struct OldNameservers {
    addresses: Vec<String>,
    identity: Identity,
    wait: Duration,
    adopted_file: PathBuf,
    /// The last answer of each. It still counts when that nameserver has stopped.
    listed: BTreeMap<String, Vec<BrokerKey>>,
}

impl OldNameservers {
    /// `None` when this node has nothing to wait for.
    pub(super) fn of(config: &Config, identity: Identity) -> Option<Self> {
        let (addresses, adopted_file) = (config.adopt_from.clone(), config.node.data.join(ADOPTED_FILE));
        if addresses.is_empty() {
            return None;
        }
        if adopted_file.exists() {
            tracing::info!("adoptFrom can be removed from the settings: this node has finished its adoption");
            return None;
        }
        Some(Self { addresses, identity, wait: config.adopt_wait, adopted_file, listed: BTreeMap::new() })
    }

    /// Returns once this node has all their brokers.
    pub(super) async fn adopt(mut self, running: &RunningNode) {
        let adoption = running.service.adoption();
        // No broker can register before. The channel lives as long as the service.
        drop(running.service.ready().wait_for(|ready| *ready != Ready::No).await);
        let (deadline, seconds) = (Instant::now() + self.wait, self.wait.as_secs());
        loop {
            let failures = self.ask_all().await;
            let Some(missing) = self.missing(&running.node.table(), &failures) else { break };
            if Instant::now() < deadline {
                let alert = format!(
                    "this node answers no lookups until it has the old nameservers' brokers, for at most {seconds} s; {missing}"
                );
                if adoption.alert().as_ref() != Some(&alert) {
                    tracing::info!("{alert}");
                }
                adoption.set_alert(Some(alert));
            } else {
                let alert = format!(
                    "this node gave up waiting after {seconds} s, and its routes may lack brokers; {missing}"
                );
                adoption.set_alert(Some(alert.clone()));
                if adoption.is_waiting() {
                    tracing::error!("{alert}");
                    self.end_wait(running).await;
                }
            }
            sleep(ROUND_PAUSE).await;
        }
        adoption.set_alert(None);
        self.end_wait(running).await;
        tracing::info!("adoption finished: all brokers of the old nameservers have registered");
    }

    async fn end_wait(&self, running: &RunningNode) {
        let path = self.adopted_file.clone();
        let noting = tokio::task::spawn_blocking(move || {
            if let Err(error) = std::fs::File::create(&path).and_then(|file| file.sync_all()) {
                tracing::warn!(
                    "remove adoptFrom before the next start: cannot write {}: {error}",
                    path.display()
                );
            }
        });
        drop(noting.await);
        running.service.adoption().end_wait();
    }

    /// Returns why some gave no list. A node that waits itself gives none, so this node's own address does no harm.
    async fn ask_all(&mut self) -> Vec<String> {
        let answers =
            join_all(self.addresses.iter().map(|address| brokers_at(address, &self.identity))).await;
        let mut failures = Vec::new();
        for (address, answer) in self.addresses.iter().zip(answers) {
            match answer {
                // A Java nameserver that has just restarted knows no broker yet.
                Ok(brokers) if brokers.is_empty() && !self.listed.contains_key(address) => {
                    failures.push(format!("{address} lists no broker"))
                }
                Ok(brokers) => drop(self.listed.insert(address.clone(), brokers)),
                Err(why) => failures.push(format!("{address}: {why}")),
            }
        }
        failures
    }

    /// What to do and why; `None` when nothing is missing.
    fn missing(&self, table: &RouteInfo, failures: &[String]) -> Option<String> {
        if self.listed.is_empty() {
            return Some(format!(
                "correct or remove adoptFrom: no old nameserver has answered with brokers: {}",
                failures.join(", ")
            ));
        }
        let all: BTreeSet<&BrokerKey> = self.listed.values().flatten().collect();
        let missing = all.iter().filter(|broker| table.live(broker).is_none());
        let mut missing: Vec<&str> = missing.map(|broker| &*broker.address).collect();
        let count = missing.len();
        if count > NAMED_MAX {
            missing.truncate(NAMED_MAX);
            missing.push("…");
        }
        (count > 0).then(|| {
            format!("make sure that their namesrvAddr names this cluster: {count} of {} brokers have not registered: {}", all.len(), missing.join(", "))
        })
    }
}

async fn brokers_at(address: &str, identity: &Identity) -> Result<Vec<BrokerKey>, String> {
    let mut connection =
        within(ANSWER_TIMEOUT, async { Ok(Connection::open(address, identity).await?) }).await?;
    let command = connection.request(request::GET_BROKER_CLUSTER_INFO);
    let answer = within(ANSWER_TIMEOUT, connection.call(&command)).await?;
    if answer.code != result::SUCCESS {
        return Err(format!("code {}: {}", answer.code, answer.remark.unwrap_or_default().trim()));
    }
    brokers_of_cluster_info(&String::from_utf8_lossy(&answer.body))
        .map_err(|why| format!("cannot read its list of brokers: {why}"))
}
