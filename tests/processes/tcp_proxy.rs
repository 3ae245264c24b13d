//! A TCP proxy in front of a node, for brokers or for the other nodes. A test can block it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

/// What the proxy does with the bytes of its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// It forwards them.
    Open,
    /// It holds them back, and the ends of connections too.
    Blocked,
    /// It closes all connections, and new ones at once.
    Closed,
}

/// Accepts connections for a node and forwards the bytes of both sides.
pub(crate) struct TcpProxy {
    pub(crate) address: SocketAddr,
    inside: Arc<Inside>,
}

struct Inside {
    to: SocketAddr,
    shared: Mutex<Shared>,
    changed: Condvar,
}

struct Shared {
    state: State,
    /// Processes that it blocks, whatever its state.
    blocked_processes: BTreeSet<u32>,
    streams: Vec<TcpStream>,
    /// All that it has forwarded, if a test wants to know.
    recorded: Option<Vec<u8>>,
}

impl TcpProxy {
    pub(crate) fn to(node: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let inside = Arc::new(Inside {
            to: node,
            shared: Mutex::new(Shared {
                state: State::Open,
                blocked_processes: BTreeSet::new(),
                streams: Vec::new(),
                recorded: None,
            }),
            changed: Condvar::new(),
        });
        let accepting = inside.clone();
        std::thread::spawn(move || {
            for near in listener.incoming().map_while(Result::ok) {
                let inside = accepting.clone();
                std::thread::spawn(move || inside.connect(near));
            }
        });
        Self { address, inside }
    }

    pub(crate) fn set(&self, state: State) {
        let mut shared = self.inside.shared.lock().unwrap();
        shared.state = state;
        if state == State::Closed {
            for stream in shared.streams.drain(..) {
                // Fails when its peer has closed it.
                let _ = stream.shutdown(Shutdown::Both);
            }
        }
        self.inside.changed.notify_all();
    }

    /// Blocks one process, or treats it as all others again.
    pub(crate) fn set_blocked(&self, process: u32, blocked: bool) {
        let mut shared = self.inside.shared.lock().unwrap();
        if blocked {
            shared.blocked_processes.insert(process);
        } else {
            shared.blocked_processes.remove(&process);
        }
        self.inside.changed.notify_all();
    }

    /// What an eavesdropper has seen since the last such call.
    pub(crate) fn record(&self) -> Vec<u8> {
        self.inside.shared.lock().unwrap().recorded.replace(Vec::new()).unwrap_or_default()
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.set(State::Closed);
    }
}

impl Inside {
    /// Waits while it blocks this connection. `false`: it is closed.
    fn passes(&self, origin: &Origin) -> bool {
        loop {
            // Without the lock: the answer may take a while, and other connections must go on.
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

    fn connect(self: Arc<Self>, near: TcpStream) {
        let (Ok(peer), Ok(local)) = (near.peer_addr(), near.local_addr()) else { return };
        let origin = Origin { ports: [peer.port(), local.port()], known: Mutex::default() };
        if !self.passes(&origin) {
            return;
        }
        let Ok(far) = TcpStream::connect(self.to) else { return };
        {
            let mut shared = self.shared.lock().unwrap();
            if shared.state == State::Closed {
                return;
            }
            shared.streams.extend([near.try_clone().unwrap(), far.try_clone().unwrap()]);
        }
        let (from_near, to_far) = (near.try_clone().unwrap(), far.try_clone().unwrap());
        std::thread::scope(|scope| {
            scope.spawn(|| self.pass_on(&origin, from_near, to_far));
            self.pass_on(&origin, far, near);
        });
    }

    fn pass_on(&self, origin: &Origin, mut from: TcpStream, mut to: TcpStream) {
        let mut bytes = [0; 16 << 10];
        loop {
            let read = from.read(&mut bytes).unwrap_or(0);
            if let Some(recorded) = &mut self.shared.lock().unwrap().recorded {
                recorded.extend_from_slice(&bytes[..read]);
            }
            if !self.passes(origin) || read == 0 || to.write_all(&bytes[..read]).is_err() {
                let _ = from.shutdown(Shutdown::Both);
                let _ = to.shutdown(Shutdown::Both);
                return;
            }
        }
    }
}

/// Where a connection comes from.
struct Origin {
    /// Source and destination.
    ports: [u16; 2],
    /// Earlier answers of [`Origin::is`].
    known: Mutex<BTreeMap<u32, bool>>,
}

impl Origin {
    /// Whether this process made the connection. If its socket is closed already, it may have.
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
