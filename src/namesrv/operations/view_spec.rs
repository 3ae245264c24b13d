//! An address view as operators write it, and its validation.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use storage::command::Name;
use storage::overrides::{AddressView, Network, VIEW_ADDRESSES_MAX, VIEW_NETWORKS_MAX, VIEW_TEXT_BYTES_MAX};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ViewSpec {
    /// Networks such as `10.0.0.0/8`, and single addresses.
    pub(crate) clients: Vec<String>,
    /// Registered → reported address.
    pub(crate) addresses: BTreeMap<Name, Name>,
}

impl ViewSpec {
    pub(crate) fn of(view: &AddressView) -> Self {
        Self {
            clients: view.networks.iter().map(Network::to_string).collect(),
            addresses: view.addresses.clone(),
        }
    }

    pub(crate) fn validate(&self) -> Result<AddressView, String> {
        if !(1..=VIEW_NETWORKS_MAX).contains(&self.clients.len()) {
            return Err(format!("a view needs 1 to {VIEW_NETWORKS_MAX} client networks"));
        }
        if self.addresses.len() > VIEW_ADDRESSES_MAX {
            return Err(format!(
                "a view can map at most {VIEW_ADDRESSES_MAX} addresses; map hosts instead of ports"
            ));
        }
        for (from, to) in &self.addresses {
            if has_port(from)? != has_port(to)? {
                return Err(format!("cannot map {from} to {to}: give a port on both sides, or on neither"));
            }
        }
        let networks = self.clients.iter().map(|text| network(text)).collect::<Result<BTreeSet<_>, _>>()?;
        Ok(AddressView { networks: networks.into_iter().collect(), addresses: self.addresses.clone() })
    }
}

pub(super) fn check_name(name: &str) -> Result<(), String> {
    if is_plain(name) {
        return Ok(());
    }
    Err(format!("invalid view name; use 1 to {VIEW_TEXT_BYTES_MAX} letters, digits, '.', '-' or '_'"))
}

fn is_plain(text: &str) -> bool {
    (1..=VIEW_TEXT_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

fn network(text: &str) -> Result<Network, String> {
    let parsed = text.parse().or_else(|_| text.parse::<IpAddr>().map(|ip| IpNet::from(ip.to_canonical())));
    let parsed: IpNet = parsed.map_err(|_| {
        format!("'{}' is neither an IP address nor a network such as 10.0.0.0/8", start(text))
    })?;
    if parsed.network().to_canonical() != parsed.network() {
        return Err(format!("{text} would match no client; write it as an IPv4 network"));
    }
    Ok(Network { address: parsed.network(), prefix: parsed.prefix_len() })
}

/// Validates a `host` or `host:port`, and returns which one it is.
fn has_port(address: &str) -> Result<bool, String> {
    let is_host = |host: &str| {
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        bracketed.map_or_else(|| is_plain(host), |ip| ip.parse::<Ipv6Addr>().is_ok())
    };
    let is_port =
        |port: &str| port.parse::<u16>().is_ok_and(|number| number > 0 && number.to_string() == port);
    match address.rsplit_once(':') {
        _ if is_host(address) => Ok(false),
        // Java writes an IPv6 address and its port without brackets.
        Some((host, port)) if (is_host(host) || host.parse::<Ipv6Addr>().is_ok()) && is_port(port) => {
            Ok(true)
        }
        _ => Err(format!("'{}' is neither a host nor host:port", start(address))),
    }
}

/// Shortens invalid input for an error message.
fn start(text: &str) -> &str {
    text.split_at(text.floor_char_boundary(VIEW_TEXT_BYTES_MAX)).0
}
