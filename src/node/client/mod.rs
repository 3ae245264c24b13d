//! Connections to other nameservers. The commands use them, and so does a node that adopts brokers or replaces a pod.

pub(crate) mod http;
mod identity;
mod rocketmq;

pub use identity::ClientCredentials;
pub(crate) use identity::{Identity, read_secrets};
pub(crate) use rocketmq::Connection;

use std::time::Duration;

/// Why a request got no answer.
pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// Runs a step of a request with a timeout. Returns why it failed.
pub(crate) async fn within<T>(
    timeout: Duration,
    step: impl Future<Output = Result<T, Error>>,
) -> Result<T, String> {
    let done = tokio::time::timeout(timeout, step).await;
    done.map_err(|_| format!("no answer in {} ms", timeout.as_millis()))?.map_err(|error| error.to_string())
}
