//! Sends oneway requests to brokers, opening a separate connection for each.

use crate::remoting::wire::{RemotingCommand, Serialization, encode};
use crate::security::credentials::{Current, tls};
use crate::util::counter::Counter;
use crate::util::dns;
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use raft::WarnLimit;
use raft::util::spawn;
use rustls::ClientConfig;
use std::collections::HashMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use tokio::io::AsyncWriteExt;
use tokio::sync::Semaphore;

/// Timeout for connecting, and again for sending.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// The addresses with a send in progress, each with the newest notice queued behind it. This limits an
/// unreachable broker to one permit, no matter how often its group changes.
#[derive(Debug, Default)]
struct PendingSends(Mutex<HashMap<Name, Option<Bytes>>>);

impl PendingSends {
    fn begin(&self, target: &Name, frame: &Bytes) -> SendDecision {
        let mut by_target = self.lock();
        match by_target.get_mut(target) {
            Some(next) => SendDecision::Queued { replaced: next.replace(frame.clone()).is_some() },
            None => {
                by_target.insert(Name::clone(target), None);
                SendDecision::Send
            }
        }
    }

    /// Called when a send has finished. Returns the notice queued behind it, if any.
    fn next(&self, target: &Name) -> Option<Bytes> {
        let mut by_target = self.lock();
        let next = by_target.get_mut(target).and_then(Option::take);
        if next.is_none() {
            by_target.remove(target);
        }
        next
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Name, Option<Bytes>>> {
        self.0.lock()
    }
}

/// Whether a notice can be sent immediately.
enum SendDecision {
    Send,
    /// Queued behind the send in progress, possibly replacing an older notice.
    Queued {
        replaced: bool,
    },
}

/// Notice counts by outcome, for metrics.
#[derive(Debug, Default)]
pub struct NoticeCounters {
    /// Passed to the sender.
    pub due: Counter,
    /// Written to the broker's socket.
    pub sent: Counter,
    /// Not sent, because the connection failed or the send timed out.
    pub failed: Counter,
}

/// Sends each notice to its target address, at most `concurrent_max` at a time, until the stream ends. An
/// unreachable broker does not delay the others. Failed sends are not retried. `kind` names the notices in logs.
pub(crate) async fn send_each(
    kind: &'static str,
    notices: impl Stream<Item = (Name, RemotingCommand)>,
    serialization: Serialization,
    tls: Option<Current<ClientConfig>>,
    concurrent_max: usize,
    counters: Arc<NoticeCounters>,
) {
    let permits = Arc::new(Semaphore::new(concurrent_max));
    let sender = Arc::new(Sender {
        kind,
        tls,
        counters,
        pending: PendingSends::default(),
        warnings: WarnLimit::default(),
    });
    let mut notices = pin!(notices);
    while let Some((target, command)) = notices.next().await {
        let mut frame = BytesMut::new();
        encode(&command.head(), &command.body, serialization, &mut frame);
        let frame = frame.freeze();
        if let SendDecision::Queued { replaced } = sender.pending.begin(&target, &frame) {
            sender.counters.failed.add(u64::from(replaced));
            continue;
        }
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let sender = Arc::clone(&sender);
        spawn(async move {
            let _permit = permit;
            sender.send(&target, frame).await;
        });
    }
}

/// State shared by all send tasks.
struct Sender {
    kind: &'static str,
    tls: Option<Current<ClientConfig>>,
    counters: Arc<NoticeCounters>,
    pending: PendingSends,
    warnings: WarnLimit,
}

impl Sender {
    /// Sends a notice to one broker, followed by any that were queued behind it.
    async fn send(&self, target: &Name, first: Bytes) {
        let mut next = Some(first);
        while let Some(frame) = next {
            match send(target, &frame, self.tls.as_ref().map(|tls| tls.load_full())).await {
                Ok(()) => self.counters.sent.add_one(),
                Err(error) => {
                    self.counters.failed.add_one();
                    if let Some(held_back) = self.warnings.allow() {
                        tracing::warn!(%target, %error, held_back, "failed to send a {} notice", self.kind);
                    }
                }
            }
            next = self.pending.next(target);
        }
    }
}

async fn send(target: &str, frame: &[u8], tls: Option<Arc<ClientConfig>>) -> io::Result<()> {
    let is_encrypted = tls.is_some();
    dns::prefetch(target).await;
    let mut stream = tokio::time::timeout(STEP_TIMEOUT, tls::connect(target, tls)).await??;
    tokio::time::timeout(STEP_TIMEOUT, async {
        stream.write_all(frame).await?;
        stream.shutdown().await
    })
    .await??;
    if !is_encrypted {
        return Ok(());
    }
    // With TLS 1.3, a rejected client certificate is only reported at this point. Also, closing with unread
    // data would reset the connection.
    match tokio::time::timeout(STEP_TIMEOUT, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await {
        Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => Err(error),
        _ => Ok(()),
    }
}
