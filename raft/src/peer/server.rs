//! The peer port: accepts connections from other nodes and serves their requests.

use super::callers::{Caller, CallerConnection, shake_hands};
use super::connection::write_frames;
use super::connector::Connector;
use super::frame::{self, Frame, Kind};
use super::handshake::ChannelKind;
use super::introduction::Introduction;
use super::message::{self, Reply, Request};
use super::slots::{ConnectionSlots, Slot};
use super::stream::{BoxedStream, PeerNetwork};
use crate::api::CONCURRENT_CHANNEL;
use crate::limits::{
    CONCURRENT_REQUESTS_MAX, OUTBOUND_FRAMES_MAX, UNAUTHENTICATED_MAX, UNAUTHENTICATED_PER_HOST_MAX,
};
use crate::local::LocalNode;
use crate::util::{Cost, Priority, offload};
use std::future::{Future, ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use storage::limits::PEER_FRAME_BYTES_MAX;
use tokio::io::{AsyncRead, BufReader};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, interval_at, sleep};

/// The interval between keepalive frames while a request is being handled.
const WORKING_INTERVAL: Duration = Duration::from_secs(1);
/// The backoff after a failed accept, for example when file descriptors run out.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Longer than a distant node's handshake, and shorter than the timeout for a silent connection.
const CROWD_CHECK_DELAY: Duration = Duration::from_secs(1);

/// A future that resolves to the reply.
pub(crate) type Handled<'a> = Pin<Box<dyn Future<Output = Reply> + Send + 'a>>;

/// Handles requests from other nodes.
pub(crate) trait RpcHandler: Send + Sync + 'static {
    /// Creates the handler for one connection. It holds per-connection state, such as a partially received
    /// snapshot.
    fn connection(self: Arc<Self>, from: Caller, channel: ChannelKind) -> Box<dyn ConnectionHandler>;

    /// Returns what a node without an id is told.
    fn introduction(&self) -> Introduction;
}

/// Handles the requests on one connection.
pub(crate) trait ConnectionHandler: Send + Sync + 'static {
    fn handle(&self, request: Request) -> Handled<'_>;
}

