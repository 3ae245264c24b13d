//! `route`: fetches a topic's route from each address and compares the results.
//!
//! Only the given addresses decide the exit code. Discovered members add to the output, but may lag or be
//! unreachable.

mod health;
mod missing;

use super::cause::Cause;
use super::client::Client;
use super::compare::facts;
use super::discovery::{self, Discovery};
use super::{Failure, http, output, output::Format, target::Target, target::warn_skipped};
use crate::api::FleetView;
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::{AS_CLIENT, STALE, VIEW};
use crate::remoting::wire::codes::{request, result};
use futures_util::future::select_ok;
use health::RouteHealth;
pub(super) use health::order_entry;
use raft::util::join_all;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

const HEADER: [&str; 7] = ["BROKER", "CLUSTER", "READ", "WRITE", "PERM", "ADDRESSES", "STATE"];

/// Flags of `route`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic name
    topic: String,
    /// Include every acknowledged change, by having each node check with the leader first (raft-namesrv only)
    #[arg(long)]
    linearizable: bool,
    /// Show the route that a client at this address gets, and which address view applies (raft-namesrv only)
    #[arg(long, value_name = "IP")]
    as_client: Option<IpAddr>,
    #[command(flatten)]
    discovery: Discovery,
    #[command(flatten)]
    target: Target,
}

/// One nameserver's response to the lookup.
struct RouteLookup {
    address: String,
    route: Result<Value, Failure>,
    revision: Option<String>,
    /// The address view that the nameserver applied.
    view: Option<String>,
    is_stale: bool,
}

impl RouteLookup {
    /// Returns whether the nameserver says that the topic does not exist.
    fn is_miss(&self) -> bool {
        self.route.as_ref().is_err_and(|failure| failure.cause == Some(Cause::NotFound))
    }

    fn failed(address: &str, failure: Failure) -> Self {
        Self { address: address.to_owned(), route: Err(failure), revision: None, view: None, is_stale: false }
    }
}

/// What the command learns through a node's HTTP port. Empty if that is unreachable.
#[derive(Default)]
struct Extras {
    /// The marked broker names that host the topic.
    fleet: Option<FleetView>,
    /// The lookups at the other members.
    discovered: Vec<RouteLookup>,
}

/// Fetches the route from each address and compares the results.
///
/// # Errors
/// Fails if no address responds, the topic does not exist, or the routes differ.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let addresses = args.target.addresses();
    addresses.iter().try_for_each(|address| Client::check(address))?;
    let given = join_all(addresses.iter().map(|address| look_up(address, args, args.target.timeout())));
    let (given, Extras { fleet, discovered }) = tokio::join!(given, fetch_extras(args));
    let (unanswered, discovered): (Vec<_>, Vec<_>) =
        discovered.into_iter().partition(|lookup| lookup.route.as_ref().is_err_and(Failure::is_unanswered));
    let lookups: Vec<&RouteLookup> = given.iter().chain(&discovered).collect();
    match args.target.format() {
        Format::Json => {
            let one =
                |(at, lookup): (usize, &&RouteLookup)| as_json(lookup, at >= given.len(), fleet.as_ref());
            output::json(&lookups.iter().enumerate().map(one).collect::<Vec<_>>())?;
        }
        Format::Text => print(args, &lookups, fleet.as_ref())?,
    }
    for RouteLookup { address, .. } in lookups.iter().filter(|lookup| lookup.is_stale) {
        output::warning(&format!(
            "warning: {address} has no leader or lags, so its route may be out of date"
        ));
    }
    warn_skipped(unanswered.iter().filter_map(|lookup| lookup.route.as_ref().err()));
    if let Some(Ok(route)) = given.first().map(|lookup| &lookup.route) {
        warn_of_differences(route, &discovered);
    }
    let is_text = args.target.format() == Format::Text;
    let warn_of_silent_nodes = || {
        // The text has a line for each of them already.
        if !(is_text && output::streams_are_merged()) {
            let failures = given.iter().filter_map(|lookup| lookup.route.as_ref().err());
            warn_skipped(failures.filter(|failure| failure.is_unanswered()));
        }
    };
    let is_missing =
        |lookup: &&RouteLookup| lookup.is_miss() || lookup.route.as_ref().is_err_and(Failure::is_unanswered);
    if let Some(miss) = given.iter().find(|lookup| lookup.is_miss())
        && lookups.iter().all(is_missing)
        && is_text
    {
        warn_of_silent_nodes();
        let denying: Vec<&str> =
            lookups.iter().filter(|lookup| lookup.is_miss()).map(|lookup| &*lookup.address).collect();
        let timeout = discovery::step_timeout(&args.target);
        return Err(missing::explain(&args.topic, &miss.address, &denying, timeout).await);
    }
    check_answers(&args.topic, &given)?;
    warn_of_silent_nodes();
    check_equal(&args.topic, &given)
}

