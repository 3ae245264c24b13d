//! `GET /api/v1/watch`: streams changes as server-sent events. They come from the replicated history, so a
//! client can resume on any node, even after a restart.

mod changes;
mod cursor;
mod feed;

pub use changes::{Changes, Event};
pub(crate) use feed::Feed;
use raft::util::spawn;

use super::error::ApiError;
use super::serve::Serve;
use super::slots::HandlerGuard;
use crate::api::{PROGRESS_INTERVAL, WatchEvent, WatchQuery, routes};
use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use cursor::Cursor;
use raft::Node;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

/// The advice when no node can resume a watch.
const START_OVER: &str = "read the state again and watch from its revision";
/// Timeout for the read barrier.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum delay between polls of the tables, so that the cost of a watch does not depend on the write rate.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A watch is closed if the client reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
struct Watches {
    node: Node,
    permits: Arc<Semaphore>,
}

/// Watches hold their slots, so they may use only half of them. Probes and scrapes need the rest.
pub(super) fn router(node: Node, slots: usize) -> Router {
    let permits = Arc::new(Semaphore::new(slots / 2));
    Router::new().serve(&routes::WATCH, open).with_state(Watches { node, permits })
}

async fn open(
    State(Watches { node, permits }): State<Watches>,
    Extension(slot): Extension<Arc<HandlerGuard>>,
    Query(mut query): Query<WatchQuery>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    // A browser resumes with its original URL plus this header.
    if let Some(id) = headers.get("last-event-id") {
        let revision = id.to_str().ok().and_then(|id| id.parse().ok());
        query.from = Some(revision.ok_or(ApiError::refused(
            StatusCode::BAD_REQUEST,
            "Last-Event-ID is not a valid revision".to_owned(),
        ))?);
    }
    let permit = permits.try_acquire_owned().map_err(|_| {
        let why = "this node has too many watches; ask another node";
        ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())
    })?;
    let (cursor, start) = begin(&node, query).await?;
    let (client, mut texts) = mpsc::channel(1);
    spawn(async move {
        tokio::select! {
            biased;
            () = client.closed() => {}
            _ = follow(&node, cursor, start, &client) => {}
        }
        drop((permit, slot));
    });
    let body = futures_util::stream::poll_fn(move |cx| {
        texts.poll_recv(cx).map(|text| text.map(Ok::<_, Infallible>))
    });
    let head = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    // Without `x-accel-buffering`, nginx buffers the events.
    Ok((head, [("x-accel-buffering", "no")], Body::from_stream(body)).into_response())
}

/// Returns the watch's starting cursor and first event.
async fn begin(node: &Node, query: WatchQuery) -> Result<(Cursor, WatchEvent), ApiError> {
    confirm(node).await?;
    let (table, status) = (node.table(), node.status());
    let now = table.applied_index();
    let cluster_id = format!("{:032x}", status.cluster_id.unwrap_or_default());
    let revision = query.from.unwrap_or(now);
    let mut cursor = Cursor::new(revision, query.topic);
    cursor.is_typed = query.typed;
    if cursor.feed.is_from_another_history(&table) || query.cluster_id.is_some_and(|id| id != cluster_id) {
        let why = format!(
            "the cluster was restored or replaced, or has not reached revision {revision} (it is at {now}); {START_OVER}"
        );
        return Err(ApiError::refused(StatusCode::CONFLICT, why));
    }
    cursor.check(&table).map_err(|why| ApiError::refused(StatusCode::GONE, why))?;
    Ok((cursor, WatchEvent::Start { revision, node: status.node_id, cluster_id }))
}

/// Fails with a message for the client if this node has lost touch with the cluster.
pub(crate) async fn check_current(node: &Node) -> Result<(), String> {
    if node.is_current() { Ok(()) } else { catch_up(node).await }
}

/// Waits until this node has every acknowledged change, or fails with a message for the client.
pub(crate) async fn catch_up(node: &Node) -> Result<(), String> {
    confirm(node).await.map_err(|error| error.message)
}

/// Confirms that this node is up to date. A partitioned node must not let its client believe that nothing has
/// changed.
async fn confirm(node: &Node) -> Result<(), ApiError> {
    let confirmed = node.read_barrier(Instant::now() + BARRIER_TIMEOUT).await;
    confirmed.map(drop).map_err(|error| {
        ApiError::of_read(&error)
            .with_message(format!("this node may miss changes ({error}); ask another node"))
    })
}

/// Sends events until a final one. Returns `None` if the client disconnects or stalls.
async fn follow(
    node: &Node,
    mut cursor: Cursor,
    start: WatchEvent,
    client: &mpsc::Sender<String>,
) -> Option<()> {
    send(client, start.encode()).await?;
    let mut applied = node.applied();
    let mut progress_at = Instant::now() + PROGRESS_INTERVAL;
    loop {
        let table = node.table();
        let step = move || {
            let text =
                cursor.step(&table).map(|events| events.iter().map(WatchEvent::encode).collect::<String>());
            (text, cursor.feed.is_at_end_of(&table), cursor)
        };
        let (text, caught_up, moved) = raft::util::report(step).await.ok()?;
        cursor = moved;
        match text {
            Ok(text) if text.is_empty() => {}
            Ok(text) => send(client, text).await?,
            Err(message) => return send(client, WatchEvent::Compacted { message }.encode()).await,
        }
        let revision = cursor.feed.revision;
        if Instant::now() >= progress_at {
            if let Err(message) = check_current(node).await {
                return send(client, WatchEvent::Unavailable { message }.encode()).await;
            }
            send(client, WatchEvent::Progress { revision }.encode()).await?;
            progress_at = Instant::now() + PROGRESS_INTERVAL;
        }
        if caught_up {
            sleep(POLL_INTERVAL).await;
            let _ = timeout_at(progress_at, applied.wait_for(|id| id.is_some_and(|id| id.index > revision)))
                .await;
        }
    }
}

async fn send(client: &mpsc::Sender<String>, text: String) -> Option<()> {
    client.send_timeout(text, STALL_TIMEOUT).await.ok()
}
