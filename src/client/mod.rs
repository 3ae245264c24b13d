//! Clients for the ports of our nodes and of other nameservers. Commands and embedders use them, and so do nodes that
//! adopt brokers, replace a pod or forward lookups.

pub(crate) mod broker;
mod error;
pub(crate) mod http;
mod identity;
pub(crate) mod locate;
mod response;
pub(crate) mod rhythm;
mod rocketmq;
mod settings;
pub(crate) mod subscription;
mod turns;
pub(crate) mod upstream;

pub(crate) use error::{CallError, Fate, Symptom};
pub use identity::ClientCredentials;
pub(crate) use identity::{Identity, read_with};
pub(crate) use response::HttpResponse;
pub(crate) use rocketmq::Connection;
pub(crate) use settings::settings_of;
pub(crate) use turns::{Patience, in_turn};

use std::time::Duration;

/// A request that failed without a response.
pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// Runs one step of a request with a timeout, and converts any error to a message.
pub(crate) async fn within<T>(
    timeout: Duration,
    step: impl Future<Output = Result<T, Error>>,
) -> Result<T, String> {
    let done = tokio::time::timeout(timeout, step).await;
    done.map_err(|_| format!("timed out after {} ms", timeout.as_millis()))?
        .map_err(|error| error.to_string())
}
