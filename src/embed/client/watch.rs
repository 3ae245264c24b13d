//! Follows the changes through the nodes' HTTP ports, and moves to the next node when one fails.

mod opening;

use super::Client;
use crate::api::WatchEvent;
use crate::client::http::Download;
use crate::client::locate::Located;
use crate::client::subscription::{Interruption, Subscription};
use crate::embed::nameservers::TOTAL_TIMEOUT;
use crate::embed::{Changes, Error, Event, Watch};
use futures_util::stream;
use opening::{Opening, Refusal, SILENCE_MAX};
use raft::util::spawn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

impl Client {
    /// Returns the changes after `revision`, like [`Node::watch`](crate::Node::watch). If a node fails or is cut off, the
    /// watch resumes at another, without a gap or a repeat. It uses the nodes' HTTP ports, which by default listen only
    /// on loopback.
    ///
    /// Once it has begun, it waits for as long as the cluster has no leader; see [`Watch::require_leader`]. It ends with
    /// [`Error::Unavailable`] if it cannot begin within 15 s, or if for that long all the nodes that run have an HTTP
    /// port that it cannot use. It ends with [`Error::Removed`] once it has seen that all of its nodes were removed.
    #[must_use]
    pub fn watch(&self, revision: u64) -> Watch {
        Watch::new(|requires_leader| {
            let subscription = Subscription::typed(revision);
            let located = vec![None; self.nodes.addresses.len()];
            let follower = Follower {
                client: self.clone(),
                subscription,
                requires_leader,
                located,
                next_node: 0,
                stream: None,
            };
            stream::try_unfold(follower, async |mut follower| Ok(Some((follower.next().await?, follower))))
        })
    }
}

struct Follower {
    client: Client,
    subscription: Subscription,
    requires_leader: Arc<AtomicBool>,
    /// What each of the client's addresses last led to.
    located: Vec<Option<Located>>,
    /// An index into those.
    next_node: usize,
    stream: Option<Download>,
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
        let count = self.located.len();
        // The time spent on attempts: in all, and since the last round that gave hope.
        let (mut tried_for, mut unusable_for) = (Duration::ZERO, Duration::ZERO);
        loop {
            let (mut refusals, mut took) = (Vec::new(), RETRY_PAUSE);
            for _ in 0..count {
                let began = Instant::now();
                match self.open_next().await {
                    Ok(stream) => return Ok(stream),
                    Err(Refusal::Gap) => return Err(self.compacted()),
                    Err(refusal) => refusals.push(refusal),
                }
                // More than this is time in which the program did not poll the watch.
                took += began.elapsed().min(SILENCE_MAX);
            }
            let is_hopeless = refusals.iter().any(|refusal| matches!(refusal, Refusal::Unusable(_)))
                && !refusals.iter().any(|refusal| matches!(refusal, Refusal::NotNow(_)));
            tried_for += took;
            unusable_for = if is_hopeless { unusable_for + took } else { Duration::ZERO };
            let waits = self.subscription.has_started() && !self.requires_leader.load(Relaxed);
            if waits && refusals.iter().all(|refusal| matches!(refusal, Refusal::Removed(_))) {
                return Err(Error::Removed);
            }
            if TOTAL_TIMEOUT < if waits { unusable_for } else { tried_for } {
                let reasons: Vec<_> = refusals.iter().map(Refusal::to_string).collect();
                return Err(Error::Unavailable(reasons.join("; ")));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Runs in a task, because its timeouts would expire while the program does not poll the watch.
    async fn open_next(&mut self) -> Result<Download, Refusal> {
        let index = self.next_node;
        self.next_node = (index + 1) % self.located.len();
        let mut opening =
            Opening { client: self.client.clone(), index, located: self.located[index].clone() };
        let path = self.subscription.resume();
        let task = AbortOnDropHandle::new(spawn(async move { (opening.open(&path).await, opening.located) }));
        let (opened, located) = task.await.map_err(|error| Refusal::Down(error.to_string()))?;
        self.located[index] = located;
        opened
    }

    fn compacted(&self) -> Error {
        Error::Compacted(self.subscription.from.unwrap_or_default())
    }
}