/// Accepts connections until the node stops.
pub(crate) async fn run(local: Arc<LocalNode>, network: Arc<dyn PeerNetwork>, handler: Arc<dyn RpcHandler>) {
    let slots = Arc::new(ConnectionSlots::default());
    let connector = Connector::new(Arc::clone(&local), Arc::clone(&network));
    let mut crowd_check = None;
    loop {
        let accepted = tokio::select! {
            biased;
            () = local.lifecycle.stop.cancelled() => return,
            accepted = network.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(e) => {
                local.warn("accept", format!("failed to accept a connection on the peer port: {e}"));
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (slot, evicted_another) = slots.acquire(&from);
        if evicted_another && crowd_check.as_ref().is_none_or(JoinHandle::is_finished) {
            let check = warn_if_crowded(Arc::clone(&local), Arc::clone(&slots), from.clone());
            crowd_check = Some(local.lifecycle.tasks.spawn(check));
        }
        let local = Arc::clone(&local);
        let handler = Arc::clone(&handler);
        let connector = connector.clone();
        let tasks = local.lifecycle.tasks.clone();
        tasks.spawn(async move {
            let connection = serve(&connector, stream, &from, &slot, handler);
            tokio::select! {
                biased;
                () = local.lifecycle.stop.cancelled() => {}
                () = slot.evicted() => {}
                () = connection => {}
            }
        });
    }
}

/// Follows an eviction. After a pause of this process, the port is full of connections that its peers have given up,
/// but those end at once.
async fn warn_if_crowded(local: Arc<LocalNode>, slots: Arc<ConnectionSlots>, from: String) {
    let waited = local.lifecycle.stop.run_until_cancelled(sleep(CROWD_CHECK_DELAY)).await;
    if waited.is_some() && slots.is_crowded() {
        let text = format!(
            "{UNAUTHENTICATED_MAX} connections to the peer port, or {UNAUTHENTICATED_PER_HOST_MAX} from one \
             address, have not finished their handshake: closed the oldest to accept one from {from}. \
             Restrict this port to cluster nodes"
        );
        local.warn("unproven connections", text);
    }
}

/// Runs the handshake, then serves requests until the connection closes.
async fn serve(
    connector: &Connector,
    stream: BoxedStream,
    from: &str,
    slot: &Slot,
    handler: Arc<dyn RpcHandler>,
) {
    let Some(conn) = shake_hands(connector, stream, from, || handler.introduction()).await else { return };
    let CallerConnection { stream, caller, channel, ended } = conn;
    let local = connector.local();
    slot.authenticated(caller.info.node_id, channel, caller.is_member(local));
    let handler = handler.connection(caller, channel);
    tokio::select! {
        biased;
        () = ended.cancelled() => {}
        // A closed connection is not an error: the peer reconnects when it needs to.
        _ = answer_requests(local, stream, channel, handler) => {}
    }
}

async fn answer_requests(
    local: &LocalNode,
    stream: BoxedStream,
    channel: ChannelKind,
    handler: Box<dyn ConnectionHandler>,
) -> io::Result<()> {
    let (reader, writer) = tokio::io::split(stream);
    let (out, frames) = mpsc::channel(OUTBOUND_FRAMES_MAX);
    let reader = BufReader::new(reader);
    let written = write_frames(writer, frames, || ());
    let handler: Arc<dyn ConnectionHandler> = Arc::from(handler);
    let read = async {
        match channel {
            ChannelKind::Control | ChannelKind::Call | ChannelKind::Message(CONCURRENT_CHANNEL) => {
                concurrently(local, reader, handler, out).await
            }
            ChannelKind::Append | ChannelKind::Snapshot | ChannelKind::Message(_) => {
                in_order(reader, handler, out).await
            }
        }
    };
    tokio::select! {
        biased;
        result = written => result,
        result = read => result,
    }
}

async fn next_frame<R: AsyncRead + Unpin>(reader: &mut R) -> io::Result<Frame> {
    let bytes = frame::read(reader, PEER_FRAME_BYTES_MAX, || ()).await?;
    let frame = Frame::parse(&bytes)?;
    if frame.kind != Kind::Request {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "not a request"));
    }
    Ok(frame)
}

/// Decodes a request. A large one, such as a registration with thousands of topics, is decoded off-thread so
/// that it does not delay heartbeats and votes.
async fn decode(body: Vec<u8>) -> io::Result<Request> {
    offload(Cost::parse(body.len()), Priority::Low, move || message::decode_request(&body)).await?
}

fn unreadable(e: &io::Error) -> Reply {
    Reply::Unavailable(format!(
        "the node does not support this request and may be running an older build: {e}"
    ))
}

fn reply_frame(number: u64, reply: &Reply) -> io::Result<Frame> {
    Ok(Frame { kind: Kind::Reply, number, body: message::encode_reply(reply)? })
}

/// Handles requests concurrently, so that a slow one does not block the others.
async fn concurrently<R: AsyncRead + Unpin>(
    local: &LocalNode,
    mut reader: R,
    handler: Arc<dyn ConnectionHandler>,
    out: mpsc::Sender<Frame>,
) -> io::Result<()> {
    let running = Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX));
    loop {
        let Frame { number, body, .. } = next_frame(&mut reader).await?;
        let permit = Arc::clone(&running).acquire_owned().await.map_err(io::Error::other)?;
        let handler = Arc::clone(&handler);
        let out = out.clone();
        local.lifecycle.tasks.spawn(async move {
            let reply = match decode(body).await {
                Ok(request) => handler.handle(request).await,
                Err(e) => unreadable(&e),
            };
            if let Ok(frame) = reply_frame(number, &reply) {
                // The connection may have closed in the meantime.
                let _ = out.send(frame).await;
            }
            drop(permit);
        });
    }
}

