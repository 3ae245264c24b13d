//! An address view as operators write it, and its validation.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use storage::HostPort;
use storage::command::Name;
use storage::limits::NAME_BYTES_MAX;
use storage::overrides::{
    AddressView, MASTER_PREFIX, Network, VIEW_ADDRESSES_MAX, VIEW_NETWORKS_MAX, VIEW_TEXT_BYTES_MAX,
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ViewSpec {
    /// Networks such as `10.0.0.0/8`, and single addresses.
    pub(crate) clients: Vec<String>,
    /// The reported address by registered address; both `host:port`, or both `host`.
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
            check_mapping(from, to)?;
        }
        let networks = self.clients.iter().map(|text| network(text)).collect::<Result<BTreeSet<_>, _>>()?;
        Ok(AddressView { networks: networks.into_iter().collect(), addresses: self.addresses.clone() })
    }

    /// Returns the networks that have bits beyond their prefix, each with the network that is stored.
    pub(super) fn truncated_networks(&self) -> impl Iterator<Item = (&str, IpNet)> {
        let parsed = self.clients.iter().filter_map(|text| Some((&**text, text.parse::<IpNet>().ok()?)));
        parsed
            .filter(|(_, network)| network.trunc() != *network)
            .map(|(text, network)| (text, network.trunc()))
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
    if parsed.addr().is_unspecified() && parsed.prefix_len() == parsed.max_prefix_len() {
        return Err(format!("{text} would match no client; for all clients, write {}/0", parsed.addr()));
    }
    Ok(Network { address: parsed.network(), prefix: parsed.prefix_len() })
}

fn check_mapping(from: &str, to: &str) -> Result<(), String> {
    let invalid = |address| format!("'{}' is neither a host nor host:port", start(address));
    // A bare IPv6 address can look like one with a port, so both readings count.
    let hosts = |address| [host_before_port(address), is_host(address).then_some(address)];
    let sources = match from.strip_prefix(MASTER_PREFIX) {
        Some(broker) if (1..=NAME_BYTES_MAX).contains(&broker.len()) && host_before_port(to).is_some() => {
            [Some(broker), None]
        }
        Some(_) => return Err(format!("cannot map {}; write {MASTER_PREFIX}NAME=HOST:PORT", start(from))),
        None => hosts(from),
    };
    let targets = hosts(to);
    for (address, hosts) in [(from, sources), (to, targets)] {
        hosts.into_iter().flatten().next().ok_or_else(|| invalid(address))?;
    }
    let target = sources.into_iter().zip(targets).find_map(|(source, target)| source.and(target));
    let target = target
        .ok_or_else(|| format!("cannot map {from} to {to}: give a port on both sides, or on neither"))?;
    let target = unbracketed(target);
    let is_numeric = target.rsplit('.').next().is_some_and(|last| last.parse::<u64>().is_ok());
    let is_usable = match target.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) => !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST,
        Err(_) => !is_numeric && !target.starts_with(['.', '-']) && !target.contains(".."),
    };
    if is_usable {
        return Ok(());
    }
    Err(format!("cannot map {from} to {to}: clients cannot connect to {target}; give the host that they use"))
}

fn unbracketed(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// Java writes IPv6 addresses with or without brackets, and with the interface after a `%`.
fn is_host(host: &str) -> bool {
    let (ip, interface) = unbracketed(host).split_once('%').unwrap_or((unbracketed(host), "none"));
    is_plain(host)
        || ip.parse::<Ipv6Addr>().is_ok() && is_plain(interface) && host.len() < VIEW_TEXT_BYTES_MAX / 2
}

fn host_before_port(address: &str) -> Option<&str> {
    let parts @ HostPort { host, port } = HostPort::parse(address)?;
    let is_port = parts.port_number().is_some_and(|number| number > 0 && number.to_string() == port);
    (is_port && is_host(host)).then_some(host)
}

/// Shortens invalid input for an error message.
fn start(text: &str) -> &str {
    text.split_at(text.floor_char_boundary(VIEW_TEXT_BYTES_MAX)).0
}
