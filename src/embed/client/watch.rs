//! Follows the changes through the nodes' HTTP ports, and moves to the next node when one fails.

use super::{Client, command};
use crate::admin::locate::{Locator, NotLocated};
use crate::admin::watch::{Interruption, PROGRESS_INTERVAL, Subscription, WatchEvent};
use crate::embed::nameservers::{ATTEMPT_TIMEOUT, TOTAL_TIMEOUT};
use crate::embed::{Changes, Error, Event, Watch};
use crate::node::client::http::Download;
use crate::node::client::settings_of;
use crate::remoting::protocol::ADDRESSES_ONLY;
use crate::remoting::wire::codes::request;
use futures_util::stream;
use hyper::StatusCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// A node that sends nothing for this long is paused or gone.
const SILENCE_MAX: Duration = PROGRESS_INTERVAL.saturating_add(ATTEMPT_TIMEOUT);

impl Client {
    /// Returns the changes after `revision`, like [`Node::watch`](crate::Node::watch). If a node fails or is cut off, the
    /// watch resumes at another, without a gap or a repeat. It uses the nodes' HTTP ports, which by default listen only
    /// on loopback, and needs nodes of 0.1.3 or later.
    ///
    /// Once it has begun, it waits for as long as the cluster has no leader; see [`Watch::require_leader`]. It ends with
    /// [`Error::Unavailable`] if it cannot begin within 15 s, or if for that long all the nodes that run have an HTTP
    /// port that it cannot use.
    #[must_use]
    pub fn watch(&self, revision: u64) -> Watch {
        Watch::new(|requires_leader| {
            let subscription = Subscription::typed(revision);
            let follower =
                Follower { client: self.clone(), subscription, requires_leader, next_node: 0, stream: None };
            stream::try_unfold(follower, async |mut follower| Ok(Some((follower.next().await?, follower))))
        })
    }
}

struct Follower {
    client: Client,
    subscription: Subscription,
    requires_leader: Arc<AtomicBool>,
    /// An index into the client's addresses.
    next_node: usize,
    stream: Option<Download>,
}

/// Why a node does not serve the watch.
enum Refusal {
    /// It cannot continue without a gap.
    Gap,
    /// Its HTTP port answers, so it may serve the watch later.
    NotNow(String),
    /// It does not answer at all.
    Down(String),
    /// It runs, but only its operator can make it serve this client.
    Unusable(String),
}

impl Follower {
    async fn next(&mut self) -> Result<Changes, Error> {
        loop {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.connect().await?,
            };
            match self.read(&mut stream).await {
                Ok(changes) => {
                    self.stream = Some(stream);
                    self.client.seen.fetch_max(changes.revision, Relaxed);
                    return Ok(changes);
                }
                Err(Interruption::Gap(_)) => return Err(self.compacted()),
                Err(Interruption::Lost(why)) => tracing::debug!(why, "a watch moves to another node"),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read(&mut self, stream: &mut Download) -> Result<Changes, Interruption> {
        loop {
            while let Some(event) = self.subscription.next_event()? {
                if let WatchEvent::Events { revision, events, incomplete } = event {
                    return Ok(Changes {
                        revision,
                        events: events.iter().map(Event::decode).collect(),
                        incomplete,
                    });
                }
            }
            let bytes = stream.chunk().await.map_err(Interruption::Lost)?;
            self.subscription
                .receive(&bytes.ok_or_else(|| Interruption::Lost("the node closed it".to_owned()))?);
        }
    }

    /// Tries one node after another.
    async fn connect(&mut self) -> Result<Download, Error> {
        let count = self.client.nodes.addresses.len();
        let deadline = Instant::now() + TOTAL_TIMEOUT;
        let mut usable_until = deadline;
        loop {
            let (mut reasons, mut is_unusable, mut may_recover) = (Vec::new(), false, false);
            for _ in 0..count {
                let index = self.next_node;
                self.next_node = (index + 1) % count;
                let refusal = match self.open(index).await {
                    Ok(stream) => return Ok(stream),
                    Err(refusal) => refusal,
                };
                is_unusable |= matches!(refusal, Refusal::Unusable(_));
                may_recover |= matches!(refusal, Refusal::NotNow(_));
                match refusal {
                    Refusal::Gap => return Err(self.compacted()),
                    Refusal::NotNow(why) | Refusal::Down(why) | Refusal::Unusable(why) => reasons.push(why),
                }
            }
            let now = Instant::now();
            if may_recover || !is_unusable {
                usable_until = now + TOTAL_TIMEOUT;
            }
            let waits = self.subscription.has_started() && !self.requires_leader.load(Relaxed);
            if now >= if waits { usable_until } else { deadline } {
                return Err(Error::Unavailable(reasons.join("; ")));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn open(&mut self, index: usize) -> Result<Download, Refusal> {
        let http = self.locate(index).await?;
        let down = |why| Refusal::Down(format!("{http}: {why}"));
        let path = self.subscription.resume();
        let stream =
            Download::begin(&http, &self.client.nodes.identity, &path, SILENCE_MAX).await.map_err(down)?;
        if stream.is_ok() {
            return Ok(stream);
        }
        let response = stream.collect().await.map_err(down)?;
        Err(match response.status {
            StatusCode::CONFLICT | StatusCode::GONE => Refusal::Gap,
            StatusCode::BAD_REQUEST => Refusal::Unusable(format!("{http} is older than 0.1.3; upgrade it")),
            _ => Refusal::NotNow(response.describe(&http)),
        })
    }

    /// Returns a node's HTTP address.
    async fn locate(&self, index: usize) -> Result<String, Refusal> {
        let nodes = &self.client.nodes;
        let address = &nodes.addresses[index];
        let unusable = |why: &str| {
            Refusal::Unusable(format!(
                "cannot reach the HTTP port of {address} ({why}); set httpListen on that node to an address that this program reaches"
            ))
        };
        let locator =
            Locator::new(address, &nodes.identity).ok_or_else(|| unusable("it is not host:port"))?;
        let found = match nodes
            .ask(index, &command(request::GET_NAMESRV_CONFIG).with(ADDRESSES_ONLY, "true"))
            .await
        {
            Ok(reply) => {
                locator.by_settings(settings_of(&reply), ATTEMPT_TIMEOUT).await.map_err(|error| match error {
                    NotLocated::Forged => {
                        Refusal::Unusable(format!("{address} is older than 0.1.3; upgrade it"))
                    }
                    NotLocated::Foreign => Refusal::Unusable(format!("{address} is not a raft-namesrv node")),
                    NotLocated::Unreachable(why) => unusable(&why),
                })
            }
            Err(error) => locator.by_default(ATTEMPT_TIMEOUT).await.ok_or_else(|| match error {
                Error::Unavailable(why) => Refusal::Down(why),
                refused => {
                    unusable(&format!("it is not at the default port, and asking for it was {refused}"))
                }
            }),
        };
        Ok(found?.http)
    }

    fn compacted(&self) -> Error {
        Error::Compacted(self.subscription.from.unwrap_or_default())
    }
}