/// Handles requests one at a time, and sends keepalives during slow ones.
async fn in_order<R: AsyncRead + Unpin>(
    mut reader: R,
    handler: Arc<dyn ConnectionHandler>,
    out: mpsc::Sender<Frame>,
) -> io::Result<()> {
    loop {
        let Frame { number, body, .. } = next_frame(&mut reader).await?;
        // Keep the connection open: the request may be from a newer build, and the next one may be supported.
        let mut handled = match message::decode_request(&body) {
            Ok(request) => handler.handle(request),
            Err(e) => Box::pin(ready(unreadable(&e))),
        };
        // Not `interval`: its first tick fires at the timer's next millisecond, which would delay every
        // reply.
        let mut working = interval_at(Instant::now() + WORKING_INTERVAL, WORKING_INTERVAL);
        let reply = loop {
            tokio::select! {
                biased;
                reply = &mut handled => break reply,
                _ = working.tick() => {
                    let frame = Frame { kind: Kind::Working, number, body: Vec::new() };
                    out.send(frame).await.map_err(io::Error::other)?;
                }
            }
        };
        out.send(reply_frame(number, &reply)?).await.map_err(io::Error::other)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;

    /// Replies immediately, except that [`Request::BootstrapInfo`] hangs.
    struct Replies;

    impl ConnectionHandler for Replies {
        fn handle(&self, request: Request) -> Handled<'_> {
            match request {
                Request::BootstrapInfo => Box::pin(pending()),
                _ => Box::pin(ready(Reply::Noted)),
            }
        }
    }

    /// Sends `requests`, and returns the first `count` response frames and the elapsed time.
    async fn frames(requests: &[Request], count: usize) -> (Vec<(Kind, u64)>, Duration) {
        let mut bytes = Vec::new();
        for (number, request) in (0..).zip(requests) {
            let body = message::encode_request(request).unwrap();
            Frame { kind: Kind::Request, number, body }.write_to(&mut bytes).unwrap();
        }
        let (out, mut frames) = mpsc::channel(OUTBOUND_FRAMES_MAX);
        // Timers have millisecond resolution, so one that is due now fires at the next millisecond.
        tokio::time::advance(Duration::from_micros(300)).await;
        let (begun, mut came) = (Instant::now(), Vec::new());
        let serving = tokio::spawn(async move { in_order(&*bytes, Arc::new(Replies), out).await });
        while came.len() < count {
            let frame = frames.recv().await.unwrap();
            came.push((frame.kind, frame.number));
        }
        serving.abort();
        (came, begun.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn reply_does_not_wait_for_a_timer() {
        let requests = [Request::Diverged { index: 1 }, Request::Diverged { index: 2 }];
        let came = frames(&requests, 2).await;
        assert_eq!(came, (vec![(Kind::Reply, 0), (Kind::Reply, 1)], Duration::ZERO));
    }

    #[tokio::test]
    async fn unknown_request_is_rejected_without_closing_the_connection() {
        let mut bytes = Vec::new();
        let known = message::encode_request(&Request::Diverged { index: 1 }).unwrap();
        for (number, body) in [vec![storage::format::FORMAT, 200], known].into_iter().enumerate() {
            Frame { kind: Kind::Request, number: number as u64, body }.write_to(&mut bytes).unwrap();
        }
        let (out, mut frames) = mpsc::channel(OUTBOUND_FRAMES_MAX);
        let _ = in_order(&*bytes, Arc::new(Replies), out).await;
        let mut replies = Vec::new();
        while let Some(frame) = frames.recv().await {
            replies.push((frame.number, message::decode_reply(&frame.body).unwrap()));
        }
        let [(0, Reply::Unavailable(why)), (1, Reply::Noted)] = &replies[..] else { panic!("{replies:?}") };
        assert!(why.contains("does not support this request"), "{why}");
    }

    #[tokio::test(start_paused = true)]
    async fn slow_request_sends_keepalives() {
        let (came, took) = frames(&[Request::BootstrapInfo], 2).await;
        let in_time = took.abs_diff(2 * WORKING_INTERVAL) < Duration::from_millis(2);
        assert_eq!((came, in_time), (vec![(Kind::Working, 0); 2], true));
    }
}
