//! A TCP proxy in front of a node, for brokers or peers, that a test can block.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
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
    shared: Mutex<ProxyState>,
    changed: Condvar,
}

struct ProxyState {
    state: State,
    /// Processes that are blocked even while the proxy is open.
    blocked_processes: BTreeSet<u32>,
    streams: Vec<TcpStream>,
    /// The forwarded bytes, once a test has enabled recording.
    recorded: Option<Vec<u8>>,
}

impl TcpProxy {
    pub(crate) fn to(node: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let forwarder = Arc::new(Forwarder {
            to: node,
            shared: Mutex::new(ProxyState {
                state: State::Open,
                blocked_processes: BTreeSet::new(),
                streams: Vec::new(),
                recorded: None,
            }),
            changed: Condvar::new(),
        });
        let accepting = forwarder.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let forwarder = accepting.clone();
                std::thread::spawn(move || forwarder.connect(client));
            }
        });
        Self { address, forwarder }
    }

    pub(crate) fn set(&self, state: State) {
        let mut shared = self.forwarder.shared.lock().unwrap();
        shared.state = state;
        if state == State::Closed {
            for stream in shared.streams.drain(..) {
                // This fails if the peer has already closed the connection.
                let _ = stream.shutdown(Shutdown::Both);
            }
        }
        self.forwarder.changed.notify_all();
    }

    /// Blocks or unblocks the connections from one process.
    pub(crate) fn set_blocked(&self, process: u32, blocked: bool) {
        let mut shared = self.forwarder.shared.lock().unwrap();
        if blocked {
            shared.blocked_processes.insert(process);
        } else {
            shared.blocked_processes.remove(&process);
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
    fn wait_until_open(&self, origin: &Origin) -> bool {
        loop {
            // Check without holding the lock: it can be slow, and must not stall other connections.
            let processes = self.shared.lock().unwrap().blocked_processes.clone();
            let is_blocked = processes.iter().any(|process| origin.is(*process));
            let shared = self.shared.lock().unwrap();
            if shared.blocked_processes != processes {
                continue;
            }
            if shared.state == State::Closed || (shared.state == State::Open && !is_blocked) {
                return shared.state == State::Open;
            }
            drop(self.changed.wait(shared).unwrap());
        }
    }

    fn connect(self: Arc<Self>, client: TcpStream) {
        let (Ok(peer), Ok(local)) = (client.peer_addr(), client.local_addr()) else { return };
        let origin = Origin { ports: [peer.port(), local.port()], known: Mutex::default() };
        if !self.wait_until_open(&origin) {
            return;
        }
        let Ok(server) = TcpStream::connect(self.to) else { return };
        {
            let mut shared = self.shared.lock().unwrap();
            if shared.state == State::Closed {
                return;
            }
            shared.streams.extend([client.try_clone().unwrap(), server.try_clone().unwrap()]);
        }
        let from_client = client.try_clone().unwrap();
        let to_server = server.try_clone().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| self.forward(&origin, from_client, to_server));
            self.forward(&origin, server, client);
        });
    }

    fn forward(&self, origin: &Origin, mut from: TcpStream, mut to: TcpStream) {
        let mut bytes = [0; 16 << 10];
        loop {
            let read = from.read(&mut bytes).unwrap_or(0);
            if let Some(recorded) = &mut self.shared.lock().unwrap().recorded {
                recorded.extend_from_slice(&bytes[..read]);
            }
            if !self.wait_until_open(origin) || read == 0 || to.write_all(&bytes[..read]).is_err() {
                let _ = from.shutdown(Shutdown::Both);
                let _ = to.shutdown(Shutdown::Both);
                return;
            }
        }
    }
}

/// Where a connection comes from.
struct Origin {
    /// Source and destination ports.
    ports: [u16; 2],
    /// Cached results of [`Origin::is`].
    known: Mutex<BTreeMap<u32, bool>>,
}

impl Origin {
    /// Returns whether `process` opened the connection. Assumes that it did if the socket is already closed.
    fn is(&self, process: u32) -> bool {
        let holds = |socket: String| {
            let files = std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
            files.filter_map(|file| std::fs::read_link(file.path()).ok()).any(|to| to.as_os_str() == &*socket)
        };
        *self.known.lock().unwrap().entry(process).or_insert_with(|| self.socket().is_none_or(holds))
    }

    /// The socket of the connecting side, as `/proc/PID/fd` shows it.
    fn socket(&self) -> Option<String> {
        let [source, destination] = self.ports.map(|port| format!(":{port:04X}"));
        // The kernel may skip a line while other sockets come and go.
        (0..3).find_map(|_| {
            let table = BufReader::new(std::fs::File::open("/proc/net/tcp").unwrap());
            table.lines().map(Result::unwrap).find_map(|line| {
                let fields: Vec<_> = line.split_whitespace().collect();
                let matches = fields[1].ends_with(&source) && fields[2].ends_with(&destination);
                (matches && fields[9] != "0").then(|| format!("socket:[{}]", fields[9]))
            })
        })
    }
}
