//! `--adopt-from`: delays serving until every broker of the old nameservers has registered with this cluster.

use crate::client::{Connection, Identity, within};
use crate::config::Config;
use crate::namesrv::service::Ready;
use crate::node::RunningNode;
use crate::node::data_directory::ADOPTED_FILE;
use crate::remoting::protocol::body::brokers_of_cluster_info;
use crate::remoting::wire::codes::{request, result};
use raft::util::{join_all, on_thread};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use storage::RouteInfo;
use storage::route_info::BrokerKey;
use tokio::time::{Instant, sleep};

/// Delay between comparisons.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for connecting to an old nameserver, and for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum missing brokers listed in an alert.
const NAMED_MAX: usize = 5;

/// The nameservers that this node replaces.
pub(in crate::run) struct OldNameservers {
    addresses: Vec<String>,
    identity: Identity,
    wait: Duration,
    adopted_file: PathBuf,
    /// The last response from each nameserver. It still counts after that nameserver has stopped.
    listed: BTreeMap<String, Vec<BrokerKey>>,
}

impl OldNameservers {
    /// Returns `None` if this node has nothing to wait for.
    pub(in crate::run) fn of(config: &Config, identity: Identity) -> Option<Self> {
        let addresses = config.adopt_from.clone();
        let adopted_file = config.node.data.join(ADOPTED_FILE);
        if addresses.is_empty() {
            return None;
        }
        if adopted_file.metadata().is_ok() {
            tracing::info!("adoptFrom can be removed from the settings: this node has finished its adoption");
            return None;
        }
        Some(Self { addresses, identity, wait: config.adopt_wait, adopted_file, listed: BTreeMap::new() })
    }

    /// Returns once this node has every broker that the old nameservers list.
    pub(in crate::run) async fn adopt(mut self, running: &RunningNode) {
        let adoption = running.service.adoption();
        // No broker can register before the service is ready. The channel lives as long as the service.
        drop(running.service.ready().wait_for(|ready| *ready != Ready::No).await);
        let deadline = Instant::now() + self.wait;
        let seconds = self.wait.as_secs();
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
                    "this node gave up waiting after {seconds} s, and its routes may lack brokers; {missing}. \
                     If no running broker is missing, restart this node to end this alert"
                );
                adoption.set_alert(Some(alert.clone()));
                if adoption.is_waiting() {
                    tracing::error!("{alert}");
                    self.end_wait(running).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        adoption.set_alert(None);
        self.end_wait(running).await;
        tracing::info!("adoption finished: all brokers of the old nameservers have registered");
    }

    async fn end_wait(&self, running: &RunningNode) {
        let path = self.adopted_file.clone();
        let writing = on_thread(move || {
            if let Err(error) = std::fs::File::create(&path).and_then(|file| file.sync_all()) {
                tracing::warn!(
                    "cannot write {}: {error}; remove adoptFrom before the next start",
                    path.display()
                );
            }
        });
        drop(writing.await);
        running.service.adoption().end_wait();
    }

    /// Queries all old nameservers and returns the failures. A node that is itself adopting returns no list,
    /// so including this node's own address is harmless.
    async fn ask_all(&mut self) -> Vec<String> {
        let answers =
            join_all(self.addresses.iter().map(|address| brokers_at(address, &self.identity))).await;
        let mut failures = Vec::new();
        for (address, answer) in self.addresses.iter().zip(answers) {
            match answer {
                // A Java nameserver that has just restarted has no brokers yet.
                Ok(brokers) if brokers.is_empty() && !self.listed.contains_key(address) => {
                    failures.push(format!("{address} lists no broker"))
                }
                Ok(brokers) => drop(self.listed.insert(address.clone(), brokers)),
                Err(why) => failures.push(format!("{address}: {why}")),
            }
        }
        failures
    }

    /// Describes what is missing and how to fix it; `None` if nothing is.
    fn missing(&self, table: &RouteInfo, failures: &[String]) -> Option<String> {
        if self.listed.is_empty() {
            return Some(format!(
                "no old nameserver has answered with brokers: {}; correct or remove adoptFrom",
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
            format!("{count} of {} brokers have not registered: {}; check that their namesrvAddr includes this cluster", all.len(), missing.join(", "))
        })
    }
}

async fn brokers_at(address: &str, identity: &Identity) -> Result<Vec<BrokerKey>, String> {
    let mut connection = Connection::open_within(RESPONSE_TIMEOUT, address, identity).await?;
    let command = connection.request(request::GET_BROKER_CLUSTER_INFO);
    let answer = within(RESPONSE_TIMEOUT, connection.call(&command)).await?;
    if answer.code != result::SUCCESS {
        return Err(format!("code {}: {}", answer.code, answer.remark.unwrap_or_default().trim()));
    }
    brokers_of_cluster_info(&String::from_utf8_lossy(&answer.body))
        .map_err(|why| format!("cannot read its list of brokers: {why}"))
}
