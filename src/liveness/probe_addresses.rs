//! Where a node may send probes. A registration must not be able to make it call a third host.

use core::net::{IpAddr, SocketAddr};
use parking_lot::Mutex;
use raft::NodeId;
use std::time::Duration;
use storage::HostPort;
use storage::command::Origin;
use tokio::time::Instant;

/// Reading the interfaces takes system calls, and a laptop's addresses change.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// Returns the address to probe for a broker that connects from `peer` and has `registered` an address. That must be
/// on the host that it connects from. Over loopback, this is the node's own host, under any address that `is_own`.
pub(super) fn probe_address(
    registered: &str,
    peer: IpAddr,
    is_own: impl FnOnce(IpAddr) -> bool,
) -> Option<SocketAddr> {
    socket_address(registered).filter(|to| to.ip() == peer || (peer.is_loopback() && is_own(to.ip())))
}

/// Like [`probe_address`], for a broker that this node knows from the tables. Loopback means another host to every node,
/// so only the node that took such a registration may dial.
pub(super) fn address_by_origin(
    registered: &str,
    origin: &Origin,
    this_node: NodeId,
    is_own: impl FnOnce(IpAddr) -> bool,
) -> Option<SocketAddr> {
    let peer = origin.ip()?;
    probe_address(registered, peer, is_own).filter(|_| !peer.is_loopback() || origin.node == this_node)
}

/// Brokers write IPv6 addresses with or without brackets.
fn socket_address(text: &str) -> Option<SocketAddr> {
    let parts = HostPort::parse(text)?;
    Some(SocketAddr::new(parts.ip()?.to_canonical(), parts.port_number()?))
}

/// The addresses of this host's interfaces, and when they were read.
#[derive(Debug, Default)]
pub(super) struct OwnAddresses(Mutex<Option<(Instant, Vec<IpAddr>)>>);

impl OwnAddresses {
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let mut known = self.0.lock();
        known.take_if(|(read, _)| read.elapsed() >= READ_AGAIN_AFTER);
        let (_, addresses) = known.get_or_insert_with(|| {
            let interfaces = if_addrs::get_if_addrs()
                .inspect_err(|error| tracing::debug!(%error, "failed to list this host's addresses"));
            (Instant::now(), interfaces.iter().flatten().map(if_addrs::Interface::ip).collect())
        });
        addresses.contains(&address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_brokers_write_them() {
        for (text, address) in [
            ("[fd00::1]:1", "[fd00::1]:1"),
            ("fd00:0:0:0:0:0:0:1:1", "[fd00::1]:1"),
            ("[fd00:0:0:0:0:0:0:1%eth0]:1", "[fd00::1]:1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            assert_eq!(socket_address(text), Some(address.parse().unwrap()));
        }
        assert_eq!(["broker-a:1", "10.0.0.1", "10.0.0.1:70000"].map(socket_address), [None; 3]);
    }

    #[test]
    fn only_the_host_that_a_broker_connects_from_is_probed() {
        let own: IpAddr = "10.0.0.1".parse().unwrap();
        for (registered, peer, expected) in [
            ("10.0.0.2:1", "10.0.0.2", true),
            ("10.0.0.1:1", "127.0.0.1", true),
            ("10.0.0.1:1", "::1", true),
            ("10.0.0.2:1", "127.0.0.1", false),
            ("10.0.0.1:1", "10.0.0.2", false),
            ("127.0.0.1:1", "10.0.0.2", false),
        ] {
            let address = probe_address(registered, peer.parse().unwrap(), |ip| ip == own);
            assert_eq!(address.is_some(), expected, "{registered} from {peer}");
        }
    }

    #[test]
    fn origin_admits_only_the_host_that_registered() {
        for (registered, peer, node, expected) in [
            ("10.0.0.2:1", "10.0.0.2:5000", 2, true),
            ("10.0.0.2:1", "me@example@10.0.0.2:5000", 2, true),
            ("10.0.0.3:1", "10.0.0.3:1@10.0.0.2:5000", 1, false),
            ("127.0.0.1:1", "127.0.0.1:5000", 1, true),
            ("127.0.0.1:1", "127.0.0.1:5000", 2, false),
            ("10.0.0.2:1", "", 1, false),
        ] {
            let origin = Origin { node, peer: peer.into(), unix_ms: 0 };
            assert_eq!(
                address_by_origin(registered, &origin, 1, |_| false).is_some(),
                expected,
                "{origin:?}"
            );
        }
    }

    #[test]
    fn own_addresses_are_those_of_the_interfaces() {
        let own = OwnAddresses::default();
        assert!(own.contains([127, 0, 0, 1].into()) && !own.contains([203, 0, 113, 77].into()));
    }
}
