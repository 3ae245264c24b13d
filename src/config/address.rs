//! Address parsing, and the default ports of a node.

use crate::util::dns;
use crate::util::text::{ascii_punctuation, list};
use raft::{check_address, check_peer_address};
use std::net::{IpAddr, SocketAddr};
use storage::HostPort;

/// The standard RocketMQ nameserver port.
pub(crate) const DEFAULT_PORT: u16 = 9876;
/// Offset of the default peer port from the RocketMQ port.
pub(crate) const PEER_PORT_DISTANCE: u16 = 100;
/// Offset of the default HTTP port from the RocketMQ port.
pub(crate) const HTTP_PORT_DISTANCE: u16 = 200;

/// Parses a listen address: `IP:PORT`, or a local hostname and a port.
///
/// # Errors
/// The address is malformed, or the hostname does not resolve.
pub(crate) fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    let text = &check_listen(text)?;
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let (host, port) = host_and_port(text)?;
    let found = dns::own_addresses(host).map_err(|e| format!("'{text}' cannot be resolved by DNS: {e}"))?;
    // RocketMQ brokers and clients use IPv4 by default.
    let chosen = found.iter().find(|address| address.is_ipv4()).or(found.first());
    chosen
        .map(|ip| SocketAddr::new(*ip, port))
        .ok_or_else(|| format!("'{text}' does not resolve to any address"))
}

/// Checks the form of a listen address, without resolving it.
pub(crate) fn check_listen(text: &str) -> Result<String, String> {
    let text = ascii_punctuation(text).to_string();
    if text.parse::<SocketAddr>().is_err() {
        check_address(&text)?;
        host_and_port(&text)?;
    }
    Ok(text)
}

fn host_and_port(text: &str) -> Result<(&str, u16), String> {
    let parts = HostPort::parse(text).and_then(|parts| Some((parts.host, parts.port_number()?)));
    parts.ok_or_else(|| format!("'{text}' is not HOST:PORT"))
}

/// Parses an advertised address. An empty string means none. The hostname is left for clients to resolve.
///
/// # Errors
/// The input is not a single address that others can connect to.
pub(crate) fn parse_advertised(text: &str) -> Result<String, String> {
    let text = &ascii_punctuation(text);
    if !text.is_empty() {
        check_address(text)?;
        if text.contains([';', ',', '/']) || check_peer_address(text).is_err() {
            return Err(format!("'{text}' is not a single HOST:PORT that others can connect to"));
        }
    }
    Ok(text.to_owned())
}

/// Parses the host part of a listen address: an IP address or a local hostname.
///
/// # Errors
/// See [`parse_listen`].
pub(super) fn parse_host(text: &str) -> Result<IpAddr, String> {
    text.parse().or_else(|_| parse_listen(&format!("{text}:0")).map(|address| address.ip()))
}

/// Returns `listen` with its port increased by `distance`. Port 0 (any free port) stays 0.
///
/// # Errors
/// The resulting port is out of range. The message suggests setting `key`.
pub(super) fn offset_port(listen: SocketAddr, distance: u16, key: &str) -> Result<SocketAddr, String> {
    let port = match listen.port() {
        0 => Some(0),
        port => port.checked_add(distance),
    };
    let port = port.ok_or_else(|| {
        format!(
            "the RocketMQ port {} + {distance} is out of range; choose a lower port, or set {key}",
            listen.port()
        )
    })?;
    Ok(SocketAddr::new(listen.ip(), port))
}

/// Checks that no two listeners of a node share a port.
///
/// # Errors
/// The message names the two listeners that conflict.
pub(super) fn check_distinct(ports: [(&str, SocketAddr); 3]) -> Result<(), String> {
    for (index, (name, a)) in ports.iter().enumerate() {
        for (other, b) in ports.iter().skip(index + 1) {
            let same_host = a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified();
            if same_host && a.port() == b.port() && a.port() != 0 {
                return Err(format!(
                    "{name} ({a}) and {other} ({b}) are the same; set peerListen or httpListen to a different port \
                     (they default to the RocketMQ port + {PEER_PORT_DISTANCE} and + {HTTP_PORT_DISTANCE})"
                ));
            }
        }
    }
    Ok(())
}

/// Parses a list of `host:port`, separated by `,` or by `;` as in RocketMQ's tools.
///
/// # Errors
/// An address is invalid or appears twice.
pub(crate) fn parse_nameservers(text: &str) -> Result<Vec<String>, String> {
    let mut addresses: Vec<String> = Vec::new();
    for part in list(text) {
        check_address(&part)?;
        if addresses.contains(&part) {
            return Err(format!("'{part}' appears twice in '{text}'"));
        }
        addresses.push(part);
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_hostnames_are_resolved() {
        assert!(parse_listen("localhost:9876").unwrap().ip().is_loopback());
        assert_eq!(parse_listen("[::1]:0").unwrap().to_string(), "[::1]:0");
        assert!(parse_host("localhost").unwrap().is_loopback());
        for (text, why) in [
            ("nowhere", "no port"),
            ("no such host:1", "no spaces"),
            ("no-such-host.invalid:1", "cannot be resolved"),
        ] {
            let error = parse_listen(text).unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
