//! Turns each notice into requests to its targets.

use super::{MinBrokerIdNotice, NoticeCounters};
use crate::namesrv::notices::send_each;
use crate::remoting::protocol::notice::min_broker_id_changed;
use crate::remoting::wire::{RemotingCommand, Serialization};
use crate::security::credentials::Current;
use futures_util::{Stream, StreamExt, stream};
use rustls::ClientConfig;
use std::sync::Arc;
use storage::command::Name;
use tokio::sync::mpsc;

/// Sends each notice to its targets, at most `concurrent_max` at a time, until the channel closes. An
/// unreachable broker does not delay the others. Failed sends are not retried, because the broker learns of
/// the change from the response to its next registration.
pub async fn send_all(
    notices: mpsc::Receiver<MinBrokerIdNotice>,
    serialization: Serialization,
    tls: Option<Current<ClientConfig>>,
    concurrent_max: usize,
    counters: Arc<NoticeCounters>,
) {
    send_each("min-broker-id", all_requests(notices), serialization, tls, concurrent_max, counters).await;
}

pub(crate) fn all_requests(
    mut notices: mpsc::Receiver<MinBrokerIdNotice>,
) -> impl Stream<Item = (Name, RemotingCommand)> {
    let numbered = stream::poll_fn(move |cx| notices.poll_recv(cx)).zip(stream::iter(1..=i32::MAX));
    numbered.flat_map(|(notice, opaque)| stream::iter(requests(notice, opaque)))
}

fn requests(notice: MinBrokerIdNotice, opaque: i32) -> Vec<(Name, RemotingCommand)> {
    let MinBrokerIdNotice { broker, min_id, min_address, ha_address, offline_address, targets, .. } = notice;
    tracing::debug!(%broker, min_id, targets = targets.len(), "min-broker-id notice");
    let command = min_broker_id_changed(
        opaque,
        min_id,
        &min_address,
        ha_address.as_deref(),
        offline_address.as_deref(),
    );
    targets.into_iter().map(|target| (target, command.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namesrv::notices::STEP_TIMEOUT;
    use std::time::Duration;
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
    #[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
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
