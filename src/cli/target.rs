//! The nameservers that a command connects to.
//!
//! If an address does not respond, the command warns on stderr and continues with the others. Unresponsive
//! addresses fail the command only if none responds.

use super::Failure;
use super::cause::Cause;
use super::output::{self, Format};
use crate::client::{Patience, in_turn};
use crate::config::DEFAULT_PORT;
use crate::util::text::ascii_punctuation;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use raft::check_address;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Default request timeout.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The prefix that marks addresses from `--http`.
pub(crate) const HTTP_SCHEME: &str = "http://";

/// A list of `host:port`, separated by `,` or, as in RocketMQ's tools, by `;`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Addresses(pub(crate) Vec<String>);

impl FromStr for Addresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let list = crate::config::parse_nameservers(text)?;
        if list.is_empty() {
            return Err("no address given; expected host:port[,host:port]".to_owned());
        }
        Ok(Self(list))
    }
}

fn parse_http(text: &str) -> Result<Addresses, String> {
    if text.contains("https://") {
        return Err("expected HOST:PORT; use --https for TLS".to_owned());
    }
    let Addresses(list) = text.replace(HTTP_SCHEME, "").parse()?;
    Ok(Addresses(list.iter().map(|address| format!("{HTTP_SCHEME}{address}")).collect()))
}

impl Default for Addresses {
    /// The local node on the default port.
    fn default() -> Self {
        Self(vec![format!("127.0.0.1:{DEFAULT_PORT}")])
    }
}

impl fmt::Display for Addresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Flags of every command that connects to nameservers.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Target {
    /// Nameservers to connect to: HOST:PORT of their RocketMQ ports, separated by , or ;
    #[arg(long, short = 'n', env = "NAMESRV_ADDR", value_name = "ADDRESSES", default_value_t)]
    addr: Addresses,
    /// Use these HTTP ports instead, which respond even while a node is not ready; not for commands that use
    /// the RocketMQ protocol
    #[arg(long, value_name = "ADDRESSES", value_parser = parse_http)]
    http: Option<Addresses>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    json: bool,
    /// Timeout for each request, including connecting but not DNS, in milliseconds [default: 3000]
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<u64>,
}

/// Makes the flags of [`Target`] valid both before and after a command's optional subcommand.
pub(super) fn also_after_subcommand(arg: clap::Arg) -> clap::Arg {
    let is_target = matches!(arg.get_id().as_str(), "addr" | "http" | "json" | "timeout_ms");
    if is_target { arg.global(true) } else { arg }
}

impl Target {
    /// All addresses, in the order given.
    pub(crate) fn addresses(&self) -> &[String] {
        &self.http.as_ref().unwrap_or(&self.addr).0
    }

    /// Returns the default options for these addresses.
    pub(crate) fn of(addresses: Vec<String>) -> Self {
        Self { addr: Addresses(addresses), http: None, json: false, timeout_ms: None }
    }

    /// Returns the same options for other addresses.
    pub(super) fn with_addresses(&self, addresses: Vec<String>) -> Self {
        Self { addr: Addresses(addresses), http: None, ..self.clone() }
    }

    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { Format::Text }
    }

    /// The timeout for one request, including connecting.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout_or(TIMEOUT)
    }

    /// Like [`Target::timeout`], but with a different default.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.timeout_ms.map_or(default, Duration::from_millis)
    }

    /// Tries each address in turn until one succeeds. A change that may have been applied is not sent again, since
    /// that could undo a later one. So once `query` has sent a change, it must fail only with [`Cause::OutcomeUnknown`]
    /// or with the node's refusal.
    ///
    /// # Errors
    /// Fails with the combined messages if every address fails, or the outcome at one is unknown.
    pub(crate) async fn first<T>(
        &self,
        query: impl AsyncFn(&str) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let addresses = self.addresses();
        if addresses.is_empty() {
            return Err(combine_failures(Vec::new()));
        }
        let attempt = |index: usize| query(&addresses[index]);
        match in_turn((addresses.len(), 0), Patience::OnePass, Failure::fate, attempt).await {
            (Ok(response), skipped) => {
                warn_skipped(&skipped);
                Ok(response)
            }
            (Err(last), skipped) => Err(combine_failures(skipped.into_iter().chain([last]).collect())),
        }
    }

    /// Tries all addresses concurrently and returns the first success with its address. Use only for reads.
    ///
    /// # Errors
    /// Fails with the combined messages if every address fails.
    pub(crate) async fn any<T>(
        &self,
        query: impl AsyncFn(&str) -> Result<T, Failure>,
    ) -> Result<(&str, T), Failure> {
        let query = &query;
        let mut pending: FuturesUnordered<_> =
            self.addresses().iter().map(|address| async move { (address, query(address).await) }).collect();
        let mut failures = Vec::new();
        while let Some((address, response)) = pending.next().await {
            match response {
                Ok(response) => {
                    warn_skipped(&failures);
                    return Ok((address, response));
                }
                Err(failure) => failures.push(failure),
            }
        }
        Err(combine_failures(failures))
    }

    /// Queries all addresses concurrently and collects every result.
    pub(crate) async fn each<T>(&self, query: impl AsyncFn(&str) -> Result<T, Failure>) -> Responses<'_, T> {
        let mut all = Responses { responses: Vec::new(), failures: Vec::new() };
        let responses = join_all(self.addresses().iter().map(|address| query(address))).await;
        for (address, response) in self.addresses().iter().zip(responses) {
            match response {
                Ok(response) => all.responses.push((address, response)),
                Err(failure) => all.failures.push(failure),
            }
        }
        all
    }
}

