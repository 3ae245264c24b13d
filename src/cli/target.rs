//! Which nameservers a command talks to.
//!
//! One rule holds for an address that gives no answer: the command names it on stderr and goes on with the others. It fails
//! for that only when no address answers.

use super::Failure;
use super::output::{self, Format};
use crate::node::config::DEFAULT_PORT;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Limit of one request, unless the command line has another.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Stands before the addresses that `--http` gave.
pub(crate) const HTTP_SCHEME: &str = "http://";

/// A list of `host:port`, separated by `,` or `;` as RocketMQ's own tools write it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Addresses(pub(super) Vec<String>);

impl FromStr for Addresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let list = crate::node::config::parse_nameservers(text)?;
        if list.is_empty() {
            return Err("no address given; expected host:port[,host:port]".to_owned());
        }
        Ok(Self(list))
    }
}

fn parse_http(text: &str) -> Result<Addresses, String> {
    if text.contains("https://") {
        return Err("give HOST:PORT, and --https for TLS".to_owned());
    }
    let Addresses(list) = text.replace(HTTP_SCHEME, "").parse()?;
    Ok(Addresses(list.iter().map(|address| format!("{HTTP_SCHEME}{address}")).collect()))
}

impl Default for Addresses {
    /// A node of this machine with the default port.
    fn default() -> Self {
        Self(vec![format!("127.0.0.1:{DEFAULT_PORT}")])
    }
}

impl fmt::Display for Addresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Flags of every command that asks nameservers.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Target {
    /// Nameservers to ask: HOST:PORT of their RocketMQ ports, separated by , or ;
    #[arg(long, short = 'n', env = "NAMESRV_ADDR", value_name = "ADDRESSES", default_value_t)]
    addr: Addresses,
    /// Their HTTP ports instead, which answer also while a node is not ready; not for commands that speak RocketMQ's protocol
    #[arg(long, value_name = "ADDRESSES", value_parser = parse_http)]
    http: Option<Addresses>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    json: bool,
    /// How long to wait for each answer, connecting included, milliseconds [default: 3000]
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<u64>,
}

impl Target {
    /// All addresses, in the order given.
    pub(crate) fn addresses(&self) -> &[String] {
        &self.http.as_ref().unwrap_or(&self.addr).0
    }

    /// Text or JSON.
    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { Format::Text }
    }

    /// Limit of one request, connecting included.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout_or(TIMEOUT)
    }

    /// The same for a request that usually takes another time.
    pub(crate) fn timeout_or(&self, usual: Duration) -> Duration {
        self.timeout_ms.map_or(usual, Duration::from_millis)
    }

    /// Asks each address in turn until one answers.
    ///
    /// # Errors
    /// No address answers; the failure has the messages of all.
    pub(crate) async fn first<T>(&self, ask: impl AsyncFn(&str) -> Result<T, Failure>) -> Result<T, Failure> {
        let mut failures = Vec::new();
        for address in self.addresses() {
            match ask(address).await {
                Ok(answer) => {
                    pass_over(&failures);
                    return Ok(answer);
                }
                Err(failure) => failures.push(failure),
            }
        }
        Err(one_of(failures))
    }

    /// Asks all addresses side by side; gives the first that answers, with its answer. For what changes nothing.
    ///
    /// # Errors
    /// No address answers; the failure has the messages of all.
    pub(crate) async fn any<T>(
        &self,
        ask: impl AsyncFn(&str) -> Result<T, Failure>,
    ) -> Result<(&str, T), Failure> {
        let ask = &ask;
        let mut asked: FuturesUnordered<_> =
            self.addresses().iter().map(|address| async move { (address, ask(address).await) }).collect();
        let mut failures = Vec::new();
        while let Some((address, answer)) = asked.next().await {
            match answer {
                Ok(answer) => {
                    pass_over(&failures);
                    return Ok((address, answer));
                }
                Err(failure) => failures.push(failure),
            }
        }
        Err(one_of(failures))
    }

    /// Asks every address side by side, also when one gives no answer.
    pub(crate) async fn each<T>(&self, ask: impl AsyncFn(&str) -> Result<T, Failure>) -> Answers<'_, T> {
        let mut all = Answers { answers: Vec::new(), failures: Vec::new() };
        let answers = join_all(self.addresses().iter().map(|address| ask(address))).await;
        for (address, answer) in self.addresses().iter().zip(answers) {
            match answer {
                Ok(answer) => all.answers.push((address, answer)),
                Err(failure) => all.failures.push(failure),
            }
        }
        all
    }
}

/// The answers of several addresses.
pub(crate) struct Answers<'a, T> {
    /// Address and answer, in the order in which the addresses were given.
    pub(crate) answers: Vec<(&'a str, T)>,
    /// Why the other addresses gave none.
    failures: Vec<Failure>,
}

impl<T> Answers<'_, T> {
    /// The result of the command, after the answers are shown; `wrong` says what is wrong with them, if anything.
    ///
    /// # Errors
    /// Something is wrong with the answers, an address refused, or none answered.
    pub(crate) fn result(self, wrong: Option<String>) -> Result<(), Failure> {
        if wrong.is_none() && !self.answers.is_empty() && self.failures.iter().all(Failure::is_unanswered) {
            pass_over(&self.failures);
            return Ok(());
        }
        Err(one_of(wrong.map(Failure::refused).into_iter().chain(self.failures).collect()))
    }
}

/// Names addresses without which the command goes on.
pub(crate) fn pass_over<'a>(failures: impl IntoIterator<Item = &'a Failure>) {
    for failure in failures {
        output::warning(&format!("skipped: {}", failure.message));
    }
}

/// Several failures as one.
pub(crate) fn one_of(failures: Vec<Failure>) -> Failure {
    let exit_code = failures.iter().map(|failure| failure.exit_code).max().unwrap_or(1);
    let cause = failures.iter().find_map(|failure| failure.cause);
    let messages: Vec<String> = failures.into_iter().map(|failure| failure.message).collect();
    Failure { exit_code, cause, ..Failure::refused(messages.join("\n")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_separators_and_a_trailing_one_are_taken() {
        let list: Addresses = "a:1;b:2, c:3;".parse().unwrap();
        assert_eq!(list.0, ["a:1", "b:2", "c:3"]);
    }

    #[test]
    fn what_is_no_address_is_named() {
        for (text, why) in [
            ("", "no address"),
            (";", "no address"),
            ("a", "no port"),
            ("a:b", "no number"),
            (":1", "no host"),
            ("a:70000", "no number"),
            ("::1:9876", "brackets"),
            ("a:1,a:1", "twice"),
        ] {
            let error = text.parse::<Addresses>().unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
