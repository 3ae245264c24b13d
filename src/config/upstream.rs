//! Where a node learns the addresses of the upstream nameservers: from a setting, or from an address server.

use crate::util::text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use raft::check_address;
use std::sync::Arc;

pub(crate) const LIST_KEY: &str = "rocketmq.namesrv.addr";
pub(crate) const DOMAIN_KEY: &str = "rocketmq.namesrv.domain";
pub(crate) const SUBGROUP_KEY: &str = "rocketmq.namesrv.domain.subgroup";
pub(crate) const ENVIRONMENT_KEY: &str = "productEnvName";

const ADDRESS_SERVER_PORT: u16 = 8080;

/// At least one `host:port`.
pub(crate) type Addresses = Arc<[String]>;

/// Where the addresses come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The setting lists them.
    List(Addresses),
    /// They are fetched, and can change.
    Server(AddressServer),
}

/// The four settings that name a [`Source`], as the user wrote them.
#[derive(Debug, Clone)]
pub struct UpstreamSettings {
    /// `rocketmq.namesrv.addr`.
    pub list: String,
    /// `rocketmq.namesrv.domain`.
    pub domain: String,
    /// `rocketmq.namesrv.domain.subgroup`.
    pub subgroup: String,
    /// `productEnvName`.
    pub environment: String,
}

impl Default for UpstreamSettings {
    fn default() -> Self {
        Self {
            list: String::new(),
            domain: String::new(),
            subgroup: "nsaddr".to_owned(),
            environment: "center".to_owned(),
        }
    }
}

impl UpstreamSettings {
    /// As in Java, a list replaces the address server.
    ///
    /// # Errors
    /// An address is invalid.
    pub fn source(&self) -> Result<Option<Source>, String> {
        let invalid = |key, why| format!("{key} is ignored: {why}");
        let (list, domain) =
            (text::undecorated(&self.list), text::ascii_punctuation(text::undecorated(&self.domain)));
        if !list.is_empty() {
            return parse_list(list)
                .map(|list| Some(Source::List(list)))
                .map_err(|why| invalid(LIST_KEY, why));
        }
        if domain.is_empty() {
            return Ok(None);
        }
        let has_port = domain.contains(':') && !domain.ends_with(']');
        let address = if has_port { domain } else { format!("{domain}:{ADDRESS_SERVER_PORT}") };
        check(&address).map_err(|why| invalid(DOMAIN_KEY, why))?;
        let subgroup = escape(text::undecorated(&self.subgroup));
        let path = match text::undecorated(&self.environment) {
            "" => format!("/rocketmq/{subgroup}"),
            environment => format!("/rocketmq/{subgroup}-{}?nofix=1", escape(environment)),
        };
        Ok(Some(Source::Server(AddressServer { address, path })))
    }
}

/// Percent-encodes the segments of a path.
fn escape(path: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(path, RESERVED).to_string()
}

/// Stricter than [`check_address`], which would take a line of an error page for a host.
fn check(address: &str) -> Result<(), String> {
    check_address(address)?;
    let is_plain = address.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]%".contains(c));
    if is_plain { Ok(()) } else { Err(format!("'{address}' is not host:port")) }
}

pub(crate) fn parse_list(list: &str) -> Result<Addresses, String> {
    let addresses = text::list(list);
    addresses.iter().try_for_each(|address| check(address))?;
    if addresses.is_empty() { Err("the list is empty".to_owned()) } else { Ok(addresses.into()) }
}

/// An HTTP server that lists nameservers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressServer {
    pub(crate) address: String,
    pub(crate) path: String,
}

impl AddressServer {
    pub(crate) fn url(&self) -> String {
        format!("http://{}{}", self.address, self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(list: &str, domain: &str, subgroup: &str, environment: &str) -> Result<String, String> {
        let [list, domain, subgroup, environment] = [list, domain, subgroup, environment].map(str::to_owned);
        let source = UpstreamSettings { list, domain, subgroup, environment }.source()?;
        Ok(match source {
            None => String::new(),
            Some(Source::List(list)) => list.join(" "),
            Some(Source::Server(server)) => server.url(),
        })
    }

    #[test]
    fn list_replaces_the_address_server_and_neither_has_a_default() {
        assert_eq!(parse("", "", "nsaddr", "center").unwrap(), "");
        assert_eq!(parse("\"a:1；b：2;\" # test", "web", "nsaddr", "center").unwrap(), "a:1 b:2");
        assert!(
            parse("a", "web", "nsaddr", "center")
                .unwrap_err()
                .starts_with("rocketmq.namesrv.addr is ignored")
        );
        assert!(
            parse("", "http://web", "nsaddr", "center")
                .unwrap_err()
                .starts_with("rocketmq.namesrv.domain is")
        );
    }

    #[test]
    fn url_is_javas_and_names_stay_text() {
        assert_eq!(
            parse("", "web", "nsaddr", "center").unwrap(),
            "http://web:8080/rocketmq/nsaddr-center?nofix=1"
        );
        assert_eq!(parse("", "[::1]", "a/b", "").unwrap(), "http://[::1]:8080/rocketmq/a/b");
        assert_eq!(
            parse("", "web:81", "g", "a b+?é").unwrap(),
            "http://web:81/rocketmq/g-a%20b%2B%3F%C3%A9?nofix=1"
        );
    }
}
