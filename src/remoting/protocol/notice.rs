//! The min-broker-id notice, the only request that a nameserver sends to brokers.

use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::NOTIFY_MIN_BROKER_ID_CHANGE;

/// Builds the oneway notice (code 905) that the lowest id in a broker group has changed. `ha_address` is set
/// when a lower id has registered, and `offline_address` when the broker with the lowest id has been removed.
#[must_use]
pub fn min_broker_id_changed(
    opaque: i32,
    min_id: i64,
    min_address: &str,
    ha_address: Option<&str>,
    offline_address: Option<&str>,
) -> RemotingCommand {
    let mut command = RemotingCommand::request(NOTIFY_MIN_BROKER_ID_CHANGE, opaque)
        .oneway()
        .with("minBrokerId", &min_id.to_string())
        .with("minBrokerAddr", min_address);
    for (key, value) in [("haBrokerAddr", ha_address), ("offlineBrokerAddr", offline_address)] {
        if let Some(value) = value {
            command = command.with(key, value);
        }
    }
    command
}
