//! Addresses as people write them, and the ports of a node.

use crate::text::{ascii_punctuation, list};
use raft::{check_address, check_peer_address};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// RocketMQ's port.
pub const DEFAULT_PORT: u16 = 9876;
/// The peer port is this much above the RocketMQ port, unless it is set.
pub const PEER_PORT_DISTANCE: u16 = 100;
/// The HTTP port is this much above the RocketMQ port, unless it is set.
pub const HTTP_PORT_DISTANCE: u16 = 200;

/// Reads an address to listen on: `IP:PORT`, or a name of this host and a port.
///
/// # Errors
/// The text is something else, or the name has no address.
pub fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    let text = &ascii_punctuation(text);
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    check_address(text)?;
    let found = text.to_socket_addrs().map_err(|e| format!("'{text}' cannot be resolved: {e}"))?;
    let found: Vec<SocketAddr> = found.collect();
    // Brokers and clients of RocketMQ use IPv4 unless they are configured otherwise.
    let chosen = found.iter().find(|address| address.is_ipv4()).or(found.first());
    chosen.copied().ok_or_else(|| format!("'{text}' has no address"))
}

/// Reads an address that a node publishes; an empty text stands for none. Only its users resolve the name.
///
/// # Errors
/// The text is not one address that others can connect to.
pub fn parse_advertised(text: &str) -> Result<String, String> {
    let text = &ascii_punctuation(text);
    if !text.is_empty() {
        check_address(text)?;
        if text.contains([';', ',', '/']) || check_peer_address(text).is_err() {
            return Err(format!("'{text}' is not one host and port that others can connect to"));
        }
    }
    Ok(text.to_owned())
}

/// Reads the host of an address to listen on: an IP address, or a name of this host.
///
/// # Errors
/// As [`parse_listen`].
pub(super) fn parse_host(text: &str) -> Result<IpAddr, String> {
    text.parse().or_else(|_| parse_listen(&format!("{text}:0")).map(|address| address.ip()))
}

/// The default of a further port: the same IP address, `distance` ports on. Port 0 (any free one) gives port 0.
///
/// # Errors
/// There is no such port; `key` names the setting that helps.
pub(super) fn beside(listen: SocketAddr, distance: u16, key: &str) -> Result<SocketAddr, String> {
    let port = match listen.port() {
        0 => Some(0),
        port => port.checked_add(distance),
    };
    let port = port.ok_or_else(|| {
        format!(
            "the RocketMQ port {} + {distance} is no port: choose a lower one, or set {key}",
            listen.port()
        )
    })?;
    Ok(SocketAddr::new(listen.ip(), port))
}

/// Checks that no two ports of a node are the same.
///
/// # Errors
/// Names the two.
pub(super) fn check_distinct(ports: [(&str, SocketAddr); 3]) -> Result<(), String> {
    for (number, (name, a)) in ports.iter().enumerate() {
        for (other, b) in ports.iter().skip(number + 1) {
            let same_host = a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified();
            if same_host && a.port() == b.port() && a.port() != 0 {
                return Err(format!(
                    "{name} ({a}) and {other} ({b}) are one port: by default the peer port is the RocketMQ port + \
                     {PEER_PORT_DISTANCE} and the HTTP port the RocketMQ port + {HTTP_PORT_DISTANCE}; set peerListen or \
                     httpListen to another one"
                ));
            }
        }
    }
    Ok(())
}

/// A list of `host:port`, separated by `,` or `;` as RocketMQ's own tools write it.
///
/// # Errors
/// A part is no address, or stands twice.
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
    fn names_of_this_host_are_resolved() {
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
