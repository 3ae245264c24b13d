//! Overrides: state that an operator puts on top of what brokers register. Overrides are applied when a reply is
//! built, so registrations neither see nor undo them.

use crate::HostPort;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr as Name;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum number of address views.
pub const VIEWS_MAX: usize = 64;
/// Maximum number of networks in one view.
pub const VIEW_NETWORKS_MAX: usize = 64;
/// Maximum number of mapped addresses in one view.
pub const VIEW_ADDRESSES_MAX: usize = 4_096;
/// Maximum length of a view's name, and of each address in it.
pub const VIEW_TEXT_BYTES_MAX: usize = 255;

/// In a view, this and a broker name stand for its master. No address contains an `@`. Since cluster version 7.
pub const MASTER_PREFIX: &str = "master@";

/// Starts or ends the drain of a broker name. Routes show a drained name's queues without write permission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetDrain {
    /// Broker name. It need not be registered.
    pub broker: Name,
    /// Whether the name is drained afterward.
    pub drained: bool,
}

/// Adds, replaces or deletes an address view.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetAddressView {
    /// The view's name.
    pub name: Name,
    /// `None` deletes the view.
    pub view: Option<AddressView>,
}

/// The broker addresses that clients in certain networks receive instead of the registered ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AddressView {
    /// The clients' networks.
    pub networks: Vec<Network>,
    /// Registered → reported address. Both are `host:port`, or both are a host, which keeps the port. See also
    /// [`MASTER_PREFIX`].
    pub addresses: BTreeMap<Name, Name>,
}

impl AddressView {
    /// Returns the address to report for a registered one. An entry with a port takes precedence.
    #[must_use]
    pub fn map(&self, address: &Name) -> Name {
        let by_host = || {
            let HostPort { host, port } = HostPort::parse(address)?;
            Some([self.addresses.get(host)?, ":", port].into_iter().collect())
        };
        self.addresses.get(address).cloned().or_else(by_host).unwrap_or_else(|| address.clone())
    }

    /// Returns the address that stands for whichever process is the master of a broker name.
    #[must_use]
    pub fn master(&self, broker: &str) -> Option<&Name> {
        self.addresses.get(&Name::from_iter([MASTER_PREFIX, broker]))
    }

    /// Returns the broker names whose masters have a fixed address, each with that address.
    pub fn masters(&self) -> impl Iterator<Item = (&str, &Name)> {
        self.addresses.iter().filter_map(|(from, to)| Some((from.strip_prefix(MASTER_PREFIX)?, to)))
    }

    /// Returns the longest prefix length among the networks that contain `client`.
    pub(crate) fn longest_match(&self, client: IpAddr) -> Option<u8> {
        self.networks.iter().filter(|network| network.contains(client)).map(|network| network.prefix).max()
    }
}

/// An IP network. It is part of a stored format, so it does not use another crate's encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Network {
    /// The first address.
    pub address: IpAddr,
    /// The prefix length in bits.
    pub prefix: u8,
}

impl Network {
    /// Treats `::ffff:a.b.c.d`, which is how an IPv6 listener sees an IPv4 peer, as the IPv4 address.
    pub(crate) fn contains(self, client: IpAddr) -> bool {
        let equal_bits = match (self.address, client.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(client)) => (own.to_bits() ^ client.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(client)) => (own.to_bits() ^ client.to_bits()).leading_zeros(),
            _ => return false,
        };
        equal_bits >= u32::from(self.prefix)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_with_port_takes_precedence_over_its_host() {
        let pairs = [("a:1", "x:7"), ("a", "y"), ("x:7", "z:9"), ("[fd00::1]", "[fd00::2]")];
        let addresses = pairs.map(|(from, to)| (from.into(), to.into())).into();
        let view = AddressView { networks: Vec::new(), addresses };
        let mapped = ["a:1", "a:2", "ab:1", "[fd00::1]:3", ""].map(|address| view.map(&address.into()));
        assert_eq!(mapped, ["x:7", "y:2", "ab:1", "[fd00::2]:3", ""]);
    }

    #[test]
    fn network_contains_only_its_own_family_and_prefix() {
        let has = |address: &str, prefix, client: &str| {
            Network { address: address.parse().unwrap(), prefix }.contains(client.parse().unwrap())
        };
        assert!(has("10.0.0.0", 9, "10.127.0.1") && !has("10.0.0.0", 9, "10.128.0.1"));
        assert!(has("10.0.0.1", 32, "::ffff:10.0.0.1") && !has("10.0.0.1", 32, "10.0.0.0"));
        assert!(has("0.0.0.0", 0, "255.0.0.1") && !has("0.0.0.0", 0, "::1"));
        assert!(has("fd00::", 8, "fd12::1") && !has("::", 0, "10.0.0.1"));
    }
}