/// The results of querying every address.
pub(crate) struct Responses<'a, T> {
    /// The successful responses, in address order.
    pub(crate) responses: Vec<(&'a str, T)>,
    /// The failures of the other addresses.
    failures: Vec<Failure>,
}

impl<T> Responses<'_, T> {
    /// Returns the command's result once the responses have been printed. `wrong` describes any problem that
    /// the caller found in them.
    ///
    /// # Errors
    /// Fails if `wrong` is set, an address rejected the request, or none responded.
    pub(crate) fn result(self, wrong: Option<Failure>) -> Result<(), Failure> {
        if wrong.is_none() && !self.responses.is_empty() && self.failures.iter().all(Failure::is_unanswered) {
            warn_skipped(&self.failures);
            return Ok(());
        }
        Err(combine_failures(wrong.into_iter().chain(self.failures).collect()))
    }
}

/// Warns about the addresses that the command skips, but only once, since some commands poll.
pub(crate) fn warn_skipped<'a>(failures: impl IntoIterator<Item = &'a Failure>) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    for failure in failures.into_iter().filter(|failure| warned.insert(failure.message.clone())) {
        output::warning(&format!("skipped: {}", failure.message));
    }
}

/// Combines several failures into one.
pub(crate) fn combine_failures(failures: Vec<Failure>) -> Failure {
    let exit_code = failures.iter().map(|failure| failure.exit_code).max().unwrap_or(1);
    let causes = || failures.iter().filter_map(|failure| failure.cause);
    // Any other cause would suggest that nothing was changed.
    let cause = causes()
        .find(|cause| *cause == Cause::OutcomeUnknown)
        // An address that answers knows more than one that does not.
        .or_else(|| causes().find(|cause| *cause == Cause::NotFound))
        .or_else(|| causes().next());
    let http_status = failures.first().and_then(|failure| failure.http_status);
    let http_status =
        http_status.filter(|_| failures.iter().all(|failure| failure.http_status == http_status));
    let address =
        failures.first().filter(|_| failures.len() == 1).and_then(|failure| failure.address.clone());
    Failure { address, exit_code, cause, http_status, ..Failure::refused(merge_messages(&failures)) }
}

/// Joins messages. Those that differ only in the address at their start become one.
fn merge_messages(failures: &[Failure]) -> String {
    let mut merged: Vec<(Vec<&str>, &str)> = Vec::new();
    for Failure { message, address, .. } in failures {
        let text = address.as_ref().and_then(|address| message.strip_prefix(address)?.strip_prefix(": "));
        let (address, text) = text.map_or((None, &**message), |text| (address.as_deref(), text));
        match merged.iter_mut().find(|(_, known)| *known == text) {
            Some((addresses, _)) => addresses.extend(address),
            None => merged.push((address.into_iter().collect(), text)),
        }
    }
    let line = |(addresses, text): &(Vec<&str>, &str)| {
        if addresses.is_empty() { (*text).to_owned() } else { format!("{}: {text}", addresses.join(", ")) }
    };
    merged.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Parses one `host:port`.
pub(crate) fn parse_address(text: &str) -> Result<String, String> {
    let text = ascii_punctuation(text);
    check_address(&text).map(|()| text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_outweighs_other_causes() {
        let causes = [Cause::PortClosed, Cause::NoLeader, Cause::OutcomeUnknown];
        let failures = causes.map(|cause| Failure::refused(String::new()).with(Some(cause)));
        assert_eq!(combine_failures(failures.into()).code(), "outcome-unknown");
    }

    #[test]
    fn accepts_both_separators_and_a_trailing_one() {
        let list: Addresses = "a:1;b:2, c:3;".parse().unwrap();
        assert_eq!(list.0, ["a:1", "b:2", "c:3"]);
    }

    #[test]
    fn invalid_address_error_explains_the_problem() {
        for (text, why) in [
            ("", "no address"),
            (";", "no address"),
            ("a", "no port"),
            ("a:b", "must be a number"),
            (":1", "no host"),
            ("a:70000", "must be a number"),
            ("::1:9876", "brackets"),
            ("a:1,a:1", "twice"),
        ] {
            let error = text.parse::<Addresses>().unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }

    #[test]
    fn refusal_that_all_nodes_give_is_printed_once() {
        let refusals = ["a:1", "b:1"].map(|address| Failure::at(address, "code 1: no"));
        let others =
            ["cannot connect to c:1: down", "usage", "usage"].map(|text| Failure::refused(text.to_owned()));
        let combined = combine_failures(refusals.into_iter().chain(others).collect());
        assert_eq!(combined.message, "a:1, b:1: code 1: no\ncannot connect to c:1: down\nusage");
    }
}
