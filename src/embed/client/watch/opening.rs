//! One attempt to open a watch at one node.

use crate::api::PROGRESS_INTERVAL;
use crate::client::http::Download;
use crate::client::locate::{Located, Locator, NotLocated};
use crate::client::settings_of;
use crate::embed::Error;
use crate::embed::client::{Client, command};
use crate::embed::nameservers::ATTEMPT_TIMEOUT;
use crate::remoting::protocol::ADDRESSES_ONLY;
use crate::remoting::wire::codes::request;
use hyper::StatusCode;
use std::time::Duration;

/// A node that sends nothing for this long is paused or gone.
pub(super) const SILENCE_MAX: Duration = PROGRESS_INTERVAL.saturating_add(ATTEMPT_TIMEOUT);

/// Why a node does not serve the watch.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("it cannot continue without a gap")]
    Gap,
    /// Its HTTP port answers, so it may serve the watch later.
    #[error("{0}")]
    NotNow(String),
    /// It does not answer at all.
    #[error("{0}")]
    Down(String),
    /// It runs, but only its operator can make it serve this client.
    #[error("{0}")]
    Unusable(String),
    #[error("{0} was removed from the cluster")]
    Removed(String),
}

pub(super) struct Opening {
    pub(super) client: Client,
    /// An index into the client's addresses.
    pub(super) index: usize,
    /// What that address last led to.
    pub(super) located: Option<Located>,
}

impl Opening {
    pub(super) async fn open(&mut self, path: &str) -> Result<Download, Refusal> {
        let found = self.locate().await.map(|found| self.located.insert(found).http.clone());
        // A removed node is usually stopped soon after, and cannot return.
        if self.located.as_ref().is_some_and(|last| last.status.role == "removed")
            && matches!(found, Ok(_) | Err(Refusal::Down(_)))
        {
            return Err(Refusal::Removed(self.client.nodes.addresses[self.index].to_string()));
        }
        let http = found?;
        let down = |why| Refusal::Down(format!("{http}: {why}"));
        let stream =
            Download::begin(&http, &self.client.nodes.identity, path, SILENCE_MAX).await.map_err(down)?;
        if stream.is_ok() {
            return Ok(stream);
        }
        let response = stream.collect().await.map_err(down)?;
        Err(match response.status {
            StatusCode::CONFLICT | StatusCode::GONE => Refusal::Gap,
            StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED => Refusal::Unusable(response.describe(&http)),
            _ => Refusal::NotNow(response.describe(&http)),
        })
    }

    async fn locate(&self) -> Result<Located, Refusal> {
        let (nodes, index) = (&self.client.nodes, self.index);
        let address = &nodes.addresses[index];
        let unusable = |why: &str| {
            Refusal::Unusable(format!(
                "cannot reach the HTTP port of {address} ({why}); set httpListen on that node to an address that this program reaches"
            ))
        };
        let locator =
            Locator::new(address, &nodes.identity).ok_or_else(|| unusable("it is not host:port"))?;
        match nodes.ask(index, &command(request::GET_NAMESRV_CONFIG).with(ADDRESSES_ONLY, "true")).await {
            Ok(reply) => {
                locator.by_settings(settings_of(&reply), ATTEMPT_TIMEOUT).await.map_err(|error| match error {
                    NotLocated::Foreign => Refusal::Unusable(format!("{address} is not a raft-namesrv node")),
                    NotLocated::Unreachable(why) => unusable(&why),
                })
            }
            Err(error) => self.without_settings(&locator).await.ok_or_else(|| match error {
                Error::Unavailable(why) => Refusal::Down(why),
                refused => {
                    unusable(&format!("it is not at the default port, and asking for it was {refused}"))
                }
            }),
        }
    }

    /// Finds a node whose RocketMQ port is closed, as it is while the node is not ready.
    async fn without_settings(&self, locator: &Locator<'_>) -> Option<Located> {
        let again = async { locator.again(self.located.as_ref()?, ATTEMPT_TIMEOUT).await };
        let (again, by_default) = tokio::join!(again, locator.by_default(ATTEMPT_TIMEOUT));
        again.or(by_default)
    }
}
