//! A TCP proxy in front of each node's peer port, which delays or holds the bytes between chosen nodes.
//!
//! All nodes must be started with the same member list, so a proxy cannot tell its callers apart by address.
//! It reads the caller's id from the first message of the peer handshake, whose layout is the same in all
//! versions.

use crate::tools::chaos::history::Slot;
use crate::tools::chaos::recorder::lock;
use raft::util::spawn;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

const HELLO_BYTES_MAX: u32 = 4 << 10;
const CHUNK_BYTES: usize = 16 << 10;
/// Chunks in flight per direction. Beyond this limit the sender sees backpressure, as with a full TCP window.
const CHUNKS_MAX: usize = 256;

/// What happens to the bytes from one node to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::tools::chaos) enum Link {
    /// The bytes arrive once the link is healed, as they would with TCP retransmission.
    Stalled,
    Delayed(Duration),
}

/// The faulty links, by sender and receiver.
pub(in crate::tools::chaos) type Links = BTreeMap<(Slot, Slot), Link>;

pub(super) struct Network {
    links: watch::Sender<Links>,
    /// The proxies' addresses, in slot order.
    pub(super) addresses: Vec<SocketAddr>,
    peer_ports: Vec<SocketAddr>,
    /// The task that owns the port of each open proxy.
    listeners: Mutex<BTreeMap<Slot, AbortOnDropHandle<()>>>,
}

impl Network {
    pub(super) fn start(addresses: Vec<SocketAddr>, peer_ports: Vec<SocketAddr>) -> io::Result<Self> {
        let network =
            Self { links: watch::Sender::default(), addresses, peer_ports, listeners: Mutex::default() };
        (1..=network.addresses.len()).try_for_each(|slot| network.open(slot))?;
        Ok(network)
    }

    /// Accepts connections for a node.
    pub(super) fn open(&self, slot: Slot) -> io::Result<()> {
        if let Entry::Vacant(closed) = lock(&self.listeners).entry(slot) {
            let listener = std::net::TcpListener::bind(self.addresses[slot - 1])?;
            listener.set_nonblocking(true)?;
            let (slots, upstream) = (self.peer_ports.len(), self.peer_ports[slot - 1]);
            let proxy = Proxy { slot, slots, upstream, links: self.links.subscribe() };
            closed.insert(AbortOnDropHandle::new(spawn(proxy.serve(TcpListener::from_std(listener)?))));
        }
        Ok(())
    }

    /// Refuses connections for a node, which is how the others learn that its process has ended.
    pub(super) async fn close(&self, slot: Slot) {
        let Some(listener) = lock(&self.listeners).remove(&slot) else { return };
        listener.abort();
        drop(listener.await);
    }

    pub(super) fn set(&self, links: Links) {
        self.links.send_replace(links);
    }
}

#[derive(Clone)]
struct Proxy {
    slot: Slot,
    slots: usize,
    upstream: SocketAddr,
    links: watch::Receiver<Links>,
}

impl Proxy {
    async fn serve(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                // A connection outlives the port, because its last bytes may still be held.
                Ok((caller, _)) => drop(spawn(self.clone().relay(caller))),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    async fn relay(self, mut caller: TcpStream) -> io::Result<()> {
        let mut node = TcpStream::connect(self.upstream).await?;
        caller.set_nodelay(true)?;
        node.set_nodelay(true)?;
        // The challenge is only a nonce, so letting it through a partition tells the caller nothing.
        caller.write_all(&read_frame(&mut node).await?).await?;
        let hello = read_frame(&mut caller).await?;
        let from = slot_of(raft::claimed_caller(&hello[size_of::<u32>()..])?, self.slots);
        let ((from_caller, to_caller), (from_node, to_node)) = (caller.into_split(), node.into_split());
        tokio::join!(
            self.pump((from, self.slot), hello, from_caller, to_node),
            self.pump((self.slot, from), Vec::new(), from_node, to_caller),
        );
        Ok(())
    }

    /// Copies one direction. The end of the stream is held and delayed like its bytes.
    async fn pump(
        &self,
        link: (Slot, Slot),
        first: Vec<u8>,
        mut reader: OwnedReadHalf,
        mut writer: OwnedWriteHalf,
    ) {
        let (sender, mut chunks) = mpsc::channel(CHUNKS_MAX);
        let read = async move {
            let mut chunk = first;
            while sender.send((Instant::now(), chunk)).await.is_ok() {
                chunk = Vec::with_capacity(CHUNK_BYTES);
                if !matches!(reader.read_buf(&mut chunk).await, Ok(1..)) {
                    drop(sender.send((Instant::now(), Vec::new())).await);
                    break;
                }
            }
        };
        let mut links = self.links.clone();
        let write = async move {
            while let Some((sent, chunk)) = chunks.recv().await {
                let open = links.wait_for(|links| links.get(&link) != Some(&Link::Stalled)).await;
                if let Ok(Some(Link::Delayed(delay))) = open.map(|links| links.get(&link).copied()) {
                    sleep_until(sent + delay).await;
                }
                if writer.write_all(&chunk).await.is_err() {
                    break;
                }
            }
        };
        tokio::join!(read, write);
    }
}

/// A replacement's id is its predecessor's plus the number of slots.
fn slot_of(id: u64, slots: usize) -> Slot {
    usize::try_from(id).unwrap_or(0).saturating_sub(1) % slots + 1
}

/// Reads a handshake frame, including its length prefix.
async fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    stream.take(length.min(HELLO_BYTES_MAX).into()).read_to_end(&mut frame).await?;
    Ok(frame)
}
