//! Sends notices to brokers, opening a separate connection for each.

use super::{MinBrokerIdNotice, NoticeCounters};
use crate::remoting::protocol::notice::min_broker_id_changed;
use crate::remoting::wire::{Serialization, encode};
use crate::security::credentials::{Current, tls};
use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use raft::WarnLimit;
use rustls::ClientConfig;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc};

/// Timeout for connecting, and again for sending.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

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

/// Sends each notice to its targets, at most `concurrent_max` at a time, until the channel closes. An
/// unreachable broker does not delay the others. Failed sends are not retried, because the broker learns of
/// the change from the response to its next registration.
pub async fn send_all(
    mut notices: mpsc::Receiver<MinBrokerIdNotice>,
    serialization: Serialization,
    tls: Option<Current<ClientConfig>>,
    concurrent_max: usize,
    counters: Arc<NoticeCounters>,
) {
    let permits = Arc::new(Semaphore::new(concurrent_max));
    let sender =
        Arc::new(Sender { tls, counters, pending: PendingSends::default(), warnings: WarnLimit::default() });
    let mut opaque = 0;
    while let Some(notice) = notices.recv().await {
        opaque += 1;
        let frame = frame(&notice, opaque, serialization);
        let broker = &notice.broker;
        let targets = notice.targets.len();
        tracing::debug!(%broker, min_id = notice.min_id, targets, "min-broker-id notice");
        for target in &notice.targets {
            if let SendDecision::Queued { replaced } = sender.pending.begin(target, &frame) {
                sender.counters.failed.add(u64::from(replaced));
                continue;
            }
            let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
            let sender = Arc::clone(&sender);
            let target = Name::clone(target);
            let frame = frame.clone();
            tokio::spawn(async move {
                let _permit = permit;
                sender.send(&target, frame).await;
            });
        }
    }
}

/// State shared by all send tasks.
struct Sender {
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
                        tracing::warn!(%target, %error, held_back, "failed to send a min-broker-id notice");
                    }
                }
            }
            next = self.pending.next(target);
        }
    }
}

fn frame(notice: &MinBrokerIdNotice, opaque: i32, serialization: Serialization) -> Bytes {
    let command = min_broker_id_changed(
        opaque,
        notice.min_id,
        &notice.min_address,
        notice.ha_address.as_deref(),
        notice.offline_address.as_deref(),
    );
    let mut out = BytesMut::new();
    encode(&command.head(), &command.body, serialization, &mut out);
    out.freeze()
}

async fn send(target: &str, frame: &[u8], tls: Option<Arc<ClientConfig>>) -> io::Result<()> {
    let is_encrypted = tls.is_some();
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

#[cfg(test)]
mod tests {
    use super::*;
    use storage::Position;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpSocket, TcpStream};
    use tokio::time::{Instant, timeout};

    fn notice(targets: Vec<String>) -> MinBrokerIdNotice {
        MinBrokerIdNotice {
            at: Position { index: 1, number: 0 },
            broker: "b".into(),
            min_id: 1,
            min_address: "b:1".into(),
            ha_address: None,
            offline_address: None,
            targets: targets.into_iter().map(Name::from).collect(),
        }
    }

    /// Opens a port on all loopback addresses where connections are neither accepted nor refused.
    async fn black_hole() -> (u16, TcpListener, Vec<TcpStream>) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("0.0.0.0:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut waiting = Vec::new();
        let connect = || timeout(Duration::from_millis(500), TcpStream::connect(("127.0.0.1", port)));
        while let Ok(connected) = connect().await {
            waiting.push(connected.unwrap());
        }
        (port, listener, waiting)
    }

    #[tokio::test(start_paused = true)]
    async fn unreachable_brokers_use_one_permit_each_and_delay_no_others() {
        // The paused clock jumps to the next timer while a socket is awaited, so always keep a short timer
        // pending.
        tokio::spawn(async {
            loop {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        let (port, _listener, _waiting) = black_hole().await;
        let started = Instant::now();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (queue, notices) = mpsc::channel(16);
        let counters = Arc::new(NoticeCounters::default());
        let sending =
            tokio::spawn(send_all(notices, Serialization::Json, None, 1_024, Arc::clone(&counters)));
        let holes: Vec<_> =
            (0..300).map(|n| format!("127.0.{}.{}:{port}", 1 + n / 200, 1 + n % 200)).collect();
        for _ in 0..4 {
            queue.send(notice(holes.clone())).await.unwrap();
        }
        queue.send(notice(vec![listener.local_addr().unwrap().to_string()])).await.unwrap();
        let (mut stream, _) = timeout(STEP_TIMEOUT * 2, listener.accept())
            .await
            .expect("timed out waiting for the notice")
            .unwrap();
        assert!(stream.read_u32().await.unwrap() > 0);
        assert!(
            started.elapsed() < STEP_TIMEOUT,
            "the notice waited for another send to time out: {:?}",
            started.elapsed()
        );
        assert_eq!(counters.failed.get(), 600, "two queued notices per broker should have been replaced");
        sending.abort();
    }
}
