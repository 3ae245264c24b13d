//! `GET /api/v1/backup`: streams the tables at one revision, without pausing the node.

use super::error::ApiError;
use super::replies::STALL_TIMEOUT;
use crate::api::BackupQuery;
use crate::limits::BACKUPS_MAX;
use crate::node::RunningNode;
use axum::body::Body;
use axum::extract::{ConnectInfo, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use raft::util::spawn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::backup::{self, BackupHead};
use storage::runtime::{Runtime, SystemRuntime};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

/// Timeout for the read barrier.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);
/// Capacity of each of the two channels, in frames of at most 64 KiB.
const FRAMES_MAX: usize = 4;
/// Niceness of the thread that hashes and compresses, so that lookups have priority.
const NICENESS: i32 = 10;

pub(super) async fn get(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Query(query): Query<BackupQuery>,
) -> Response {
    match begin(&running, query.stale, peer).await {
        Ok(body) => ([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response(),
        Err(error) => error.into_response(),
    }
}

async fn begin(running: &RunningNode, stale: bool, peer: SocketAddr) -> Result<Body, ApiError> {
    let frames = encode(take(running, stale).await?, peer);
    Ok(body(frames.map_err(|error| unavailable(format!("cannot start a backup: {error}")))?))
}

fn unavailable(message: String) -> ApiError {
    ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, message)
}

/// The tables at one revision. It counts toward the node's limit on backups until it is written or dropped.
pub(crate) struct Backup {
    head: BackupHead,
    table: Arc<RouteInfo>,
    _permit: OwnedSemaphorePermit,
}

impl Backup {
    pub(crate) fn revision(&self) -> u64 {
        self.head.revision.index
    }

    pub(crate) fn write(self, out: impl FnMut(Vec<u8>) -> io::Result<()>) -> io::Result<()> {
        backup::write(&self.head, &self.table, out)
    }
}

/// Unless it may be `stale`, the backup has every acknowledged change.
pub(crate) async fn take(running: &RunningNode, stale: bool) -> Result<Backup, ApiError> {
    let node = &running.node;
    let no_tables =
        || unavailable("this node has not received the tables of a cluster yet; ask another node".to_owned());
    let status = node.status();
    let cluster_id = status.cluster_id.ok_or_else(no_tables)?;
    let permit = Arc::clone(&running.backups).try_acquire_owned().map_err(|_| {
        unavailable(format!("this node is already sending {BACKUPS_MAX} backups; try again later"))
    })?;
    if !stale {
        node.read_barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(|error| {
            ApiError::of_read(&error).with_message(format!(
                "this node may lack acknowledged changes (`backup --stale` accepts that): {error}"
            ))
        })?;
    }
    let table = node.table();
    let head = BackupHead {
        cluster_id,
        node_id: status.node_id,
        revision: table.revision().ok_or_else(no_tables)?,
        unix_ms: SystemRuntime.unix_ms(),
        stale,
        release: env!("CARGO_PKG_VERSION").to_owned(),
    };
    Ok(Backup { head, table, _permit: permit })
}

/// Encodes a backup on a thread that exits when the receiver is dropped. `None` marks the end of a complete
/// backup.
fn encode(backup: Backup, peer: SocketAddr) -> io::Result<mpsc::Receiver<Option<Vec<u8>>>> {
    let (sender, frames) = mpsc::channel(FRAMES_MAX);
    let span = tracing::Span::current();
    std::thread::Builder::new().name("backup".into()).spawn(move || {
        let _entered = span.enter();
        raft::set_niceness(NICENESS.max(raft::niceness()));
        let send =
            |frame| sender.blocking_send(frame).map_err(|_| io::Error::other("the client stopped reading"));
        let revision = backup.revision();
        let written = backup.write(|frame| send(Some(frame)));
        match written.and_then(|()| send(None)) {
            Ok(()) => tracing::info!(%peer, revision, "backup sent"),
            Err(error) => tracing::warn!(%peer, revision, "backup aborted: {error}"),
        }
    })?;
    Ok(frames)
}

/// Returns a body that fails if the backup is incomplete, so that any HTTP client notices. The server does
/// not poll the body while the client is not reading, so a forwarding task enforces the timeout.
fn body(mut frames: mpsc::Receiver<Option<Vec<u8>>>) -> Body {
    let (sender, mut passed) = mpsc::channel(FRAMES_MAX);
    spawn(async move {
        while let Some(frame) = frames.recv().await
            && sender.send_timeout(frame, STALL_TIMEOUT).await.is_ok()
        {}
    });
    Body::from_stream(futures_util::stream::poll_fn(move |context| {
        passed.poll_recv(context).map(|frame| frame.ok_or("the backup was aborted").transpose())
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    #[tokio::test(start_paused = true)]
    async fn stalled_client_releases_the_tables_and_gets_an_error() {
        let (sender, frames) = mpsc::channel(1);
        let unread = body(frames);
        let begun = Instant::now();
        while sender.send(Some(vec![0])).await.is_ok() {}
        assert_eq!(begun.elapsed(), STALL_TIMEOUT);
        assert!(unread.collect().await.is_err());
    }
}
