//! The parts of a `host:port` address.

use core::net::{IpAddr, Ipv6Addr, SocketAddr};

/// An address that has been split at its last colon. Brokers register any text, so neither part is checked
/// until it is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostPort<'a> {
    /// The host as written, with the brackets of an IPv6 address if it had them.
    pub host: &'a str,
    /// The port as written.
    pub port: &'a str,
}

impl<'a> HostPort<'a> {
    /// Returns `None` if `address` has no colon.
    #[must_use]
    pub fn parse(address: &'a str) -> Option<Self> {
        address.rsplit_once(':').map(|(host, port)| Self { host, port })
    }

    /// Like [`HostPort::parse`], but text without a colon is a host with an empty port.
    #[must_use]
    pub fn or_host(address: &'a str) -> Self {
        Self::parse(address).unwrap_or(Self { host: address, port: "" })
    }

    /// The host without brackets.
    #[must_use]
    pub fn bare_host(self) -> &'a str {
        self.host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(self.host)
    }

    /// The host, if it is an IP address. Java adds a zone to an IPv6 address, as in `fd00::5%eth0`. That names an interface of
    /// the writer's host, so it is dropped. A link-local address means nothing without it, and gives `None`.
    #[must_use]
    pub fn ip(self) -> Option<IpAddr> {
        match self.bare_host().split_once('%') {
            Some((ip, _)) => {
                ip.parse::<Ipv6Addr>().ok().filter(|ip| !ip.is_unicast_link_local()).map(IpAddr::V6)
            }
            None => self.bare_host().parse().ok(),
        }
    }

    /// The address, if it takes no lookup.
    #[must_use]
    pub fn socket_address(self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.ip()?, self.port_number()?))
    }

    /// The port, if it is a number up to 65535.
    #[must_use]
    pub fn port_number(self) -> Option<u16> {
        self.port.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_hosts_need_no_brackets() {
        for address in ["[::1]:80", "::1:80"] {
            let parts = HostPort::parse(address).unwrap();
            assert_eq!((parts.ip(), parts.port_number()), ("::1".parse().ok(), Some(80)), "{address}");
        }
    }

    #[test]
    fn zone_is_dropped_unless_the_address_needs_it() {
        let read = |address| HostPort::or_host(address).socket_address();
        for address in ["[fd00:0:0:0:0:0:0:5%eth0]:80", "fd00:0:0:0:0:0:0:5%eth0:80", "[fd00::5%2]:80"] {
            assert_eq!(read(address), "[fd00::5]:80".parse().ok(), "{address}");
        }
        assert_eq!(["[fe80::1%eth0]:80", "10.0.0.1%eth0:80", "a%b:80"].map(read), [None; 3]);
    }

    #[test]
    fn invalid_parts_keep_their_text() {
        let parts = HostPort::parse("[a:065536").unwrap();
        assert_eq!(
            (parts.bare_host(), parts.port, parts.ip(), parts.port_number()),
            ("[a", "065536", None, None)
        );
        assert_eq!((HostPort::parse("a"), HostPort::or_host("a").host), (None, "a"));
    }
}
