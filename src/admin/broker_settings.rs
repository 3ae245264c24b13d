//! Asks a broker for the settings that a switchover depends on.

use crate::node::RunningNode;
use crate::node::client::{Connection, Identity};
use crate::remoting::wire::RemotingCommand;
use std::time::Duration;
use storage::command::Name;

const GET_BROKER_CONFIG: i32 = 26;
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
pub(super) async fn of_master(running: &RunningNode, broker: &Name) -> Option<BrokerSettings> {
    let address = running.node.table().controlled_group(broker).master_address()?.clone();
    let identity = Identity::anonymous(running.credentials.notices.as_ref().map(|tls| tls.load_full()));
    let request = running.service.sign_for(&address, RemotingCommand::request(GET_BROKER_CONFIG, 1));
    let ask = async { Connection::open(&address, &identity).await.ok()?.call(&request).await.ok() };
    let reply = tokio::time::timeout(TIMEOUT, ask).await.ok()??;
    let text = String::from_utf8_lossy(&reply.body);
    let value =
        |key: &str| text.lines().find_map(|line| Some(line.strip_prefix(key)?.strip_prefix('=')?.trim()));
    let period = |key| Duration::from_millis(value(key).and_then(|text| text.parse().ok()).unwrap_or(0));
    Some(BrokerSettings {
        reaction: period("syncBrokerMetadataPeriod") + period("checkSyncStateSetPeriod"),
        awaits_whole_set: value("allAckInSyncStateSet")?.eq_ignore_ascii_case("true"),
        min_in_sync: value("minInSyncReplicas")?.parse().ok()?,
    })
}
