//! The RocketMQ port: taken as long as the node runs, open while it is ready.

use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted: after a restart all clients of a node connect at the same moment. Java
/// lets 1,024 wait. The kernel allows at most `net.core.somaxconn`.
pub(crate) const ACCEPT_QUEUE: u32 = 4_096;

/// A port that this process has taken. It refuses connections until the server listens.
#[derive(Debug)]
pub struct Port {
    address: SocketAddr,
    /// `None` while the server listens, and when the port could not be taken again after that.
    taken: Option<TcpSocket>,
}

impl Port {
    /// Takes the port; port 0: any free one.
    ///
    /// # Errors
    /// Another process has it, or the address is not one of this host.
    pub fn bind(mut address: SocketAddr) -> io::Result<Self> {
        let socket = take(address)?;
        address.set_port(socket.local_addr()?.port());
        Ok(Self { address, taken: Some(socket) })
    }

    /// Where it is.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Opens it.
    pub(super) fn listen(&mut self) -> io::Result<TcpListener> {
        let socket = self.taken.take().map_or_else(|| take(self.address), Ok)?;
        // The connections inherit it: they must not keep the port from this node when it listens again.
        socket.set_reuseaddr(true)?;
        socket.listen(ACCEPT_QUEUE)
    }

    /// Closes it; connections that were accepted stay.
    pub(super) fn close(&mut self, listener: TcpListener) {
        drop(listener);
        self.keep();
    }

    /// Takes it again after its listener was dropped.
    pub(super) fn keep(&mut self) {
        // If another process was faster, the next `listen` says so.
        self.taken = self.taken.take().or_else(|| take(self.address).ok());
    }
}

/// Binds without `SO_REUSEADDR`: a socket that has it, and does not listen, lets other sockets that have it bind too. Only
/// connections of an earlier listener make it necessary, and then for the moment of binding.
fn take(address: SocketAddr) -> io::Result<TcpSocket> {
    super::dual_stack::bind(address, |socket, address| {
        match socket.bind(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                socket.set_reuseaddr(true)?;
                socket.bind(address)?;
                socket.set_reuseaddr(false)?;
            }
            bound => bound?,
        }
        Ok(socket)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::net::TcpStream;

    fn any() -> SocketAddr {
        "127.0.0.1:0".parse().unwrap()
    }

    /// As Java's nameserver binds, and std.
    fn is_taken(address: SocketAddr) -> bool {
        std::net::TcpListener::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    }

    async fn refuses(address: SocketAddr) -> bool {
        let refused = TcpStream::connect(address).await;
        refused.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }

    #[tokio::test]
    async fn it_is_taken_all_the_time_and_open_only_between_listen_and_close() {
        let mut port = Port::bind(any()).unwrap();
        let at = port.address();
        let mut kept = Vec::new();
        for _ in 0..3 {
            assert!(refuses(at).await && is_taken(at) && Port::bind(at).is_err());
            let listener = port.listen().unwrap();
            // One that stays, and one whose end the kernel remembers.
            for _ in 0..2 {
                kept.push((TcpStream::connect(at).await.unwrap(), listener.accept().await.unwrap().0));
            }
            let (client, accepted) = kept.pop().unwrap();
            drop(accepted);
            drop(client);
            assert!(is_taken(at) && Port::bind(at).is_err());
            port.close(listener);
        }
        assert!(refuses(at).await);
        drop(port);
        Port::bind(at).unwrap().listen().unwrap();
    }

    #[tokio::test]
    async fn hundreds_of_clients_may_come_at_once() {
        let mut port = Port::bind(any()).unwrap();
        let _listener = port.listen().unwrap();
        let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let mut waiting = Vec::new();
        for n in 0..allowed.trim().parse::<usize>().unwrap().min(400) {
            let connecting =
                tokio::time::timeout(Duration::from_secs(10), TcpStream::connect(port.address()));
            waiting
                .push(connecting.await.unwrap_or_else(|_| panic!("connection {n} found no place")).unwrap());
        }
    }
}
