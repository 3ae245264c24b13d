//! The peer port: takes connections of other nodes, and answers their requests.

use super::callers::{Caller, CallerConnection, shake_hands};
use super::connection::write_frames;
use super::connector::Connector;
use super::frame::{self, Frame, Kind};
use super::handshake::ChannelKind;
use super::message::{self, Reply, Request};
use super::places::{Place, Places};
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
use tokio::time::{Instant, interval_at, sleep};

/// While a reply takes its time, the peer gets a sign of it at this interval.
const WORKING_INTERVAL: Duration = Duration::from_secs(1);
/// After a failed accept (no file descriptors left, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A future that gives the reply.
pub(crate) type Handled<'a> = Pin<Box<dyn Future<Output = Reply> + Send + 'a>>;

/// Handles requests of other nodes.
pub(crate) trait RpcHandler: Send + Sync + 'static {
    /// A handler of one connection, with what it keeps between requests (a snapshot that is being received).
    fn connection(self: Arc<Self>, from: Caller, channel: ChannelKind) -> Box<dyn ConnectionHandler>;
}

/// Handles the requests of one connection.
pub(crate) trait ConnectionHandler: Send + Sync + 'static {
    /// Handles one request.
    fn handle(&self, request: Request) -> Handled<'_>;
}

/// Takes connections until the node stops.
pub(crate) async fn run(local: Arc<LocalNode>, network: Arc<dyn PeerNetwork>, handler: Arc<dyn RpcHandler>) {
    let places = Arc::new(Places::default());
    let connector = Connector::new(Arc::clone(&local), Arc::clone(&network));
    loop {
        let accepted = tokio::select! {
            biased;
            () = local.lifecycle.stop.cancelled() => return,
            accepted = network.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(e) => {
                local.warn("accept", format!("cannot take a connection on the peer port: {e}"));
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (place, took_another) = places.take(&from);
        if took_another {
            let text = format!(
                "{UNAUTHENTICATED_MAX} connections to the peer port, or {UNAUTHENTICATED_PER_HOST_MAX} of one address, have not \
                 finished their handshake: the oldest is closed for one from {from}. Let only nodes reach this port"
            );
            local.warn("unproven connections", text);
        }
        let (local, handler, connector) = (Arc::clone(&local), Arc::clone(&handler), connector.clone());
        let tasks = local.lifecycle.tasks.clone();
        tasks.spawn(async move {
            let connection = serve(&connector, stream, &from, &place, handler);
            tokio::select! {
                biased;
                () = local.lifecycle.stop.cancelled() => {}
                () = place.lost() => {}
                () = connection => {}
            }
        });
    }
}

/// Serves a connection from its handshake on.
async fn serve(
    connector: &Connector,
    stream: BoxedStream,
    from: &str,
    place: &Place,
    handler: Arc<dyn RpcHandler>,
) {
    let Some(shaken) = shake_hands(connector, stream, from).await else { return };
    let (local, CallerConnection { stream, caller, channel, ended }) = (connector.local(), shaken);
    place.proven(caller.info.node_id, channel, caller.is_member(local));
    let handler = handler.connection(caller, channel);
    tokio::select! {
        biased;
        () = ended.cancelled() => {}
        // The peer connects again when it needs to: an end is no error here.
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

/// The request in a frame. A large one, a registration of thousands of topics, is decoded beside this thread, which
/// heartbeats and votes need.
async fn decode(body: Vec<u8>) -> io::Result<Request> {
    offload(Cost::parse(body.len()), Priority::Low, move || message::decode_request(&body)).await?
}

fn unreadable(e: &io::Error) -> Reply {
    Reply::Unavailable(format!(
        "its build does not know the request, perhaps an older one than that which asks: {e}"
    ))
}

fn reply_frame(number: u64, reply: &Reply) -> io::Result<Frame> {
    Ok(Frame { kind: Kind::Reply, number, body: message::encode_reply(reply)? })
}

/// Handles requests as they come; a slow one does not hold up the others.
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
        let (handler, out) = (Arc::clone(&handler), out.clone());
        local.lifecycle.tasks.spawn(async move {
            let reply = match decode(body).await {
                Ok(request) => handler.handle(request).await,
                Err(e) => unreadable(&e),
            };
            if let Ok(frame) = reply_frame(number, &reply) {
                // The connection may have gone meanwhile.
                let _ = out.send(frame).await;
            }
            drop(permit);
        });
    }
}

/// Handles one request after the other; while one takes long, sends signs of it.
async fn in_order<R: AsyncRead + Unpin>(
    mut reader: R,
    handler: Arc<dyn ConnectionHandler>,
    out: mpsc::Sender<Frame>,
) -> io::Result<()> {
    loop {
        let Frame { number, body, .. } = next_frame(&mut reader).await?;
        // A kind of request of a later version, say: the next one may be known.
        let mut handled = match message::decode_request(&body) {
            Ok(request) => handler.handle(request),
            Err(e) => Box::pin(ready(unreadable(&e))),
        };
        // Not `interval`: its first tick comes with the timer's next millisecond, and each reply would wait for it.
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

    /// Replies at once to everything but [`Request::BootstrapInfo`].
    struct Replies;

    impl ConnectionHandler for Replies {
        fn handle(&self, request: Request) -> Handled<'_> {
            match request {
                Request::BootstrapInfo => Box::pin(pending()),
                _ => Box::pin(ready(Reply::Noted)),
            }
        }
    }

    /// What goes out for these requests, until so many frames came, and how long that took.
    async fn frames(requests: &[Request], count: usize) -> (Vec<(Kind, u64)>, Duration) {
        let mut bytes = Vec::new();
        for (number, request) in (0..).zip(requests) {
            let body = message::encode_request(request).unwrap();
            Frame { kind: Kind::Request, number, body }.write_to(&mut bytes).unwrap();
        }
        let (out, mut frames) = mpsc::channel(OUTBOUND_FRAMES_MAX);
        // Timers fire at whole milliseconds only: one that is due now waits until the next.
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
    async fn a_reply_waits_for_no_timer() {
        let requests = [Request::Diverged { index: 1 }, Request::Diverged { index: 2 }];
        let came = frames(&requests, 2).await;
        assert_eq!(came, (vec![(Kind::Reply, 0), (Kind::Reply, 1)], Duration::ZERO));
    }

    #[tokio::test]
    async fn a_request_of_an_unknown_kind_is_refused_and_the_next_one_is_answered() {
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
        assert!(why.contains("its build does not know the request"), "{why}");
    }

    #[tokio::test(start_paused = true)]
    async fn while_a_reply_takes_long_the_peer_gets_signs_of_it() {
        let (came, took) = frames(&[Request::BootstrapInfo], 2).await;
        let in_time = took.abs_diff(2 * WORKING_INTERVAL) < Duration::from_millis(2);
        assert_eq!((came, in_time), (vec![(Kind::Working, 0); 2], true));
    }
}
