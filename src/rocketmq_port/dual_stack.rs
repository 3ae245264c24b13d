//! A wildcard address accepts both IPv4 and IPv6 connections, as in Java.

use socket2::SockRef;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::{TcpListener, TcpSocket};

/// Creates a socket and binds it to `address` with `bind`. `0.0.0.0` falls back to IPv4 if IPv6 is
/// unavailable.
pub(crate) fn bind<T>(
    address: SocketAddr,
    bind: impl Fn(TcpSocket, SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let over_ipv6 = |address| {
        let socket = TcpSocket::new_v6()?;
        SockRef::from(&socket).set_only_v6(false)?;
        bind(socket, address)
    };
    let over_ipv4 = || bind(TcpSocket::new_v4()?, address);
    match address {
        SocketAddr::V6(_) => over_ipv6(address),
        _ if address.ip().is_unspecified() => over_ipv6((Ipv6Addr::UNSPECIFIED, address.port()).into())
            .or_else(|error| {
                let bound = over_ipv4()?;
                tracing::info!("{address} accepts only IPv4 connections: {error}");
                Ok(bound)
            }),
        _ => over_ipv4(),
    }
}

/// Returns the listener's address, with `0.0.0.0` for a dual-stack listener.
pub(crate) fn local_address(listener: &TcpListener) -> io::Result<SocketAddr> {
    let address = listener.local_addr()?;
    let is_dual = address.ip() == Ipv6Addr::UNSPECIFIED && !SockRef::from(listener).only_v6()?;
    Ok(if is_dual { (Ipv4Addr::UNSPECIFIED, address.port()).into() } else { address })
}

/// Converts `::ffff:a.b.c.d`, which is how a dual-stack socket reports an IPv4 peer, to IPv4.
pub(crate) fn canonical(mut peer: SocketAddr) -> SocketAddr {
    peer.set_ip(peer.ip().to_canonical());
    peer
}
