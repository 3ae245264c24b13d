//! The listening socket, which listens only while the node is ready. On Linux, it stays bound in between.

use super::socket::{self, ClientStream};
use crate::util::platform::BOUND_PORT_REFUSES;
use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// The listen backlog. After a restart, all of a node's clients connect at once. Java uses 1,024. The kernel
/// caps it at `net.core.somaxconn`.
pub(crate) const ACCEPT_QUEUE: u32 = 4_096;

/// The RocketMQ port: a [`Port`], or a simulated one.
pub trait ClientPort: Send + 'static {
    /// Refuses new connections once it is dropped. Accepted ones stay open.
    type Listener: ClientListener;

    /// The bound address.
    fn address(&self) -> SocketAddr;

    /// Starts listening.
    ///
    /// # Errors
    /// Another process has taken the port.
    fn listen(&mut self) -> io::Result<Self::Listener>;

    /// Makes a port without a listener refuse connections, and reserves it if the system can do both.
    fn keep(&mut self);
}

/// A listening [`ClientPort`].
pub trait ClientListener: Send + Sync {
    /// A connection.
    type Stream: ClientStream;

    /// Waits for a connection that is ready for use, and returns it with its peer.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;
}

/// A port that this process has bound. It accepts no connections until the server listens.
#[derive(Debug)]
pub struct Port {
    address: SocketAddr,
    /// `None` while the server is listening, or if the port could not be kept.
    reserved: Option<TcpSocket>,
}

impl Port {
    /// Binds the port. Port 0 picks any free one.
    ///
    /// # Errors
    /// The port is in use, or the address does not belong to this host.
    pub fn bind(mut address: SocketAddr) -> io::Result<Self> {
        let socket = reserve(address)?;
        address.set_port(socket.local_addr()?.port());
        Ok(Self { address, reserved: Some(socket) })
    }

    /// The bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl ClientPort for Port {
    type Listener = TcpListener;

    fn address(&self) -> SocketAddr {
        self.address
    }

    fn listen(&mut self) -> io::Result<TcpListener> {
        let socket = self.reserved.take().map_or_else(|| reserve(self.address), Ok)?;
        // Accepted connections inherit this, so that they do not block this node from binding again.
        socket.set_reuseaddr(true)?;
        socket.listen(ACCEPT_QUEUE)
    }

    fn keep(&mut self) {
        if !BOUND_PORT_REFUSES {
            self.reserved = None;
            return;
        }
        // If another process got there first, the next `listen` reports it.
        self.reserved = self.reserved.take().or_else(|| reserve(self.address).ok());
    }
}

impl ClientListener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            let (stream, peer) = Self::accept(self).await?;
            match socket::set_up(&stream) {
                Ok(()) => return Ok((stream, super::dual_stack::canonical(peer))),
                Err(error) => tracing::debug!(%peer, %error, "failed to set up a connection"),
            }
        }
    }
}

/// Binds without `SO_REUSEADDR`: a socket that has it and is not listening lets other such sockets bind the
/// same port. The option is set only during the bind, and only if an earlier listener's connections require
/// it.
fn reserve(address: SocketAddr) -> io::Result<TcpSocket> {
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

    fn any() -> SocketAddr {
        "127.0.0.1:0".parse().unwrap()
    }

    /// Binds the way std and Java's nameserver do.
    fn is_in_use(address: SocketAddr) -> bool {
        std::net::TcpListener::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    }

    async fn refuses(address: SocketAddr) -> bool {
        let refused = TcpStream::connect(address).await;
        refused.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs bound ports that refuse connections")]
    async fn port_stays_bound_and_accepts_only_while_listening() {
        let mut port = Port::bind(any()).unwrap();
        let at = port.address();
        let mut kept = Vec::new();
        for _ in 0..3 {
            assert!(refuses(at).await && is_in_use(at) && Port::bind(at).is_err());
            let listener = port.listen().unwrap();
            // One connection stays open, and one lingers in TIME_WAIT.
            for _ in 0..2 {
                kept.push((TcpStream::connect(at).await.unwrap(), listener.accept().await.unwrap().0));
            }
            let (client, accepted) = kept.pop().unwrap();
            drop(accepted);
            drop(client);
            assert!(is_in_use(at) && Port::bind(at).is_err());
            drop(listener);
            port.keep();
        }
        assert!(refuses(at).await);
        drop(port);
        Port::bind(at).unwrap().listen().unwrap();
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    async fn backlog_holds_hundreds_of_connections() {
        let mut port = Port::bind(any()).unwrap();
        let _listener = port.listen().unwrap();
        let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let mut waiting = Vec::new();
        for n in 0..allowed.trim().parse::<usize>().unwrap().min(400) {
            let connecting =
                tokio::time::timeout(Duration::from_secs(10), TcpStream::connect(port.address()));
            waiting.push(connecting.await.unwrap_or_else(|_| panic!("connection {n} timed out")).unwrap());
        }
    }
}
