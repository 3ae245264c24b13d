//! Checks that the addresses of a change belong to one cluster. A change is sent to one of them, so it would miss the rest.

use super::cause::Cause;
use super::client::Client;
use super::target::{HTTP_SCHEME, Target, combine_failures, warn_skipped};
use super::{Failure, http};
use crate::config::DIRECTORY_ID_KEY;
use crate::namesrv::handlers::settings::CLUSTER_ID_KEY;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// After the first answer, the other addresses get this fraction of the timeout, up to a limit.
const GRACE_DIVISOR: u32 = 6;
const GRACE_MAX: Duration = Duration::from_secs(5);

/// Returns the target with only the addresses that answer.
///
/// # Errors
/// Fails if they belong to several clusters, or none answers.
pub(super) async fn check(target: &Target) -> Result<Target, Failure> {
    if target.addresses().len() == 1 {
        return Ok(target.clone());
    }
    let (clusters, failures) = ask_all(target).await;
    if clusters.is_empty() {
        return Err(combine_failures(failures));
    }
    warn_skipped(&failures);
    let mut known = clusters.iter().filter_map(|(address, cluster)| Some((address, cluster.as_ref()?)));
    if let Some((first, cluster)) = known.next()
        && let Some((other, _)) = known.find(|(_, other)| *other != cluster)
    {
        return Err(Failure::refused(format!(
            "{first} and {other} do not belong to one cluster, so nothing was changed. Run the command once for each \
             cluster, and once for each Java nameserver"
        )));
    }
    Ok(target.with_addresses(clusters.into_iter().map(|(address, _)| address).collect()))
}

/// Returns the addresses that answer in time, in their order and with their clusters, and why the others are missing.
async fn ask_all(target: &Target) -> (Vec<(String, Option<String>)>, Vec<Failure>) {
    let (addresses, timeout) = (target.addresses(), target.timeout());
    let ask = |address| async move { (address, cluster_of(address, timeout).await) };
    let mut pending: FuturesUnordered<_> = addresses.iter().map(String::as_str).map(ask).collect();
    let mut answers = BTreeMap::new();
    while !answers.values().any(Result::is_ok)
        && let Some((address, answer)) = pending.next().await
    {
        answers.insert(address, answer);
    }
    let deadline = Instant::now() + (timeout / GRACE_DIVISOR).min(GRACE_MAX);
    while let Ok(Some((address, answer))) = timeout_at(deadline, pending.next()).await {
        answers.insert(address, answer);
    }
    let (mut clusters, mut failures) = (Vec::new(), Vec::new());
    for address in addresses {
        match answers.remove(address.as_str()) {
            Some(Ok(cluster)) => clusters.push((address.clone(), cluster)),
            Some(Err(failure)) => failures.push(failure),
            None => failures.push(Failure::at(address, "no answer in time").with(Some(Cause::Unreachable))),
        }
    }
    (clusters, failures)
}

/// Returns what identifies the cluster of a nameserver, or `None` if it answers but does not tell.
async fn cluster_of(address: &str, timeout: Duration) -> Result<Option<String>, Failure> {
    let by_http = async || Ok::<_, Failure>(http::locate(address, timeout).await?.status.cluster_id);
    if address.starts_with(HTTP_SCHEME) {
        return by_http().await;
    }
    let shown = async { Client::connect(address, timeout).await?.addresses().await };
    match shown.await.map(BTreeMap::from_iter) {
        Ok(shown) if shown.contains_key(CLUSTER_ID_KEY) => Ok(shown.get(CLUSTER_ID_KEY).cloned()),
        // A Java nameserver shares nothing with any other.
        Ok(shown) if !shown.contains_key(DIRECTORY_ID_KEY) => Ok(Some(address.to_owned())),
        // A node that is not ready still has its HTTP port.
        Err(failure) if failure.cause == Some(Cause::PortClosed) => by_http().await,
        Err(failure) if failure.is_unanswered() => Err(failure),
        // A node that refuses this caller.
        _ => Ok(by_http().await.ok().flatten()),
    }
}
