//! `kv`: reads and writes the KV configuration, by entry or as Java's `kvConfig.json`.

use super::cause::Cause;
use super::client::Client;
use super::compare::facts;
use super::route;
use super::{Failure, export, http, one_cluster, output, output::Format, target::Target};
use crate::api::Namespaces;
use crate::api::{Freshness, KvQuery, routes};
use crate::config::kv_file::{KvConfigFile, entry_name};
use crate::namesrv::health::OrderEntry;
use crate::remoting::protocol::LIKE_KEY;
use crate::remoting::protocol::body::ORDER_TOPIC_NAMESPACE;
use crate::remoting::wire::codes::{request, result};
use crate::util::near_miss::near_miss;
use crate::util::text;
use clap::Subcommand;
use futures_util::future::{join_all, select_ok};
use futures_util::{StreamExt, stream};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::timeout;

/// How long a change waits for the keys that it is compared with.
const NEAR_MISS_WAIT: Duration = Duration::from_secs(1);
/// How many new keys of a namespace are compared with all of its existing ones.
const NEAR_MISS_KEYS_MAX: usize = 100;
/// A node executes the writes of one connection one after another, and commits those of several together.
const IMPORT_CONNECTIONS_MAX: usize = 32;

/// Flags of `kv`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Set an entry
    Put {
        /// Namespace, such as ORDER_TOPIC_CONFIG
        namespace: String,
        /// Key within the namespace
        key: String,
        /// New value
        value: String,
        #[command(flatten)]
        target: Target,
    },
    /// Print an entry's value, and check that all addresses agree
    Get {
        /// Namespace
        namespace: String,
        /// Key within the namespace
        key: String,
        #[command(flatten)]
        target: Target,
    },
    /// Delete an entry; succeeds even if it does not exist
    Delete {
        /// Namespace
        namespace: String,
        /// Key within the namespace
        key: String,
        #[command(flatten)]
        target: Target,
    },
    /// List the entries in one namespace, or in all namespaces (raft-namesrv only)
    List {
        /// Namespace [default: all]
        namespace: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Import all entries from a Java nameserver's kvConfig.json
    Import {
        /// Input file
        file: PathBuf,
        #[command(flatten)]
        target: Target,
    },
    /// Export all entries in kvConfig.json format
    Export {
        /// Output file, or - for stdout
        file: PathBuf,
        /// Export a node's local state without contacting the leader, for a cluster that has lost its
        /// majority
        #[arg(long)]
        stale: bool,
        #[command(flatten)]
        target: Target,
    },
}

/// Reads or changes KV entries.
///
/// # Errors
/// Fails if no node responds, the entry does not exist, or the file cannot be read or written.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    match &args.action {
        Action::Put { namespace, key, value, target } => {
            let target = &one_cluster::check(target).await?;
            warn_of_near_misses(namespace, &[key], target).await;
            target
                .first(async |address| put(&mut connect(address, target).await?, namespace, key, value).await)
                .await?;
            done(target, &json!({ "namespace": namespace, "key": key, "value": value }))
        }
        Action::Get { namespace, key, target } => get(namespace, key, target).await,
        Action::Delete { namespace, key, target } => {
            let target = &one_cluster::check(target).await?;
            warn_of_near_misses(namespace, &[key], target).await;
            target.first(async |address| delete(address, namespace, key, target).await).await?;
            done(target, &json!({ "namespace": namespace, "key": key }))
        }
        Action::List { namespace, target } => list(namespace.as_deref(), target).await,
        Action::Import { file, target } => import(file, target).await,
        Action::Export { file, stale, target } => export(file, *stale, target).await,
    }
}

async fn connect(address: &str, target: &Target) -> Result<Client, Failure> {
    Client::connect(address, target.timeout()).await
}

/// Any name is valid, so a mistyped one would silently be another entry. Only the HTTP port lists the namespaces, so
/// this knows just the one that RocketMQ uses.
async fn warn_of_near_misses(namespace: &str, keys: &[&String], target: &Target) {
    let like = if let [key] = keys { Some(key.as_str()) } else { None };
    let lookups = target
        .addresses()
        .iter()
        .map(|address| Box::pin(namespace_entries(address, namespace, like, target)));
    let entries = timeout(NEAR_MISS_WAIT, select_ok(lookups)).await.ok().and_then(Result::ok);
    let existing = entries.and_then(|(mut found, _)| found.remove(namespace)).unwrap_or_default();
    let keys = keys.iter().copied().filter(|key| !existing.contains_key(*key)).take(NEAR_MISS_KEYS_MAX);
    let of_keys = keys.filter_map(|key| near_miss(key, existing.keys()).or_else(|| invisible(key)));
    let of_namespace = near_miss(namespace, [ORDER_TOPIC_NAMESPACE]).or_else(|| invisible(namespace));
    for mistake in of_namespace.into_iter().chain(of_keys) {
        output::warning(&format!("warning: {mistake}"));
    }
}

