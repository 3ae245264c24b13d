//! Binds a node's ports.

use super::RunError;
use crate::rocketmq_port::{ACCEPT_QUEUE, ClientPort, Port, dual_stack};
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;

/// Who uses each port, and the setting that moves it.
const CLIENTS: [&str; 2] = ["brokers and clients", "listenPort (--listen)"];
const PEERS: [&str; 2] = ["the other nodes", "peerListen (--peer-listen)"];
const HTTP: [&str; 2] = ["HTTP", "httpListen (--http-listen)"];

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
        Ok(Self {
            clients: Port::bind(clients).map_err(|error| refusal(CLIENTS, clients, &error))?,
            peers: listen(peers).map_err(|error| refusal(PEERS, peers, &error))?,
            http: Some(listen(http).map_err(|error| refusal(HTTP, http, &error))?),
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
    RunError::Listen(format!("for {users} on {address}: {error}; to move this port, set {setting}"))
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
}
