//! `watch`: prints changes as they happen, and resumes at another address or member when a node fails.

use super::cause::Cause;
use super::discovery::{Discovery, Members};
use super::target::{HTTP_SCHEME, Target, combine_failures};
use super::{Failure, http, output, output::Format, route, why};
use crate::api::{PROGRESS_INTERVAL, WatchEvent};
use crate::client::subscription::{Interruption, Subscription};
use hyper::StatusCode;
use serde_json::Value;
use std::convert::Infallible;
use std::io;
use std::time::Duration;

/// Delay before reconnecting.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How often the list of members is refreshed.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(30);

/// Flags of `watch`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Watch only this topic, its brokers and its route
    topic: Option<String>,
    /// Show the changes after this revision [default: from now on]
    #[arg(long, value_name = "REVISION")]
    from: Option<u64>,
    #[command(flatten)]
    discovery: Discovery,
    #[command(flatten)]
    target: Target,
}

/// Watches until Ctrl-C or SIGTERM.
///
/// # Errors
/// Fails if no node responds initially, or the watch cannot resume without a gap.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    output::end_with_reader();
    tokio::select! {
        biased;
        () = super::stop_signal() => Ok(()),
        failure = follow(args) => Err(failure),
    }
}

async fn follow(args: &Args) -> Failure {
    let subscription = Subscription::new(args.from, args.topic.clone());
    let mut watch = Watch { args, subscription, route: None, connected: false, closed: false };
    let mut members = Members::default();
    loop {
        let mut failures = Vec::new();
        for address in args.target.addresses() {
            let failure = watch.connect(address, &mut members).await;
            if watch.subscription.has_started() && failure.cause == Some(Cause::TokenRequired) {
                return failure;
            }
            // A conflict means that the revision is from another cluster.
            if let Err(failure) = watch
                .handle_disconnect(failure, &[StatusCode::CONFLICT, StatusCode::GONE], &mut failures)
                .await
            {
                return failure;
            }
        }
        for address in members.reachable(&args.target).await {
            let failure = watch.connect(&address, &mut members).await;
            // After a conflict with a discovered member, the given node may still be able to resume.
            if let Err(failure) = watch.handle_disconnect(failure, &[StatusCode::GONE], &mut failures).await {
                return failure;
            }
        }
        if !watch.subscription.has_started() {
            // The given addresses come first, and the members would only repeat their failures.
            failures.truncate(args.target.addresses().len());
            return combine_failures(failures);
        }
    }
}

/// Updates `members` periodically, so that a long watch knows the nodes that joined after it began.
async fn keep_discovering(http: &str, target: &Target, members: &mut Members) -> Infallible {
    loop {
        tokio::time::sleep(DISCOVERY_INTERVAL).await;
        discover(http, target, members).await;
    }
}

async fn discover(http: &str, target: &Target, members: &mut Members) {
    if let Some(current) = Members::ask(http, target).await {
        *members = current;
    }
}

/// The state of a watch, which persists across connections.
struct Watch<'a> {
    args: &'a Args,
    subscription: Subscription,
    /// The last route printed, to suppress the copy that each new connection sends.
    route: Option<Value>,
    /// Whether the last connection received its first event.
    connected: bool,
    /// Whether writing to stdout has failed.
    closed: bool,
}

impl Watch<'_> {
    /// Watches at one address, and learns the members from it. Returns why the connection closed.
    async fn connect(&mut self, address: &str, members: &mut Members) -> Failure {
        let target = &self.args.target;
        if !self.args.discovery.is_enabled(target) {
            return self.read(address).await;
        }
        let http = match http::locate(address, self.timeout()).await {
            Ok(node) => node.http,
            Err(failure) => return failure,
        };
        discover(&http, target, members).await;
        let located = format!("{HTTP_SCHEME}{http}");
        tokio::select! {
            failure = self.read(&located) => failure,
            never = keep_discovering(&http, target, members) => match never {},
        }
    }

    /// Handles a closed connection, and fails if the watch must end. `gaps` are the responses that mean that it
    /// cannot resume. Until the watch has started, failures are added to `failures`.
    async fn handle_disconnect(
        &mut self,
        mut failure: Failure,
        gaps: &[StatusCode],
        failures: &mut Vec<Failure>,
    ) -> Result<(), Failure> {
        if failure.http_status.is_some_and(|status| gaps.contains(&status)) {
            failure.cause = Some(Cause::WatchGap);
        }
        if self.closed || failure.cause == Some(Cause::WatchGap) {
            return Err(failure);
        }
        if !self.subscription.has_started() {
            failures.push(failure);
            return Ok(());
        }
        if std::mem::take(&mut self.connected) {
            output::warning(&format!("the watch resumes as soon as a node responds: {}", failure.message));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
        Ok(())
    }

    fn timeout(&self) -> Duration {
        self.args.target.timeout() + PROGRESS_INTERVAL
    }

    /// Prints the events from one connection, and returns why it closed.
    async fn read(&mut self, address: &str) -> Failure {
        let (path, timeout) = (self.subscription.resume(), self.timeout());
        let failed = |why: &str| Failure::at(address, why);
        let on_chunk = |bytes: &[u8]| {
            self.subscription.receive(bytes);
            loop {
                match self.subscription.next_event() {
                    Ok(None) => return Ok(()),
                    Ok(Some(event)) => self.handle(&event).inspect_err(|_| self.closed = true)?,
                    Err(Interruption::Gap(why)) => return Err(failed(&why).with(Some(Cause::WatchGap))),
                    Err(Interruption::Lost(why)) => return Err(failed(&why)),
                }
            }
        };
        let ended = http::download(address, &path, timeout, on_chunk).await;
        ended.err().unwrap_or_else(|| failed("the node closed the watch"))
    }

    fn handle(&mut self, event: &WatchEvent) -> io::Result<()> {
        match event {
            WatchEvent::Start { .. } => self.connected = true,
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