fn invisible(name: &str) -> Option<String> {
    text::suspicious_content(name).map(|content| format!("{name:?} includes {content}"))
}

/// Reports success: silently in text mode, and as a document with `--json`.
fn done(target: &Target, what: &Value) -> Result<(), Failure> {
    match target.format() {
        Format::Json => Ok(output::json(what)?),
        Format::Text => Ok(()),
    }
}

async fn put(client: &mut Client, namespace: &str, key: &str, value: &str) -> Result<(), Failure> {
    let command = client.request(request::PUT_KV_CONFIG);
    let command = command.with("namespace", namespace).with("key", key).with("value", value);
    client.write(command).await?;
    if namespace == ORDER_TOPIC_NAMESPACE {
        warn_of_unusable_order(client, key, value).await;
    }
    Ok(())
}

/// An entry may be written before its topic exists. Then only its form is checked.
async fn warn_of_unusable_order(client: &mut Client, topic: &str, value: &str) {
    let entry = match facts::route(client, topic).await {
        Ok(route) if !route.is_null() => route::order_entry(value, &route),
        _ => OrderEntry::new(value, |_| Some((i64::MAX, i64::MAX))),
    };
    if let Some(problem) = entry.problem {
        output::warning(&format!("warning: for topic {topic}, with orderMessageEnable=true: {problem}"));
    }
}

async fn delete(address: &str, namespace: &str, key: &str, target: &Target) -> Result<(), Failure> {
    let mut client = connect(address, target).await?;
    let command = client.request(request::DELETE_KV_CONFIG).with("namespace", namespace).with("key", key);
    client.write(command).await
}

async fn get(namespace: &str, key: &str, target: &Target) -> Result<(), Failure> {
    let all = target.each(async |address| value(address, namespace, key, target).await).await;
    let Some((_, first)) = all.responses.first() else { return all.result(None) };
    let differs = all.responses.iter().find(|(_, value)| value != first);
    let wrong = match (differs, first) {
        (Some((address, _)), _) => {
            let has = |(at, value): &(&str, Option<String>)| {
                format!("{at} has {}", value.as_deref().unwrap_or("no entry"))
            };
            let values: Vec<String> = all.responses.iter().map(has).collect();
            Some(Failure::refused(format!("{namespace}/{key} differs at {address}: {}", values.join(", "))))
        }
        (None, None) => Some(Failure::not_found(format!("no entry {namespace}/{key}"))),
        (None, Some(value)) => {
            match target.format() {
                Format::Json => output::json(value)?,
                Format::Text => output::text(value)?,
            }
            None
        }
    };
    all.result(wrong)
}

/// Fetches an entry's value from one address. Returns `None` if the entry does not exist.
async fn value(
    address: &str,
    namespace: &str,
    key: &str,
    target: &Target,
) -> Result<Option<String>, Failure> {
    let mut client = connect(address, target).await?;
    let command = client.request(request::GET_KV_CONFIG).with("namespace", namespace).with("key", key);
    let response = client.call(&command).await?;
    match response.code {
        result::SUCCESS => Ok(response.field("value").map(str::to_owned)),
        result::QUERY_NOT_FOUND => Ok(None),
        code => {
            let remark = response.remark.unwrap_or_default();
            Err(Failure::at(address, format!("code {code}: {remark}")))
        }
    }
}

/// The entries of one namespace, in the format that the Java nameserver also returns.
#[derive(Debug, Deserialize)]
struct KvTable {
    #[serde(default)]
    table: BTreeMap<String, String>,
}

/// With `like`, a node of ours returns at most the entry whose key is or looks like that.
async fn namespace_entries(
    address: &str,
    namespace: &str,
    like: Option<&str>,
    target: &Target,
) -> Result<Namespaces, Failure> {
    let mut client = connect(address, target).await?;
    let command = client.request(request::GET_KVLIST_BY_NAMESPACE).with("namespace", namespace);
    let response =
        client.call(&like.into_iter().fold(command, |command, key| command.with(LIKE_KEY, key))).await?;
    let is_missing = response.code == result::QUERY_NOT_FOUND;
    let response =
        client.success(response).map_err(|failure| failure.with(is_missing.then_some(Cause::NotFound)))?;
    let entries: KvTable = serde_json::from_slice(&response.body)
        .map_err(|e| Failure::at(address, format!("invalid JSON in the entries of {namespace}: {e}")))?;
    Ok(BTreeMap::from([(namespace.to_owned(), entries.table)]))
}

