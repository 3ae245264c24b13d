//! Binds a node's ports.

use super::RunError;
use crate::rocketmq_port::{ACCEPT_QUEUE, ClientPort, Port, dual_stack};
use rustix::io::Errno;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use tokio::net::TcpListener;

/// Who uses each port, and the setting that moves it.
const CLIENTS: [&str; 2] = ["brokers and clients", "bindAddress and listenPort (--listen)"];
const PEERS: [&str; 2] = ["the other nodes", "peerListen (--peer-listen)"];
const HTTP: [&str; 2] = ["HTTP", "httpListen (--http-listen)"];

const PRIVILEGED_PORTS: u16 = 1024;

/// A node's bound ports.
#[derive(Debug)]
pub struct Listeners {
    /// For brokers and clients: open while the node is ready.
    pub clients: Port,
    /// For the other nodes.
    pub peers: TcpListener,
    /// For operators: health, metrics, JSON API. `None` disables HTTP.
    pub http: Option<TcpListener>,
}

impl Listeners {
    /// Binds the three ports.
    ///
    /// # Errors
    /// A port is in use, or its address does not belong to this host. The message names the port.
    pub fn bind(clients: SocketAddr, peers: SocketAddr, http: SocketAddr) -> Result<Self, RunError> {
        Self::try_bind([clients, peers, http]).map_err(|(_, error)| error)
    }

    /// Like [`Listeners::bind`], but also returns the kind of the system's error.
    pub(crate) fn try_bind([clients, peers, http]: [SocketAddr; 3]) -> Result<Self, (ErrorKind, RunError)> {
        let failed = |users, address| move |error: io::Error| (error.kind(), refusal(users, address, &error));
        Ok(Self {
            clients: Port::bind(clients).map_err(failed(CLIENTS, clients))?,
            peers: listen(peers).map_err(failed(PEERS, peers))?,
            http: Some(listen(http).map_err(failed(HTTP, http))?),
        })
    }

    /// Checks that this process may bind the addresses. A running node has them, and the system checks last whether they are free.
    pub(crate) fn rehearse(addresses: [SocketAddr; 3]) -> Result<(), RunError> {
        [CLIENTS, PEERS, HTTP].into_iter().zip(addresses).try_for_each(|(users, address)| {
            match dual_stack::bind(address, |socket, address| socket.bind(address)) {
                Err(error) if error.kind() != ErrorKind::AddrInUse => Err(refusal(users, address, &error)),
                _ => Ok(()),
            }
        })
    }

    /// Takes over ports that are already bound.
    pub(crate) fn on([clients, peers, http]: [Port; 3]) -> Result<Self, RunError> {
        let open =
            |users, mut port: Port| port.listen().map_err(|error| refusal(users, port.address(), &error));
        Ok(Self { clients, peers: open(PEERS, peers)?, http: Some(open(HTTP, http)?) })
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    dual_stack::bind(address, |socket, address| {
        // A restarted node must not wait for the previous process's connections to leave TIME_WAIT.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(ACCEPT_QUEUE)
    })
}

fn refusal([users, setting]: [&str; 2], address: SocketAddr, error: &io::Error) -> RunError {
    let advice = match (error.kind(), Errno::from_io_error(error)) {
        (ErrorKind::AddrInUse, _) => {
            format!("stop the program that has this port; to move this port, set {setting}")
        }
        (ErrorKind::AddrNotAvailable, _) => format!(
            "{} is not an address of this host: set {setting} to one that is, or to 0.0.0.0",
            address.ip()
        ),
        (ErrorKind::PermissionDenied, _) if address.port() < PRIVILEGED_PORTS => {
            format!(
                "a port below {PRIVILEGED_PORTS} needs root or CAP_NET_BIND_SERVICE; to move this port, set {setting}"
            )
        }
        (ErrorKind::PermissionDenied, _) => {
            "a security module such as SELinux forbids it: allow this port there".to_owned()
        }
        (_, Some(Errno::AFNOSUPPORT)) => format!("this host has no IPv6: set {setting} to an IPv4 address"),
        (_, Some(Errno::MFILE)) => "raise `ulimit -n`".to_owned(),
        _ => format!("check {setting}"),
    };
    RunError::Listen(format!("for {users} on {address}: {error}; {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bind_error_names_the_port() {
        let any = "127.0.0.1:0".parse().unwrap();
        let taken = Listeners::bind(any, any, any).unwrap().clients;
        let at = taken.address();
        let refused = Listeners::bind(any, at, any).err().unwrap().to_string();
        assert!(refused.starts_with(&format!("cannot listen: for the other nodes on {at}: ")), "{refused}");
        assert!(refused.ends_with("set peerListen (--peer-listen)"), "{refused}");
    }

    #[test]
    fn only_a_fault_of_the_port_advises_another_port() {
        for (errno, port, cure) in [
            (Errno::ADDRNOTAVAIL, 9876, "192.0.2.1 is not an address of this host"),
            (Errno::ACCESS, 80, "CAP_NET_BIND_SERVICE"),
            (Errno::ACCESS, 9876, "SELinux"),
            (Errno::AFNOSUPPORT, 9876, "no IPv6"),
            (Errno::MFILE, 9876, "ulimit -n"),
        ] {
            let text = refusal(CLIENTS, ([192, 0, 2, 1], port).into(), &errno.into()).to_string();
            assert!(text.contains(cure) && text.contains("move this port") == (port == 80), "{text}");
        }
    }
}
