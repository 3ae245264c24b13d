//! The stream abstraction and socket options for a connection.

use super::limits::DeadPeer;
use socket2::{SockRef, TcpKeepalive};
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A connection's stream: TCP, or a simulated one.
pub trait ClientStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {
    /// Ready once there is data, EOF or an error to read.
    ///
    /// # Errors
    /// The connection is broken.
    fn poll_read_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Writes as much as possible without blocking, and returns the number of bytes written.
    ///
    /// # Errors
    /// `WouldBlock` if nothing can be written. Any other error means that the connection is broken.
    fn try_write(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Makes the connection fail if the peer's host vanishes.
    ///
    /// # Errors
    /// The socket options could not be set. The connection remains usable.
    fn detect_dead_peer(&mut self, settings: &DeadPeer) -> io::Result<()>;

    /// Returns the address that the peer connected to, if it is known.
    fn local_address(&self) -> Option<SocketAddr> {
        None
    }

    /// Returns whether the peer's close has arrived, even behind unread data.
    fn is_closed_by_peer(&self) -> bool {
        false
    }

    /// Completes once the peer's close has arrived, even behind unread data. Never, where that cannot be known.
    fn closed_by_peer(&self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

impl ClientStream for TcpStream {
    fn poll_read_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Self::poll_read_ready(self, cx)
    }

    fn try_write(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        match parts {
            // `send` has a shorter path through the kernel than `writev`.
            [bytes] => Self::try_write(self, bytes),
            _ => self.try_write_vectored(parts),
        }
    }

    fn detect_dead_peer(&mut self, settings: &DeadPeer) -> io::Result<()> {
        set_keepalive(self, settings)
    }

    fn local_address(&self) -> Option<SocketAddr> {
        self.local_addr().ok().map(super::dual_stack::canonical)
    }

    /// Asks the kernel, because tokio's readiness lags. A peek would miss a close behind TLS's closing alert.
    #[cfg(target_os = "linux")]
    fn is_closed_by_peer(&self) -> bool {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};
        poll(&mut [PollFd::new(self, PollFlags::RDHUP)], Some(&Timespec::default())) == Ok(1)
    }

    /// Every interest in input includes the close. The socket is not registered for urgent data, so nothing else ends this wait.
    #[cfg(target_os = "linux")]
    async fn closed_by_peer(&self) {
        let _ = self.ready(tokio::io::Interest::PRIORITY).await;
    }
}

/// Adapts a stream for rustls: `Pending` becomes `WouldBlock`, and the context's task is woken on readiness.
pub(super) struct Polled<'a, 'c, S>(pub(super) &'a mut S, pub(super) &'a mut Context<'c>);

impl<S: ClientStream> io::Read for Polled<'_, '_, S> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(bytes);
        would_block(Pin::new(&mut *self.0).poll_read(self.1, &mut buffer)).map(|()| buffer.filled().len())
    }
}

impl<S: ClientStream> io::Write for Polled<'_, '_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        would_block(Pin::new(&mut *self.0).poll_write_vectored(self.1, parts))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn would_block<T>(polled: Poll<io::Result<T>>) -> io::Result<T> {
    match polled {
        Poll::Ready(result) => result,
        Poll::Pending => Err(ErrorKind::WouldBlock.into()),
    }
}

/// Turns the `WouldBlock` of a [`Polled`] stream back into pending.
pub(super) fn pending<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

/// Configures a new connection so that responses are sent without delay.
pub(super) fn set_up(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// Sets TCP keepalive and the user timeout.
fn set_keepalive(stream: &TcpStream, settings: &DeadPeer) -> io::Result<()> {
    let socket = SockRef::from(stream);
    if !settings.keepalive_idle.is_zero() {
        let keepalive =
            TcpKeepalive::new().with_time(settings.keepalive_idle).with_interval(settings.keepalive_interval);
        socket.set_tcp_keepalive(&keepalive)?;
    }
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if !settings.user_timeout.is_zero() {
        socket.set_tcp_user_timeout(Some(settings.user_timeout))?;
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn close_is_noticed_behind_unread_data_and_data_is_no_close() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        client.write_all(b"alert").await.unwrap();
        server.readable().await.unwrap();
        let mut closed = std::pin::pin!(server.closed_by_peer());
        assert!(closed.as_mut().now_or_never().is_none());
        drop(client);
        closed.await;
    }
}
