//! Compares addresses as the network would, as far as that is possible without DNS.

use std::net::IpAddr;
use storage::HostPort;

/// Returns the same text for all spellings of a host name or IP address.
pub(crate) fn canonical_host(host: &str) -> String {
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let (ip, interface) = bare.split_at(bare.find('%').unwrap_or(bare.len()));
    match ip.parse::<IpAddr>() {
        Ok(ip) => format!("[{}{interface}]", ip.to_canonical()),
        Err(_) => host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase(),
    }
}

/// Returns the same text for all spellings of a `host:port`. Any other text stays as it is.
pub(crate) fn canonical(address: &str) -> String {
    let parts = HostPort::parse(address).and_then(|parts| Some((parts.host, parts.port_number()?)));
    parts.map_or_else(|| address.to_owned(), |(host, port)| format!("{}:{port}", canonical_host(host)))
}

/// Returns whether a `host:port` names loopback.
pub(crate) fn is_loopback(address: &str) -> bool {
    let host = canonical_host(HostPort::or_host(address).host);
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns why no client can connect to a broker's address, or `None` if it is plausible.
pub(crate) fn unusable(address: &str) -> Option<&'static str> {
    let Some(parts) = HostPort::parse(address) else { return Some("has no port") };
    if parts.port_number().is_none_or(|port| port == 0) {
        return Some("has a port that is not between 1 and 65535");
    }
    let bare = parts.bare_host();
    if parts.ip().is_some_and(|ip| ip.is_unspecified()) {
        return Some("is a wildcard address");
    }
    let is_name = |c: char| c.is_alphanumeric() || "-_.:%".contains(c);
    (bare.is_empty() || !bare.chars().all(is_name)).then_some("has no host")
}

pub(crate) fn is_same(a: &str, b: &str) -> bool {
    a == b || a.contains(':') && b.contains(':') && canonical(a) == canonical(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connectable_addresses_are_plausible() {
        for address in [
            "10.0.0.1:10911",
            "broker-a.example:1",
            "[::1]:65535",
            "::1:10911",
            "[fe80::1%eth0]:1",
            "größe_1:2",
        ] {
            assert_eq!(unusable(address), None, "{address}");
        }
        for address in [
            "",
            "a",
            "a;b",
            ":1",
            "0.0.0.0:10911",
            "[::]:1",
            "a:0",
            "a:99999",
            "a:x",
            "a b:1",
            "a;b:1",
            "a\n:1",
        ] {
            assert!(unusable(address).is_some(), "{address}");
        }
    }

    #[test]
    fn only_the_spelling_is_ignored() {
        for (a, b) in [
            ("A.example.:1", "a.example:01"),
            ("[FD00::1]:1", "fd00:0:0:0:0:0:0:1:1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            assert!(is_same(a, b), "{a}");
        }
        for (a, b) in [("a:1", "a:2"), ("[fe80::1%a]:1", "[fe80::1%b]:1"), ("master@A", "master@a")] {
            assert!(!is_same(a, b), "{a}");
        }
    }
}
