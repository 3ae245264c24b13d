//! Asks a broker what a switchover depends on.

use crate::node::RunningNode;
use crate::node::client::{Connection, Identity};
use crate::remoting::wire::RemotingCommand;
use bytes::Bytes;
use serde_json::Value;
use std::time::Duration;
use storage::command::Name;

const GET_BROKER_CONFIG: i32 = 26;
const GET_BROKER_HA_STATUS: i32 = 907;
const GET_BROKER_EPOCH_CACHE: i32 = 1007;
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct BrokerSettings {
    /// `allAckInSyncStateSet`.
    pub(super) awaits_whole_set: bool,
    /// `minInSyncReplicas`.
    pub(super) min_in_sync: usize,
    /// `syncBrokerMetadataPeriod` plus `checkSyncStateSetPeriod`.
    pub(super) reaction: Duration,
}

/// Asks a group's master. Returns `None` if it does not tell.
pub(super) async fn master_settings(running: &RunningNode, broker: &Name) -> Option<BrokerSettings> {
    let address = running.node.table().controlled_group(broker).master_address()?.clone();
    let body = ask(running, &address, GET_BROKER_CONFIG).await?;
    let text = String::from_utf8_lossy(&body);
    let value =
        |key: &str| text.lines().find_map(|line| Some(line.strip_prefix(key)?.strip_prefix('=')?.trim()));
    let period = |key| Duration::from_millis(value(key).and_then(|text| text.parse().ok()).unwrap_or(0));
    Some(BrokerSettings {
        reaction: period("syncBrokerMetadataPeriod") + period("checkSyncStateSetPeriod"),
        awaits_whole_set: value("allAckInSyncStateSet")?.eq_ignore_ascii_case("true"),
        min_in_sync: value("minInSyncReplicas")?.parse().ok()?,
    })
}

/// Returns the size of a master's own copy of the SyncStateSet.
pub(super) async fn set_size(running: &RunningNode, address: &str) -> Option<usize> {
    let status: Value = serde_json::from_slice(&ask(running, address, GET_BROKER_HA_STATUS).await?).ok()?;
    let slaves = status["inSyncSlaveNums"].as_u64().filter(|_| status["master"] == true)?;
    usize::try_from(slaves).ok()?.checked_add(1)
}

pub(super) async fn max_offset(running: &RunningNode, address: &str) -> Option<i64> {
    serde_json::from_slice::<Value>(&ask(running, address, GET_BROKER_EPOCH_CACHE).await?).ok()?["maxOffset"]
        .as_i64()
}

async fn ask(running: &RunningNode, address: &str, code: i32) -> Option<Bytes> {
    let identity = Identity::anonymous(running.credentials.notices.as_ref().map(|tls| tls.load_full()));
    let request = running.service.sign_for(address, RemotingCommand::request(code, 1));
    let call = async { Connection::open(address, &identity).await.ok()?.call(&request).await.ok() };
    Some(tokio::time::timeout(TIMEOUT, call).await.ok()??.body)
}
