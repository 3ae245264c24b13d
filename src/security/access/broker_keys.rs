//! Signs requests to a broker with the key that the broker itself uses. A signature can be replayed under another
//! request code, so none goes to an address that no holder of the secret has named.

use super::signature::{ACCESS_KEY, sign, verify};
use crate::limits::TRACKED_REPLICAS_MAX;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::{BROKER_HEARTBEAT, QUERY_DATA_VERSION};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::limits::NAME_BYTES_MAX;
use storage::user::{Role, Secret};
use tokio::time::Instant;

/// A silent broker's address may pass to another process.
const KEPT_FOR: Duration = Duration::from_secs(120);
/// Heartbeats are smaller, and larger bodies are not worth hashing.
const BODY_BYTES_MAX: usize = 1_024;

/// The key of each broker's last signed heartbeat, by address.
#[derive(Debug, Default)]
pub(crate) struct BrokerKeys(Mutex<BTreeMap<Name, Key>>);

#[derive(Debug, Clone)]
struct Key {
    user: Name,
    secret: Secret,
    used_at: Instant,
}

impl BrokerKeys {
    /// Checks the signature itself, because brokers may need one while `aclMode` is off.
    pub(crate) fn learn(&self, command: &RemotingCommand, table: &RouteInfo) {
        let Some((address, key)) = key_of(command, table) else { return };
        let mut keys = self.0.lock();
        if keys.len() >= TRACKED_REPLICAS_MAX && !keys.contains_key(address) {
            keys.retain(|_, key| key.used_at.elapsed() < KEPT_FOR);
            if keys.len() >= TRACKED_REPLICAS_MAX {
                return;
            }
        }
        keys.insert(address.into(), key);
    }

    pub(crate) fn sign(&self, address: &str, command: RemotingCommand, table: &RouteInfo) -> RemotingCommand {
        let is_valid = |key: &Key| {
            key.used_at.elapsed() < KEPT_FOR
                && table.user(&key.user).is_some_and(|(_, user)| user.secrets.contains(&key.secret))
        };
        let key = self.0.lock().get(address).cloned();
        match key.filter(is_valid) {
            Some(key) => sign(command, &key.user, &key.secret),
            None => command,
        }
    }
}

fn key_of<'a>(command: &'a RemotingCommand, table: &RouteInfo) -> Option<(&'a str, Key)> {
    if ![BROKER_HEARTBEAT, QUERY_DATA_VERSION].contains(&command.code) || command.body.len() > BODY_BYTES_MAX
    {
        return None;
    }
    let (name, user) =
        table.user(command.field(ACCESS_KEY)?).filter(|(_, user)| user.role >= Role::Broker)?;
    let address = command.field("brokerAddr").filter(|address| address.len() <= NAME_BYTES_MAX)?;
    let secret = user.secrets.iter().find(|secret| verify(command, secret))?.clone();
    Some((address, Key { user: name.clone(), secret, used_at: Instant::now() }))
}
