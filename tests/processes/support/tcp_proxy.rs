//! A TCP proxy in front of a node, for brokers or peers, that a test can block.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

/// How the proxy treats its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Forwards all traffic.
    Open,
    /// Holds back all traffic, including closes.
    Blocked,
    /// Closes all existing and new connections.
    Closed,
}

/// Accepts connections for a node and forwards traffic in both directions.
pub(crate) struct TcpProxy {
    pub(crate) address: SocketAddr,
    forwarder: Arc<Forwarder>,
}

struct Forwarder {
    to: SocketAddr,
    reads_handshake: bool,
    shared: Mutex<ProxyState>,
    changed: Condvar,
}

struct ProxyState {
    state: State,
    /// The ids of the nodes that are blocked even while the proxy is open.
    blocked_callers: BTreeSet<u64>,
    streams: Vec<TcpStream>,
    /// The forwarded bytes, once a test has enabled recording.
    recorded: Option<Vec<u8>>,
}

impl TcpProxy {
    pub(crate) fn to(node: SocketAddr) -> Self {
        Self::start(node, false)
    }

    /// A proxy that learns each caller's id from the peer handshake, so that it can block single nodes.
    pub(crate) fn to_peer_port(node: SocketAddr) -> Self {
        Self::start(node, true)
    }

    fn start(node: SocketAddr, reads_handshake: bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let forwarder = Arc::new(Forwarder {
            to: node,
            reads_handshake,
            shared: Mutex::new(ProxyState {
                state: State::Open,
                blocked_callers: BTreeSet::new(),
                streams: Vec::new(),
                recorded: None,
            }),
            changed: Condvar::new(),
        });
        let accepting = forwarder.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let forwarder = accepting.clone();
                std::thread::spawn(move || forwarder.connect(&client));
            }
        });
        Self { address, forwarder }
    }

    pub(crate) fn set(&self, state: State) {
        let mut shared = self.forwarder.shared.lock().unwrap();
        shared.state = state;
        if state == State::Closed {
            close(&std::mem::take(&mut shared.streams));
        }
        self.forwarder.changed.notify_all();
    }

    /// Blocks or unblocks the connections from the node with this id.
    pub(crate) fn set_blocked(&self, caller: usize, blocked: bool) {
        assert!(self.forwarder.reads_handshake, "this proxy does not know its callers");
        let mut shared = self.forwarder.shared.lock().unwrap();
        if blocked {
            shared.blocked_callers.insert(caller as u64);
        } else {
            shared.blocked_callers.remove(&(caller as u64));
        }
        self.forwarder.changed.notify_all();
    }

    /// Returns the bytes forwarded since the last call. The first call enables recording.
    pub(crate) fn record(&self) -> Vec<u8> {
        self.forwarder.shared.lock().unwrap().recorded.replace(Vec::new()).unwrap_or_default()
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.set(State::Closed);
    }
}

impl Forwarder {
    /// Waits while the connection is blocked. Returns false if the proxy is closed.
    fn wait_until_open(&self, caller: Option<u64>) -> bool {
        let is_blocked = |shared: &mut ProxyState| match shared.state {
            State::Open => caller.is_some_and(|id| shared.blocked_callers.contains(&id)),
            State::Blocked => true,
            State::Closed => false,
        };
        self.changed.wait_while(self.shared.lock().unwrap(), is_blocked).unwrap().state == State::Open
    }

    /// An error only ends this connection.
    fn connect(&self, client: &TcpStream) -> io::Result<()> {
        if !self.wait_until_open(None) {
            return Ok(());
        }
        let server = &TcpStream::connect(self.to)?;
        {
            let mut shared = self.shared.lock().unwrap();
            if shared.state == State::Closed {
                return Ok(());
            }
            shared.streams.extend([client.try_clone().unwrap(), server.try_clone().unwrap()]);
        }
        let forwarded = self.forward_both_ways(client, server);
        close([client, server]);
        forwarded
    }

    fn forward_both_ways(&self, mut client: &TcpStream, server: &TcpStream) -> io::Result<()> {
        let (mut caller, mut hello) = (None, Vec::new());
        if self.reads_handshake {
            // The challenge is only a nonce, so a blocked caller learns nothing from it.
            client.write_all(&read_frame(server)?)?;
            hello = read_frame(client)?;
            caller = Some(raft::claimed_caller(&hello[size_of::<u32>()..])?);
        }
        std::thread::scope(|scope| {
            scope.spawn(|| {
                self.forward(caller, hello.as_slice().chain(client), server);
                close([client, server]);
            });
            self.forward(caller, server, client);
            close([client, server]);
        });
        Ok(())
    }

    fn forward(&self, caller: Option<u64>, mut from: impl Read, mut to: &TcpStream) {
        let mut bytes = [0; 16 << 10];
        loop {
            let read = from.read(&mut bytes).unwrap_or(0);
            if let Some(recorded) = &mut self.shared.lock().unwrap().recorded {
                recorded.extend_from_slice(&bytes[..read]);
            }
            if !self.wait_until_open(caller) || read == 0 || to.write_all(&bytes[..read]).is_err() {
                return;
            }
        }
    }
}

fn close<'a>(streams: impl IntoIterator<Item = &'a TcpStream>) {
    for stream in streams {
        // This fails if the peer has already closed the connection.
        let _ = stream.shutdown(Shutdown::Both);
    }
}

/// Reads a handshake message, including its length prefix.
fn read_frame(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; size_of::<u32>()];
    stream.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    stream.take(u32::from_be_bytes(length).into()).read_to_end(&mut frame)?;
    Ok(frame)
}
