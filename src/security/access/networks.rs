//! A list of IP networks in a setting.

use crate::util::text;
use ipnet::IpNet;
use std::net::IpAddr;
use storage::access::Networks;
use storage::overrides::Network;

/// Parses networks such as `10.0.0.0/8` and single addresses, separated by `,` or `;`.
pub(crate) fn parse_networks(text: &str) -> Result<Networks, String> {
    let parse = |part: &str| match part.parse().or_else(|_| part.parse::<IpAddr>().map(IpNet::from)) {
        Ok(network) => Ok(Network { address: IpNet::network(&network), prefix: network.prefix_len() }),
        Err(_) => Err(format!("'{part}' is neither an IP address nor a network such as 10.0.0.0/8")),
    };
    // Empty items are errors: an empty list allows every address.
    text::ascii_punctuation(text).split_terminator(text::LIST_SEPARATORS).map(text::trim).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_families_match_and_invalid_lists_are_rejected() {
        let networks = parse_networks("10.0.0.0/8; 192.168.1.1,fd00::/8").unwrap();
        let has = |address: &str| networks.contains(address.parse().unwrap());
        assert!(["10.255.0.1", "::ffff:10.0.0.1", "192.168.1.1", "fd12::1"].into_iter().all(has));
        assert!(!["11.0.0.1", "192.168.1.2", "::1"].into_iter().any(has));
        assert!([",", "10.0.0.0/33", "brokers"].iter().all(|text| parse_networks(text).is_err()));
    }

    #[test]
    fn lists_of_the_same_networks_are_equal() {
        let networks = parse_networks("::1;10.1.2.3/8,10.0.0.0/8").unwrap();
        assert_eq!(networks.to_string(), "10.0.0.0/8,::1/128");
        assert_eq!(networks.to_string().parse(), Ok(networks));
    }
}