async fn fetch_extras(args: &Args) -> Extras {
    let target = &args.target;
    let attempts = target.addresses().iter().map(|address| Box::pin(http::locate(address, target.timeout())));
    // A firewall may drop connections to the HTTP port, which the route does not need.
    let located = tokio::time::timeout(discovery::step_timeout(target) / 2, select_ok(attempts)).await;
    let Ok(Ok((node, _))) = located else { return Extras::default() };
    let ask_members = async {
        if !args.discovery.is_enabled(target) {
            return Vec::new();
        }
        let others = discovery::other_client_addresses(&node, target).await;
        join_all(others.iter().map(|address| look_up(address, args, discovery::step_timeout(target)))).await
    };
    let (fleet, discovered) = tokio::join!(health::fetch_marked(&node, &args.topic, target), ask_members);
    Extras { fleet, discovered }
}

async fn look_up(address: &str, args: &Args, timeout: Duration) -> RouteLookup {
    fetch(address, args, timeout).await.unwrap_or_else(|failure| RouteLookup::failed(address, failure))
}

async fn fetch(address: &str, args: &Args, timeout: Duration) -> Result<RouteLookup, Failure> {
    let mut client = Client::connect(address, timeout).await?;
    let mode = if args.linearizable { "linearizable" } else { "local" };
    let mut command = client
        .request(request::GET_ROUTEINFO_BY_TOPIC)
        .with("topic", &args.topic)
        .with("acceptStandardJsonOnly", "true")
        .with("__READ_MODE", mode);
    if let Some(ip) = args.as_client {
        command = command.with(AS_CLIENT, &ip.to_string());
    }
    let response = client.call(&command).await?;
    if response.code != result::SUCCESS {
        let cause = response.field(REPLY_FIELD).and_then(ErrorCode::decode).and_then(Cause::of);
        let remark = response.remark.unwrap_or_default();
        let first = remark.lines().next().unwrap_or_default();
        let failure = Failure::refused(format!("code {}: {first}", response.code));
        let is_miss = response.code == result::TOPIC_NOT_EXIST;
        return Err(failure.with(cause.or(is_miss.then_some(Cause::NotFound))));
    }
    let [revision, view] = ["__REVISION", VIEW].map(|key| response.field(key).map(str::to_owned));
    let route = facts::read(&response.body)
        .map_err(|e| Failure::at(address, format!("invalid JSON in the route: {e}")))?;
    Ok(RouteLookup {
        address: address.to_owned(),
        route: Ok(route),
        revision,
        view,
        is_stale: response.field(STALE).is_some(),
    })
}

fn as_json(lookup: &RouteLookup, discovered: bool, fleet: Option<&FleetView>) -> Value {
    let RouteLookup { address, route, revision, view, is_stale, .. } = lookup;
    match route {
        Ok(route) => {
            let health = RouteHealth::new(route, fleet);
            json!({
                "address": address,
                "discovered": discovered,
                "revision": revision,
                "route": route,
                "view": view,
                "stale": is_stale,
                "marked": health.marked(),
                "writable": health.writable,
                "unlisted": health.unlisted,
                "orderEntry": health.order_entry,
            })
        }
        Err(error) => {
            json!({ "address": address, "discovered": discovered, "error": error.message, "code": error.code() })
        }
    }
}

fn print(args: &Args, lookups: &[&RouteLookup], fleet: Option<&FleetView>) -> Result<(), Failure> {
    for (number, lookup) in lookups.iter().enumerate() {
        let at = lookup.revision.as_ref().map_or_else(String::new, |r| format!(" (revision {r})"));
        match &lookup.route {
            Err(failure) => output::line(&format!("{}: {}", lookup.address, failure.message))?,
            Ok(route) => {
                let earlier = lookups.iter().take(number);
                let equal =
                    earlier.into_iter().find(|a| a.route.as_ref().is_ok_and(|r| same_route(r, route)));
                if let Some(equal) = equal {
                    output::line(&format!("{}{at}: the same as {}", lookup.address, equal.address))?;
                } else {
                    output::line(&format!("{} at {}{at}", args.topic, lookup.address))?;
                    print_route(args, route, lookup.view.as_deref(), fleet)?;
                }
            }
        }
    }
    Ok(())
}

fn print_route(
    args: &Args,
    route: &Value,
    view: Option<&str>,
    fleet: Option<&FleetView>,
) -> Result<(), Failure> {
    let health = RouteHealth::new(route, fleet);
    let with_state = |[broker, cluster, read, write, perm, addresses]: [String; 6]| {
        let state = health.state(&broker);
        [broker, cluster, read, write, perm, addresses, state]
    };
    output::table(HEADER, rows(route).into_iter().map(with_state).collect())?;
    if !health.writable {
        output::line(&format!("{} has no writable queue", args.topic))?;
    }
    if let Some(entry) = &health.order_entry {
        output::lines(&entry.lines())?;
    }
    super::why::print_unlisted(&health.unlisted)?;
    match (view, args.as_client) {
        (Some(view), Some(client)) => output::line(&format!("view {view} applies to {client}"))?,
        (Some(view), None) => output::line(&format!("view {view} applies to this host"))?,
        (None, Some(client)) => output::line(&format!("no view applies to {client}"))?,
        (None, None) => {}
    }
    Ok(())
}

