//! `topics`: lists all topics, or those of one cluster, and deletes a topic's route.

use super::client::Client;
use super::operate::{self, Mode};
use super::target::{self, Target};
use super::{Failure, output, output::Format};
use crate::namesrv::operations::{Operation, Verb};
use crate::remoting::wire::codes::request;
use serde::Deserialize;
use std::time::Duration;

/// Flags of `topics`.
#[derive(Debug, clap::Args)]
#[command(mut_args = target::also_after_subcommand)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    /// List only the topics served by this RocketMQ cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    #[command(hide = true)]
    List {
        /// List only this RocketMQ cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Delete a topic's route; a broker that still has the topic registers it again
    Delete {
        /// Topic name
        topic: String,
        /// Delete only the queues on the brokers of this RocketMQ cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
        #[command(flatten)]
        mode: Mode,
    },
}

#[derive(Debug, Deserialize)]
struct TopicList {
    #[serde(rename = "topicList", default)]
    topics: Vec<String>,
}

/// Lists the topics, or deletes one.
///
/// # Errors
/// Fails if no address responds, one has topic listing disabled, the lists differ, or the deletion is rejected.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let after = args
        .action
        .as_ref()
        .and_then(|(Action::List { cluster } | Action::Delete { cluster, .. })| cluster.as_deref());
    // Ignoring a `--cluster` before the subcommand would delete the topic everywhere.
    let cluster = match (args.cluster.as_deref(), after) {
        (Some(before), Some(after)) if before != after => {
            return Err(Failure::arguments("--cluster is given twice; remove one".to_owned()));
        }
        (before, after) => before.or(after),
    };
    let Some(Action::Delete { topic, mode, .. }) = &args.action else {
        return compare(cluster, &args.target).await;
    };
    let cluster = cluster.map(Into::into);
    operate::run(Operation { cluster, ..Operation::new(Verb::DeleteTopic, Some(topic)) }, *mode, &args.target)
        .await
}

/// Fetches the topics from each address and compares the lists.
async fn compare(cluster: Option<&str>, target: &Target) -> Result<(), Failure> {
    let all = target.each(async |address| list(address, cluster, target.timeout()).await).await;
    let Some((first_address, first)) = all.responses.first() else { return all.result(None) };
    if let Some(cluster) = cluster.filter(|_| first.is_empty()) {
        output::warning(&format!(
            "warning: cluster {cluster:?} has no topics; `raft-namesrv brokers` lists the clusters"
        ));
    }
    match target.format() {
        Format::Json => output::json(first)?,
        Format::Text if !first.is_empty() => output::lines(first)?,
        Format::Text => {}
    }
    let wrong = all.responses.iter().skip(1).find_map(|(address, topics)| {
        let topic = differing(first, topics)?;
        Some(Failure::refused(format!(
            "{first_address} and {address} differ: {topic} exists on only one of them"
        )))
    });
    all.result(wrong)
}

/// Fetches the sorted topic list from one address.
pub(super) async fn list(
    address: &str,
    cluster: Option<&str>,
    timeout: Duration,
) -> Result<Vec<String>, Failure> {
    let mut client = Client::connect(address, timeout).await?;
    let command = match cluster {
        Some(cluster) => client.request(request::GET_TOPICS_BY_CLUSTER).with("cluster", cluster),
        None => client.request(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER),
    };
    let response = client.must(&command).await?;
    let list: TopicList = serde_json::from_slice(&response.body)
        .map_err(|e| Failure::at(address, format!("invalid JSON in the topic list: {e}")))?;
    let mut topics = list.topics;
    topics.sort();
    Ok(topics)
}

/// Returns the first name that appears in only one of two sorted lists.
fn differing<'a>(a: &'a [String], b: &'a [String]) -> Option<&'a String> {
    let missing_in = |list: &[String], name: &&String| list.binary_search(name).is_err();
    a.iter().find(|name| missing_in(b, name)).or_else(|| b.iter().find(|name| missing_in(a, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_topic_missing_from_either_list() {
        let list = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
        assert_eq!(differing(&list(&["a", "b"]), &list(&["a", "b"])), None);
        assert_eq!(differing(&list(&["a"]), &list(&["a", "b"])).unwrap(), "b");
        assert_eq!(differing(&list(&["a", "b"]), &list(&["b"])).unwrap(), "a");
    }
}
