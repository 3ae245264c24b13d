//! A list of IP networks in a setting.

use crate::util::text;
use ipnet::IpNet;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Networks such as `10.0.0.0/8` and single addresses, separated by `,` or `;`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Networks(Vec<IpNet>);

impl Networks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Treats `::ffff:a.b.c.d`, which is how an IPv6 listener sees an IPv4 peer, as the IPv4 address.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address.to_canonical()))
    }
}

impl FromStr for Networks {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |part: &str| {
            let network = part.parse().or_else(|_| part.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| format!("'{part}' is neither an IP address nor a network such as 10.0.0.0/8"))
        };
        // Empty items are errors: an empty list allows every address.
        let text = text::ascii_punctuation(text);
        let parts = text.split_terminator(text::LIST_SEPARATORS).map(text::trim);
        parts.map(parse).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for Networks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(IpNet::to_string).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_families_match_and_invalid_lists_are_rejected() {
        let networks: Networks = "10.0.0.0/8; 192.168.1.1,fd00::/8".parse().unwrap();
        let has = |address: &str| networks.contains(address.parse().unwrap());
        assert!(["10.255.0.1", "::ffff:10.0.0.1", "192.168.1.1", "fd12::1"].into_iter().all(has));
        assert!(!["11.0.0.1", "192.168.1.2", "::1"].into_iter().any(has));
        assert!([",", "10.0.0.0/33", "brokers"].iter().all(|text| text.parse::<Networks>().is_err()));
    }
}
