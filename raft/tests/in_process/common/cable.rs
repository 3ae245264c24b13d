//! An in-memory connection between two nodes.

use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio_util::sync::CancellationToken;

/// Without latency, nodes that are kept busy would never let the paused clock advance.
const LATENCY: Duration = Duration::from_millis(1);
const BUFFER_BYTES: usize = 64 << 10;

/// Returns both ends of a connection. It closes when an end is dropped or a node is unplugged.
pub(crate) fn connect(unplugged: [CancellationToken; 2]) -> (DuplexStream, DuplexStream) {
    let (near, a) = duplex(BUFFER_BYTES);
    let (far, b) = duplex(BUFFER_BYTES);
    let (from_a, to_a) = split(a);
    let (from_b, to_b) = split(b);
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = unplugged[0].cancelled() => {}
            () = unplugged[1].cancelled() => {}
            _ = forward(from_a, to_b) => {}
            _ = forward(from_b, to_a) => {}
        }
    });
    (near, far)
}

async fn forward(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut buffer).await? > 0 {
        tokio::time::sleep(LATENCY).await;
        to.write_all(&buffer).await?;
        buffer.clear();
    }
    Ok(())
}
