//! The names under which an HTTP port on loopback answers. A web page can point its own name at loopback (DNS rebinding),
//! and the browser then lets it read the responses. But the request still carries that name.

use crate::api::PROGRAM_HEADER;
use crate::config::NodeConfig;
use crate::node::RunningNode;
use crate::util::address::{canonical_host, is_loopback};
use crate::util::dns;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};
use raft::util::on_thread;
use std::net::IpAddr;
use storage::HostPort;
use tokio::sync::OnceCell;

pub(super) struct HostNames {
    /// Whether the port is meant only for this machine. In a container, only the advertised address shows that.
    is_private: bool,
    /// The `host:port` addresses in this node's settings.
    configured: Vec<String>,
    of_machine: OnceCell<Vec<String>>,
}

impl HostNames {
    pub(super) fn new(running: &RunningNode, config: &NodeConfig) -> Self {
        let advertised = [&config.advertised.http, &config.advertised.client];
        let members = config.members.iter().map(|member| &member.address);
        Self {
            is_private: running.http_address.is_some_and(|address| address.ip().to_canonical().is_loopback())
                || is_loopback(&config.advertised.http),
            configured: members.chain(advertised).cloned().collect(),
            of_machine: OnceCell::new(),
        }
    }

    /// Returns whether the request may come from a web page of another site.
    pub(super) async fn is_foreign(&self, running: &RunningNode, headers: &HeaderMap) -> bool {
        // A browser always names a host.
        if !self.is_private || !headers.contains_key(header::HOST) || headers.contains_key(PROGRAM_HEADER) {
            return false;
        }
        let Some(host) = host_of(headers) else { return true };
        if is_literal(&host) || self.is_of_a_node(running, &host) {
            return false;
        }
        let lookup = async || on_thread(dns::machine_names).await.unwrap_or_default();
        !self.of_machine.get_or_init(lookup).await.iter().any(|name| canonical_host(name) == host)
    }

    fn is_of_a_node(&self, running: &RunningNode, host: &str) -> bool {
        let has_host =
            |address: &str| HostPort::parse(address).is_some_and(|parts| canonical_host(parts.host) == host);
        let table = running.node.table();
        self.configured.iter().any(|address| has_host(address))
            || running.node.status().members.iter().any(|known| {
                let published = table.addresses_of(known.member.id);
                has_host(&known.member.address)
                    || published
                        .is_some_and(|at| has_host(&at.client) || at.http.as_deref().is_some_and(has_host))
            })
    }
}

/// Returns the host of a request, in canonical form.
pub(super) fn host_of(headers: &HeaderMap) -> Option<String> {
    let authority = Authority::try_from(headers.get(header::HOST)?.as_bytes()).ok()?;
    Some(canonical_host(authority.host()))
}

/// Returns whether no DNS server has a say in what `host` means.
pub(super) fn is_literal(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}
