//! `--adopt-from`: delays serving until every broker of the old nameservers has registered with this cluster. Once that
//! wait is over, the node serves, but denies no topic while an old nameserver still has a broker that is missing here.

use crate::client::{Connection, Identity, within};
use crate::config::Config;
use crate::namesrv::service::{AdoptionStage, Ready};
use crate::node::RunningNode;
use crate::node::data_directory::{ADOPTED_FILE, replace_file};
use crate::remoting::protocol::body::brokers_of_cluster_info;
use crate::remoting::wire::codes::{request, result};
use raft::util::join_all;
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
/// After the wait, an answer counts for this long, so that a pause of an old nameserver changes nothing.
const ANSWER_COUNTS_FOR: Duration = Duration::from_secs(10);
/// Maximum missing brokers listed in an alert.
const NAMED_MAX: usize = 5;

/// The nameservers that this node replaces.
pub(in crate::run) struct OldNameservers {
    addresses: Vec<String>,
    identity: Identity,
    wait: Duration,
    data: PathBuf,
    /// The last response from each nameserver, and its time. During the wait, it still counts after that nameserver has
    /// stopped.
    listed: BTreeMap<String, (Instant, Vec<BrokerKey>)>,
    /// After the wait, the brokers that were listed and have not registered yet. The adoption is not finished without them,
    /// because a Java nameserver that has just restarted lists only some. The [`ADOPTED_FILE`] has a copy.
    overdue: Option<BTreeSet<BrokerKey>>,
}

impl OldNameservers {
    /// Returns `None` if this node has nothing to wait for.
    pub(in crate::run) fn of(config: &Config, identity: Identity) -> Option<Self> {
        let (addresses, data) = (config.adopt_from.clone(), config.node.data.clone());
        if addresses.is_empty() {
            return None;
        }
        // A file that cannot be read stops the node when it opens its directory.
        let note = std::fs::read(data.join(ADOPTED_FILE)).ok();
        if note.as_ref().is_some_and(Vec::is_empty) {
            tracing::info!("adoptFrom can be removed from the settings: this node has finished its adoption");
            return None;
        }
        let overdue = note.map(|note| serde_json::from_slice(&note).unwrap_or_default());
        Some(Self { addresses, identity, wait: config.adopt_wait, data, listed: BTreeMap::new(), overdue })
    }

    /// Returns the stage in which the node starts.
    pub(in crate::run) fn first_stage(&self) -> AdoptionStage {
        if self.overdue.is_some() { AdoptionStage::Incomplete } else { AdoptionStage::Waiting }
    }

    /// Returns once this node has every broker that the old nameservers list.
    pub(in crate::run) async fn adopt(mut self, running: &RunningNode) {
        // No broker can register before the service is ready. The channel lives as long as the service.
        drop(running.service.ready().wait_for(|ready| *ready != Ready::No).await);
        if self.overdue.is_some() || !self.await_brokers(running).await {
            self.follow_overdue(running).await;
        }
        self.record(Vec::new()).await;
        running.service.adoption().set(AdoptionStage::Complete, None);
        tracing::info!("adoption finished: all brokers of the old nameservers have registered");
    }

    /// Returns whether all brokers have registered in time.
    async fn await_brokers(&mut self, running: &RunningNode) -> bool {
        let (adoption, deadline) = (running.service.adoption(), Instant::now() + self.wait);
        let seconds = self.wait.as_secs();
        loop {
            let failures = self.ask_all().await;
            let Some(missing) = self.describe_missing(&running.node.table(), &failures) else { return true };
            if Instant::now() >= deadline {
                tracing::error!(
                    "this node gave up waiting after {seconds} s, and its routes may lack brokers; {missing}"
                );
                return false;
            }
            let alert = format!(
                "this node answers no lookups until it has the old nameservers' brokers, for at most {seconds} s; {missing}"
            );
            if adoption.alert().as_ref() != Some(&alert) {
                tracing::info!("{alert}");
            }
            adoption.set(AdoptionStage::Waiting, Some(alert));
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns once the brokers that were missing have registered.
    async fn follow_overdue(&mut self, running: &RunningNode) {
        loop {
            let failures = self.ask_all().await;
            let table = running.node.table();
            let mut overdue = self.overdue.clone().unwrap_or_default();
            overdue.extend(self.all_listed().cloned());
            overdue.retain(|broker| table.live(broker).is_none());
            if overdue.is_empty() && !self.listed.is_empty() {
                return;
            }
            self.listed.retain(|_, (at, _)| at.elapsed() < ANSWER_COUNTS_FOR);
            let (stage, alert) = match self.describe_missing(&table, &failures) {
                Some(missing) if !self.listed.is_empty() => {
                    let alert = format!(
                        "this node gave up waiting, and answers code 1 for unknown topics, which a missing broker may \
                         have; {missing}. If no client needs those, stop the old nameservers, or remove adoptFrom and \
                         restart this node"
                    );
                    (AdoptionStage::Incomplete, Some(alert))
                }
                Some(silence) if overdue.is_empty() => (
                    AdoptionStage::Complete,
                    Some(format!("this node gave up waiting, and its routes may lack brokers; {silence}")),
                ),
                _ => (AdoptionStage::Complete, None),
            };
            if self.overdue.as_ref() != Some(&overdue) {
                self.record(serde_json::json!(overdue).to_string().into()).await;
                self.overdue = Some(overdue);
            }
            running.service.adoption().set(stage, alert);
            drop(table);
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn record(&self, note: Vec<u8>) {
        if let Err(error) = replace_file(&self.data, ADOPTED_FILE, note).await {
            let path = self.data.join(ADOPTED_FILE);
            tracing::warn!(
                "cannot write {}: {error}; remove adoptFrom before the next start",
                path.display()
            );
        }
    }

    fn all_listed(&self) -> impl Iterator<Item = &BrokerKey> {
        self.listed.values().flat_map(|(_, brokers)| brokers)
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
                Ok(brokers) => drop(self.listed.insert(address.clone(), (Instant::now(), brokers))),
                Err(why) => failures.push(format!("{address}: {why}")),
            }
        }
        failures
    }

    /// Describes what is missing and how to fix it; `None` if nothing is.
    fn describe_missing(&self, table: &RouteInfo, failures: &[String]) -> Option<String> {
        if self.listed.is_empty() {
            return Some(format!(
                "no old nameserver has answered with brokers: {}; correct or remove adoptFrom",
                failures.join(", ")
            ));
        }
        let all: BTreeSet<&BrokerKey> = self.all_listed().collect();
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
