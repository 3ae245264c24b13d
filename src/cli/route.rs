//! `route`: fetches a topic's route from each address and compares the results.

use super::client::Client;
use super::{Failure, output, output::Format, target::Target, target::warn_skipped};
use crate::remoting::wire::codes::{request, result};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Flags of `route`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic name
    topic: String,
    /// Include every acknowledged change, by having each node check with the leader first (raft-namesrv only)
    #[arg(long)]
    linearizable: bool,
    #[command(flatten)]
    target: Target,
}

/// One nameserver's response to the lookup.
struct RouteLookup {
    address: String,
    route: Result<Value, Failure>,
    revision: Option<String>,
}

/// Fetches the route from each address and compares the results.
///
/// # Errors
/// Fails if no address responds, the topic does not exist, or the routes differ.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let addresses = args.target.addresses();
    let timeout = args.target.timeout();
    addresses.iter().try_for_each(|address| Client::check(address))?;
    let lookups =
        join_all(addresses.iter().map(|address| look_up(address, &args.topic, args.linearizable, timeout)))
            .await;
    match args.target.format() {
        Format::Json => output::json(&as_json(&lookups))?,
        Format::Text => print(&args.topic, &lookups)?,
    }
    check(&args.topic, &lookups)
}

async fn look_up(address: &str, topic: &str, linearizable: bool, timeout: Duration) -> RouteLookup {
    let fetched = fetch(address, topic, linearizable, timeout).await;
    let (route, revision) = match fetched {
        Ok((route, revision)) => (Ok(route), revision),
        Err(failure) => (Err(failure), None),
    };
    RouteLookup { address: address.to_owned(), route, revision }
}

async fn fetch(
    address: &str,
    topic: &str,
    linearizable: bool,
    timeout: Duration,
) -> Result<(Value, Option<String>), Failure> {
    let mut client = Client::connect(address, timeout).await?;
    let mode = if linearizable { "linearizable" } else { "local" };
    let command = client
        .request(request::GET_ROUTEINFO_BY_TOPIC)
        .with("topic", topic)
        .with("acceptStandardJsonOnly", "true")
        .with("__READ_MODE", mode);
    let response = client.call(&command).await?;
    if response.code != result::SUCCESS {
        let remark = response.remark.unwrap_or_default();
        let first = remark.lines().next().unwrap_or_default();
        return Err(Failure::refused(format!("code {}: {first}", response.code)));
    }
    let revision = response.field("__REVISION").map(str::to_owned);
    let route = serde_json::from_slice(&response.body)
        .map_err(|e| Failure::refused(format!("{address}: invalid JSON in the route: {e}")))?;
    Ok((route, revision))
}

fn as_json(lookups: &[RouteLookup]) -> Value {
    let one = |a: &RouteLookup| match &a.route {
        Ok(route) => json!({ "address": a.address, "revision": a.revision, "route": route }),
        Err(error) => json!({ "address": a.address, "error": error.message }),
    };
    lookups.iter().map(one).collect()
}

fn print(topic: &str, lookups: &[RouteLookup]) -> Result<(), Failure> {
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
                    output::line(&format!("{topic} at {}{at}", lookup.address))?;
                    output::table(["BROKER", "CLUSTER", "READ", "WRITE", "PERM", "ADDRESSES"], rows(route))?;
                }
            }
        }
    }
    Ok(())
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

/// Compares two routes, ignoring order, because Java's lists are unordered.
fn same_route(a: &Value, b: &Value) -> bool {
    sorted(a) == sorted(b)
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<Value> = items.iter().map(sorted).collect();
            items.sort_by_key(Value::to_string);
            Value::Array(items)
        }
        Value::Object(fields) => {
            let fields: BTreeMap<&String, Value> = fields.iter().map(|(k, v)| (k, sorted(v))).collect();
            fields.into_iter().map(|(k, v)| (k.clone(), v)).collect::<serde_json::Map<_, _>>().into()
        }
        other => other.clone(),
    }
}

fn check(topic: &str, lookups: &[RouteLookup]) -> Result<(), Failure> {
    let has_route = lookups.iter().any(|a| a.route.is_ok());
    let counts = |failure: &Failure| !has_route || !failure.is_unanswered();
    let failed: Vec<&str> =
        lookups.iter().filter(|a| a.route.as_ref().is_err_and(counts)).map(|a| a.address.as_str()).collect();
    if !failed.is_empty() {
        let cause = lookups.iter().find_map(|a| a.route.as_ref().err()?.cause);
        return Err(Failure::refused(format!("no route for {topic} from {}", failed.join(", "))).with(cause));
    }
    warn_skipped(lookups.iter().filter_map(|a| a.route.as_ref().err()));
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
    fn row_shows_queues_permission_and_addresses() {
        let route = json!({
            "brokerDatas": [{"brokerName": "b", "cluster": "c", "brokerAddrs": {"0": "h:1", "1": "h:2"}}],
            "queueDatas": [{"brokerName": "b", "perm": 4, "readQueueNums": 8, "writeQueueNums": 7}],
        });
        assert_eq!(rows(&route), [["b", "c", "8", "7", "read", "0=h:1 1=h:2"].map(str::to_owned)]);
    }
}
