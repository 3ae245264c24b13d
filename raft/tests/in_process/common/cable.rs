//! An in-memory connection between two nodes.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// Without latency, nodes that are kept busy would never let the paused clock advance.
const LATENCY: Duration = Duration::from_millis(1);
const BUFFER_BYTES: usize = 64 << 10;

/// Returns both ends of a connection. It closes when an end is dropped or a node is unplugged.
pub(crate) fn connect(
    unplugged: [CancellationToken; 2],
    round_trip: impl Fn() -> Duration + Send + Sync + 'static,
) -> (DuplexStream, DuplexStream) {
    let (near, a) = duplex(BUFFER_BYTES);
    let (far, b) = duplex(BUFFER_BYTES);
    let (from_a, to_a) = split(a);
    let (from_b, to_b) = split(b);
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = unplugged[0].cancelled() => {}
            () = unplugged[1].cancelled() => {}
            _ = forward(from_a, to_b, &round_trip) => {}
            _ = forward(from_b, to_a, &round_trip) => {}
        }
    });
    (near, far)
}

/// A long cable holds many packets at once, and a short one a single packet.
async fn forward(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    round_trip: &impl Fn() -> Duration,
) -> io::Result<()> {
    let (mut buffer, mut is_open) = (Vec::with_capacity(BUFFER_BYTES), true);
    let mut in_flight = VecDeque::<(Instant, Vec<u8>)>::new();
    while is_open || !in_flight.is_empty() {
        let due = in_flight.front().map(|(at, _)| *at);
        tokio::select! {
            biased;
            () = async { sleep_until(due.unwrap()).await }, if due.is_some() => {
                to.write_all(&in_flight.pop_front().unwrap().1).await?;
            }
            read = from.read_buf(&mut buffer), if is_open && (due.is_none() || !round_trip().is_zero()) => {
                is_open = read? > 0;
                if is_open {
                    in_flight.push_back((Instant::now() + LATENCY.max(round_trip() / 2), buffer.clone()));
                    buffer.clear();
                }
            }
        }
    }
    Ok(())
}
