//! Partitions between nodes. As on a real network, nothing is refused: bytes wait until the partition heals.
//! Every connection is held up by the node that opened it, which knows both ends.

use parking_lot::Mutex;
use raft::{BoxedStream, NetworkFuture, PeerNetwork};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[derive(Debug, Clone, Default)]
pub(super) struct Partition(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The peer addresses on one side.
    side: BTreeSet<String>,
    waiting: Vec<Waker>,
}

impl Partition {
    /// An empty side heals the partition.
    pub(super) fn set(&self, side: BTreeSet<String>) {
        let before = std::mem::replace(&mut *self.0.lock(), State { side, waiting: Vec::new() });
        before.waiting.into_iter().for_each(Waker::wake);
    }

    /// Returns whether this peer address is on the side that was set.
    pub(super) fn has(&self, address: &str) -> bool {
        self.0.lock().side.contains(address)
    }

    /// Wraps the network of the node with the peer address `own`.
    pub(super) fn wrap(self, own: String, inner: Arc<dyn PeerNetwork>) -> Arc<dyn PeerNetwork> {
        Arc::new(Network { partition: self, own, inner })
    }

    fn poll_connected(&self, [from, to]: &[String; 2], cx: &Context<'_>) -> Poll<()> {
        let mut state = self.0.lock();
        if state.side.contains(from) == state.side.contains(to) {
            return Poll::Ready(());
        }
        if !state.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            state.waiting.push(cx.waker().clone());
        }
        Poll::Pending
    }
}

struct Network {
    partition: Partition,
    own: String,
    inner: Arc<dyn PeerNetwork>,
}

impl PeerNetwork for Network {
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        self.inner.resolve(address)
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async move {
            let ends = [self.own.clone(), address.to_owned()];
            poll_fn(|cx| self.partition.poll_connected(&ends, cx)).await;
            let inner = self.inner.connect(address).await?;
            Ok(Box::new(Stream { partition: self.partition.clone(), ends, inner }) as BoxedStream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        self.inner.accept()
    }
}

struct Stream {
    partition: Partition,
    ends: [String; 2],
    inner: BoxedStream,
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.partition.poll_connected(&self.ends, cx));
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.partition.poll_connected(&self.ends, cx));
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
