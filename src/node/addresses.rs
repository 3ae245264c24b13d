//! The addresses that a node publishes: where clients and operators reach it.

use std::net::SocketAddr;
use storage::command::{MemberAddresses, Name};

/// The addresses that the settings name; each is empty if it follows from where the node listens.
#[derive(Debug, Clone, Default)]
pub struct Advertised {
    /// `advertiseAddress`.
    pub client: String,
    /// `advertiseHttpAddress`.
    pub http: String,
}

impl Advertised {
    /// What a node publishes that listens at `client` and `http`, and that the other nodes reach at `peer`.
    pub(super) fn or_else(
        &self,
        client: SocketAddr,
        http: Option<SocketAddr>,
        peer: Option<&str>,
    ) -> MemberAddresses {
        // A node alone has its peer port on loopback. That says nothing to other hosts, if they can ask for the list.
        let is_local = http.is_none_or(|http| http.ip().is_loopback());
        let peer = peer.filter(|peer| is_local || !peer.starts_with("127."));
        let choose = |advertised: &str, listens: SocketAddr| -> Name {
            match peer.and_then(|peer| peer.rsplit_once(':')) {
                _ if !advertised.is_empty() => advertised.into(),
                Some((host, _)) if listens.ip().is_unspecified() => {
                    format!("{host}:{}", listens.port()).into()
                }
                _ => listens.to_string().into(),
            }
        };
        MemberAddresses {
            client: choose(&self.client, client),
            http: http.map(|http| choose(&self.http, http)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_goes_first_and_the_host_of_the_peer_address_replaces_a_wildcard() {
        let of = |advertised: Advertised| {
            let (client, http) = ("0.0.0.0:9876".parse().unwrap(), "127.0.0.1:10076".parse().ok());
            let found = advertised.or_else(client, http, Some("[fd00::1]:9976"));
            format!("{} {}", found.client, found.http.unwrap())
        };
        assert_eq!(of(Advertised::default()), "[fd00::1]:9876 127.0.0.1:10076");
        assert_eq!(of(Advertised { client: "a:1".into(), http: "b:2".into() }), "a:1 b:2");
    }
}
