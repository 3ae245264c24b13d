//! `watch`: prints changes as they happen, and resumes at the next address when a node fails.

use super::cause::Cause;
use super::target::{Target, combine_failures};
use super::{Failure, http, output, output::Format, route, why};
use crate::admin::watch::{PROGRESS_INTERVAL, WatchEvent};
use hyper::StatusCode;
use serde_json::Value;
use std::io;
use std::time::Duration;

/// Delay before reconnecting.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Maximum length of an event line. The largest event is a route, which fits in a RocketMQ frame.
const LINE_BYTES_MAX: usize = 2 * storage::limits::CLIENT_FRAME_BYTES_MAX;

/// Flags of `watch`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Watch only this topic, its brokers and its route
    topic: Option<String>,
    /// Show the changes after this revision [default: from now on]
    #[arg(long, value_name = "REVISION")]
    from: Option<u64>,
    #[command(flatten)]
    target: Target,
}

/// Watches until Ctrl-C or SIGTERM.
///
/// # Errors
/// Fails if no node responds initially, or the watch cannot resume without a gap.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    tokio::select! {
        biased;
        () = super::stop_signal() => Ok(()),
        failure = follow(args) => Err(failure),
    }
}

async fn follow(args: &Args) -> Failure {
    let mut watch =
        Watch { args, from: args.from, cluster_id: None, route: None, connected: false, closed: false };
    let addresses = args.target.addresses();
    let mut failures = Vec::new();
    for address in addresses.iter().cycle() {
        let mut failure = watch.read(address).await;
        // The revision is from another cluster, or has been compacted.
        if matches!(failure.http_status, Some(StatusCode::CONFLICT | StatusCode::GONE)) {
            failure.cause = Some(Cause::WatchGap);
        }
        if watch.closed || failure.cause == Some(Cause::WatchGap) {
            return failure;
        }
        if watch.cluster_id.is_none() {
            failures.push(failure);
            if failures.len() == addresses.len() {
                break;
            }
            continue;
        }
        if std::mem::take(&mut watch.connected) {
            output::warning(&format!("the watch resumes as soon as a node responds: {}", failure.message));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    combine_failures(failures)
}

/// The state of a watch, which persists across connections.
struct Watch<'a> {
    args: &'a Args,
    from: Option<u64>,
    /// Set once a node has responded.
    cluster_id: Option<String>,
    /// The last route printed, to suppress the copy that each new connection sends.
    route: Option<Value>,
    /// Whether the last connection received its first event.
    connected: bool,
    /// Whether writing to stdout has failed.
    closed: bool,
}

impl Watch<'_> {
    /// Prints the events from one connection, and returns why it closed.
    async fn read(&mut self, address: &str) -> Failure {
        let path = self.path();
        let timeout = self.args.target.timeout() + PROGRESS_INTERVAL;
        let failed = |why: &str| Failure::refused(format!("{address}: {why}"));
        let mut line = Vec::new();
        let on_chunk = |bytes: &[u8]| {
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                line.extend_from_slice(part);
                if line.len() > LINE_BYTES_MAX {
                    return Err(failed(&format!("an event has more than {LINE_BYTES_MAX} bytes")));
                }
                if line.ends_with(b"\n")
                    && let Some(data) = std::mem::take(&mut line).strip_prefix(b"data: ")
                {
                    match serde_json::from_slice(data)
                        .map_err(|e| failed(&format!("unexpected event: {e}")))?
                    {
                        WatchEvent::Compacted { message } => {
                            return Err(failed(&message).with(Some(Cause::WatchGap)));
                        }
                        WatchEvent::Unavailable { message } => return Err(failed(&message)),
                        event => self.handle(&event).inspect_err(|_| self.closed = true)?,
                    }
                }
            }
            Ok(())
        };
        let ended = http::download(address, &path, timeout, on_chunk).await;
        ended.err().unwrap_or_else(|| failed("the node closed the watch"))
    }

    fn path(&self) -> String {
        let from = self.from.map(|revision| revision.to_string());
        let all = [("from", &from), ("clusterId", &self.cluster_id), ("topic", &self.args.topic)];
        let given = all.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        format!(
            "/api/v1/watch?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
        )
    }

    fn handle(&mut self, event: &WatchEvent) -> io::Result<()> {
        self.from = event.resume_from().or(self.from);
        match event {
            WatchEvent::Start { cluster_id, .. } => {
                self.cluster_id = Some(cluster_id.clone());
                self.connected = true;
            }
            WatchEvent::Route { route, .. } if self.route.as_ref() != Some(route) => {
                self.route = Some(route.clone())
            }
            WatchEvent::Changes { .. } => {}
            _ => return Ok(()),
        }
        match self.args.target.format() {
            Format::Json => output::json_line(event),
            Format::Text => print(event),
        }
    }
}

fn print(event: &WatchEvent) -> io::Result<()> {
    match event {
        WatchEvent::Start { revision, node, .. } => {
            output::warning(&format!("watching at node {node}, after revision {revision}"));
        }
        WatchEvent::Changes { revision, changes, incomplete } => {
            for change in changes {
                output::line(&format!("{revision}  {}  {}", why::time(change.unix_ms), change.what))?;
            }
            if *incomplete {
                output::line(&format!("{revision}  this revision may have changed more than is listed"))?;
            }
        }
        WatchEvent::Route { revision, topic, route: Value::Null } => {
            output::line(&format!("{revision}  {topic} has no route"))?;
        }
        WatchEvent::Route { revision, topic, route } => {
            for [broker, _, read, write, permission, addresses] in route::rows(route) {
                output::line(&format!(
                    "{revision}  route of {topic}: {broker} ({addresses}), {read} read and {write} write queues, {permission}"
                ))?;
            }
        }
        _ => {}
    }
    Ok(())
}