fn warn_of_differences(route: &Value, discovered: &[RouteLookup]) {
    let differing =
        discovered.iter().filter(|other| !other.route.as_ref().is_ok_and(|r| same_route(r, route)));
    for other in differing {
        output::warning(&format!(
            "the member at {} responds differently; if it only lags, --linearizable shows the same route",
            other.address
        ));
    }
}

/// Returns one row per broker group: name, cluster, read queues, write queues, permission and addresses.
pub(super) fn rows(route: &Value) -> Vec<[String; 6]> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let brokers: BTreeMap<String, &Value> =
        items(route, "brokerDatas").map(|b| (text(&b["brokerName"]), b)).collect();
    let row = |queue: &Value| {
        let name = text(&queue["brokerName"]);
        let broker = brokers.get(&name).copied().unwrap_or(&Value::Null);
        let addresses = broker["brokerAddrs"].as_object().into_iter().flatten();
        let addresses: Vec<String> =
            addresses.map(|(id, address)| format!("{id}={}", text(address))).collect();
        let perm = match queue["perm"].as_i64().unwrap_or(0) & 6 {
            6 => "read+write".to_owned(),
            4 => "read".to_owned(),
            2 => "write".to_owned(),
            _ => "none".to_owned(),
        };
        let [read, write] = ["readQueueNums", "writeQueueNums"].map(|key| text(&queue[key]));
        [name, text(&broker["cluster"]), read, write, perm, addresses.join(" ")]
    };
    items(route, "queueDatas").map(row).collect()
}

fn items<'a>(route: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    route[key].as_array().into_iter().flatten()
}

fn same_route(a: &Value, b: &Value) -> bool {
    facts::of_route("", a) == facts::of_route("", b)
}

fn check_answers(topic: &str, lookups: &[RouteLookup]) -> Result<(), Failure> {
    let has_route = lookups.iter().any(|a| a.route.is_ok());
    let counts = |failure: &Failure| !has_route || !failure.is_unanswered();
    let failed: Vec<&str> =
        lookups.iter().filter(|a| a.route.as_ref().is_err_and(counts)).map(|a| a.address.as_str()).collect();
    if !failed.is_empty() {
        let cause = lookups.iter().find_map(|a| a.route.as_ref().err()?.cause);
        return Err(Failure::refused(format!("no route for {topic} from {}", failed.join(", "))).with(cause));
    }
    Ok(())
}

fn check_equal(topic: &str, lookups: &[RouteLookup]) -> Result<(), Failure> {
    let mut routes = lookups.iter().filter_map(|a| a.route.as_ref().ok());
    let Some(first) = routes.next() else { return Ok(()) };
    if routes.all(|route| same_route(first, route)) {
        return Ok(());
    }
    Err(Failure::refused(format!("the routes for {topic} differ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_comparison_ignores_order() {
        let a = json!({"queueDatas": [{"brokerName": "a", "perm": 6}, {"brokerName": "b", "perm": 4}]});
        let b = json!({"queueDatas": [{"perm": 4, "brokerName": "b"}, {"perm": 6, "brokerName": "a"}]});
        let c = json!({"queueDatas": [{"brokerName": "a", "perm": 4}, {"brokerName": "b", "perm": 4}]});
        assert!(same_route(&a, &b));
        assert!(!same_route(&a, &c));
    }

    #[test]
    fn route_of_java_4_equals_ours() {
        let [old, new] = [
            r#"{"brokerDatas":[{"brokerAddrs":{0:"m:1"},"brokerName":"a"}],"filterServerTable":{}}"#,
            r#"{"brokerDatas":[{"brokerAddrs":{"0":"m:1"},"brokerName":"a","enableActingMaster":false}]}"#,
        ]
        .map(|body| facts::read(body.as_bytes()).unwrap());
        assert!(same_route(&old, &new));
    }

    #[test]
    fn row_shows_queues_permission_and_addresses() {
        let route = json!({
            "brokerDatas": [{"brokerName": "b", "cluster": "c", "brokerAddrs": {"0": "h:1", "1": "h:2"}}],
            "queueDatas": [{"brokerName": "b", "perm": 4, "readQueueNums": 8, "writeQueueNums": 7}],
        });
        assert_eq!(rows(&route), [["b", "c", "8", "7", "read", "0=h:1 1=h:2"].map(str::to_owned)]);
    }
}
