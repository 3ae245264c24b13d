//! `compare`: finds lasting differences between these nodes and other nameservers.

pub(super) mod facts;
mod screening;

use super::client::Client;
use super::target::{Addresses, Target};
use super::{Failure, http, output, output::Format};
use crate::api::{BACKUP_NAMESPACE, Freshness, KvQuery, routes};
use crate::config::DIRECTORY_ID_KEY;
use crate::config::NODE_ID_KEY;
use crate::remoting::protocol::body::ORDER_TOPIC_NAMESPACE;
use crate::util::phrases::counted;
use facts::Subject;
use futures_util::future::try_join_all;
use indicatif::{ProgressBar, ProgressFinish};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
const SHOWN_MAX: usize = 50;

/// Flags of `compare`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The other nameservers, such as Java's
    #[arg(long, value_name = "ADDRESSES")]
    with: Addresses,
    /// Ignore differences that end within this time; brokers register at least every 60 s
    #[arg(long, value_name = "TIME", default_value = "70s", value_parser = super::arguments::duration)]
    wait: Duration,
    /// Compare this KV namespace besides ORDER_TOPIC_CONFIG and the cluster's, since Java cannot list its own; repeatable
    #[arg(long, value_name = "NAME")]
    namespace: Vec<String>,
    #[command(flatten)]
    target: Target,
}

/// An item on which the servers disagree.
struct Difference {
    /// The first request that showed it.
    subject: Subject,
    /// One for each server.
    values: Vec<Option<String>>,
}

/// # Errors
/// Fails if the servers differ, if any does not answer, or if there is nothing to compare.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let (target, others) = (&args.target, &args.with.0);
    if let Some(both) = others.iter().find(|other| target.addresses().contains(other)) {
        return Err(Failure::arguments(format!(
            "{both} is on both sides; give the nodes with --addr, and the others with --with"
        )));
    }
    let addresses = [others, target.addresses()].concat();
    let mut clients =
        try_join_all(addresses.iter().map(|address| Client::connect(address, target.timeout()))).await?;
    check_foreign(&mut clients, args).await?;
    let topics: BTreeSet<String> =
        try_join_all(clients.iter_mut().map(facts::topics)).await?.into_iter().flatten().collect();
    let (topic_count, namespaces) = (topics.len(), namespaces(args).await?);
    let subjects = [Subject::Settings, Subject::Brokers]
        .into_iter()
        .chain(namespaces.iter().cloned().map(Subject::Namespace));
    let suspects = screening::suspects(&mut clients, &Vec::from_iter(topics)).await?;
    let mut found =
        differences(&mut clients, subjects.chain(suspects.into_iter().map(Subject::Topic)).collect()).await?;
    if !found.is_empty() && !args.wait.is_zero() {
        output::warning(&format!(
            "waiting up to {} s for {} to settle",
            args.wait.as_secs(),
            counted(found.len(), "difference")
        ));
    }
    let begun = Instant::now();
    while !found.is_empty() && begun.elapsed() < args.wait {
        sleep(RECHECK_INTERVAL.min(args.wait.saturating_sub(begun.elapsed()))).await;
        let mut again =
            differences(&mut clients, found.values().map(|one| one.subject.clone()).collect()).await?;
        again.retain(|item, _| found.contains_key(item));
        found = again;
    }
    if found.is_empty() && topic_count == 0 {
        return Err(Failure::refused("neither side has a topic, so no route was compared; check the addresses, and that brokers have registered".to_owned()));
    }
    let others_disagree = |one: &Difference| differ(&one.values[..others.len()]);
    if target.format() == Format::Json {
        let document = |(item, one): (&String, &Difference)| {
            let values: BTreeMap<_, _> = addresses.iter().zip(&one.values).collect();
            json!({"item": item, "othersDisagree": others_disagree(one), "values": values})
        };
        let found: Vec<_> = found.iter().map(document).collect();
        output::json(&json!({"topics": topic_count, "namespaces": namespaces, "differences": found}))?;
    } else {
        for (item, one) in found.iter().take(SHOWN_MAX) {
            let note =
                if others_disagree(one) { " (the other nameservers disagree among themselves)" } else { "" };
            output::line(&format!("{item}{note}"))?;
            for (address, value) in addresses.iter().zip(&one.values) {
                output::line(&format!("  {address}: {}", value.as_deref().unwrap_or("missing")))?;
            }
        }
        let [found, topics] = [counted(found.len(), "difference"), counted(topic_count, "topic")];
        output::line(&format!(
            "{found} in the settings, the brokers, {topics} and {}",
            counted(namespaces.len(), "KV namespace")
        ))?;
    }
    if found.is_empty() {
        return Ok(());
    }
    let rest = if found.len() > SHOWN_MAX { ", and --json lists all differences" } else { "" };
    Err(Failure::unhealthy(format!("the nameservers differ{rest}; see `raft-namesrv docs move-from-java`")))
}

/// Fails unless each server of `--with` is outside the cluster, which always agrees with itself.
async fn check_foreign(clients: &mut [Client], args: &Args) -> Result<(), Failure> {
    let timeout = args.target.timeout();
    for (address, client) in args.with.0.iter().zip(clients) {
        let shown = BTreeMap::from_iter(client.addresses().await?);
        let Some((id, directory)) = shown.get(NODE_ID_KEY).zip(shown.get(DIRECTORY_ID_KEY)) else { continue };
        let own = http::any_member(&args.target).await?;
        let members = http::cluster_at(&own.http, false, timeout).await?.nodes;
        let Some(namesake) = members.iter().find(|member| member.id.to_string() == *id) else { continue };
        // The other server's HTTP port is often on loopback, so it is the last resort.
        let is_member = match &namesake.status {
            Some(status) => status.directory_id == *directory,
            None => http::locate(address, timeout).await?.status.cluster_id == own.status.cluster_id,
        };
        if is_member {
            return Err(Failure::arguments(format!(
                "{address} is node {id} of the cluster at --addr; give the other nameservers with --with"
            )));
        }
    }
    Ok(())
}

async fn namespaces(args: &Args) -> Result<BTreeSet<String>, Failure> {
    let request = routes::KV.request(&(Freshness::default(), KvQuery { namespaces_only: true }));
    let own = http::table(&args.target, &request).await?;
    let own = own.into_keys().filter(|name| name != BACKUP_NAMESPACE);
    Ok(own.chain(args.namespace.iter().cloned()).chain([ORDER_TOPIC_NAMESPACE.to_owned()]).collect())
}

/// Asks all servers the same question at once, and keeps only what differs, by item.
async fn differences(
    clients: &mut [Client],
    subjects: BTreeSet<Subject>,
) -> Result<BTreeMap<String, Difference>, Failure> {
    let mut found = BTreeMap::new();
    let progress = ProgressBar::new(subjects.len() as u64).with_finish(ProgressFinish::AndClear);
    for subject in progress.wrap_iter(subjects.into_iter()) {
        let answers = try_join_all(clients.iter_mut().map(|client| subject.facts(client))).await?;
        for item in facts::comparable(&subject, &answers) {
            let values: Vec<_> = answers.iter().map(|facts| facts.get(item).cloned()).collect();
            if differ(&values) {
                found.entry(item.clone()).or_insert_with(|| Difference { subject: subject.clone(), values });
            }
        }
    }
    Ok(found)
}

fn differ(values: &[Option<String>]) -> bool {
    values.iter().any(|value| Some(value) != values.first())
}