async fn list(namespace: Option<&str>, target: &Target) -> Result<(), Failure> {
    let all = match namespace {
        Some(name) => {
            target.first(async |address| namespace_entries(address, name, None, target).await).await?
        }
        None => http::table(target, &routes::KV.request(&Default::default())).await?,
    };
    if target.format() == Format::Json {
        return Ok(output::json(&all)?);
    }
    let row =
        |namespace: &String, key: &String, value: &String| [namespace.clone(), key.clone(), value.clone()];
    let rows =
        all.iter().flat_map(|(ns, entries)| entries.iter().map(move |(key, value)| row(ns, key, value)));
    Ok(output::table(["NAMESPACE", "KEY", "VALUE"], rows.collect())?)
}

async fn import(file: &Path, target: &Target) -> Result<(), Failure> {
    let config = KvConfigFile::read_for_import(file)
        .map_err(|why| Failure::refused(format!("{why}; nothing was imported")))?;
    let entries = config.config_table.values().map(BTreeMap::len).sum::<usize>();
    let target = &one_cluster::check(target).await?;
    // Fail over only while connecting. A later failure reports how many entries were written.
    let first = target.first(async |address| connect(address, target).await).await?;
    let checks = config.config_table.iter().map(async |(name, keys)| {
        warn_of_near_misses(name, &Vec::from_iter(keys.keys()), target).await;
    });
    drop(timeout(NEAR_MISS_WAIT, stream::iter(checks).for_each(|check| check)).await);
    let more = (1..IMPORT_CONNECTIONS_MAX.min(entries)).map(|_| connect(first.address(), target));
    let mut clients: Vec<Client> = join_all(more).await.into_iter().flatten().collect();
    clients.push(first);
    if entries == 0 {
        super::changes::note(false);
    }
    let progress = ProgressBar::new(u64::try_from(entries).unwrap_or(0));
    let all = config.config_table.iter().flat_map(|(name, keys)| keys.iter().map(move |entry| (name, entry)));
    let (left, failure) = (Mutex::new(all), OnceLock::new());
    let next = || left.lock().next().filter(|_| failure.get().is_none());
    let put_all = async |mut client: Client| {
        while let Some((namespace, (key, value))) = next() {
            match put(&mut client, namespace, key, value).await {
                Ok(()) => progress.inc(1),
                Err(error) => drop(failure.set((entry_name(namespace, key), error))),
            }
        }
    };
    join_all(clients.into_iter().map(put_all)).await;
    let done = progress.position();
    if let Some((entry, failure)) = failure.into_inner() {
        let message = format!(
            "{}\nthe import stopped at {entry}. {done} of {entries} entries were imported; it is safe to import again",
            failure.message
        );
        return Err(Failure { message, ..failure });
    }
    progress.finish_and_clear();
    match target.format() {
        Format::Json => output::json(&json!({ "put": done }))?,
        Format::Text => output::line(&format!("{done} entries imported"))?,
    }
    Ok(())
}

async fn export(file: &Path, stale: bool, target: &Target) -> Result<(), Failure> {
    super::arguments::check_output(file, None)?;
    let request = routes::KV.request(&(Freshness { stale: false, linearizable: !stale }, KvQuery::default()));
    let config = KvConfigFile { config_table: http::table(target, &request).await? };
    if file.as_os_str() == "-" {
        return Ok(output::json(&config)?);
    }
    let text = serde_json::to_string_pretty(&config)
        .map_err(|e| Failure::refused(format!("cannot write the entries as JSON: {e}")))?;
    export::write(file, &(text + "\n"))?;
    done(target, &json!(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kv_config_json_round_trips() {
        let text = r#"{"configTable":{"ORDER_TOPIC_CONFIG":{"t":"broker-a:4"}}}"#;
        let config: KvConfigFile = serde_json::from_str(text).unwrap();
        assert_eq!(config.config_table["ORDER_TOPIC_CONFIG"]["t"], "broker-a:4");
        assert_eq!(serde_json::to_string(&config).unwrap(), text);
    }
}
