//! Bytes that a connection has received and not decoded.

use super::pacing::Pacing;
use crate::util::budget::{Budget, Budgets, Charge, FREE_BYTES, SMALL_BYTES};
use bytes::BytesMut;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// Room for a read into an empty buffer, bytes.
const READ_BYTES: usize = 8 << 10;

/// The buffer. It grows with the bytes that were received, to twice their number at most, and not with the length that a
/// frame claims: only a peer that has sent a frame as large before gets all the room at once. Beyond [`FREE_BYTES`] it is
/// charged before it grows, and given back with the frame that needed it.
pub(super) struct Inbound {
    pub(super) buffer: BytesMut,
    /// Whether the peer is known to be allowed to write. It changes only between frames.
    pub(super) of_writer: bool,
    pub(super) pacing: Pacing,
    charge: Option<Charge>,
    /// What the last charged frame took, bytes.
    last_charged: usize,
    /// A charge that the budget has no room for now.
    waiting: Option<Pin<Box<dyn Future<Output = Charge> + Send>>>,
    budgets: Arc<Budgets>,
}

impl Inbound {
    pub(super) fn new(budgets: Arc<Budgets>) -> Self {
        Self {
            buffer: BytesMut::new(),
            of_writer: false,
            pacing: Pacing::default(),
            charge: None,
            last_charged: 0,
            waiting: None,
            budgets,
        }
    }

    /// Makes room for a read; pending while the budget has none. `frame_bytes`: size of the frame at the front, once its
    /// length is known.
    pub(super) fn poll_room(
        &mut self,
        cx: &mut Context<'_>,
        frame_bytes: impl FnOnce(&BytesMut) -> Option<usize>,
    ) -> Poll<()> {
        let received = self.buffer.len();
        if self.buffer.capacity() - received >= READ_BYTES / 2 {
            return Poll::Ready(());
        }
        let next_read = received + READ_BYTES;
        let (frame_bytes, wanted) = match frame_bytes(&self.buffer) {
            Some(frame) => (frame, (2 * received).max(self.last_charged).min(frame + READ_BYTES)),
            None => (0, 0),
        };
        let capacity = wanted.max(next_read);
        if frame_bytes == 0 || capacity <= FREE_BYTES {
            self.buffer.reserve(READ_BYTES);
            return Poll::Ready(());
        }
        if self.of_writer {
            std::task::ready!(self.pacing.poll_admitted(cx, &self.budgets.bodies, frame_bytes));
        }
        let budget = match (self.of_writer, frame_bytes <= SMALL_BYTES) {
            (false, _) => &self.budgets.unproven_frames,
            (true, true) => &self.budgets.small_frames,
            (true, false) => &self.budgets.frames,
        };
        std::task::ready!(poll_charge(&mut self.charge, &mut self.waiting, budget, capacity, cx));
        // Grows in place: the kernel moves pages, and gets them back at the end.
        self.buffer.reserve(capacity - received);
        Poll::Ready(())
    }

    /// The frame at the front was taken: its body has the bytes now, and counts as a request in flight.
    pub(super) fn frame_taken(&mut self) {
        // The next frame may belong to another budget.
        self.waiting = None;
        if let Some(charge) = self.charge.take() {
            self.last_charged = charge.bytes();
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
    }

    /// Frees an empty buffer.
    pub(super) fn free_if_empty(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }
}

/// Lets a charge grow to `bytes`.
fn poll_charge(
    charge: &mut Option<Charge>,
    waiting: &mut Option<Pin<Box<dyn Future<Output = Charge> + Send>>>,
    budget: &Arc<Budget>,
    bytes: usize,
    cx: &mut Context<'_>,
) -> Poll<()> {
    if waiting.is_none() {
        match charge {
            Some(charge) => {
                charge.try_grow_to(bytes);
            }
            None => *charge = budget.try_charge(bytes),
        }
    }
    let charged = charge.as_ref().map_or(0, Charge::bytes);
    if charged >= bytes {
        return Poll::Ready(());
    }
    let more = || Box::pin(Arc::clone(budget).charge(bytes - charged)) as Pin<Box<_>>;
    let more = std::task::ready!(waiting.get_or_insert_with(more).as_mut().poll(cx));
    *waiting = None;
    match charge {
        Some(charge) => charge.merge(more),
        None => *charge = Some(more),
    }
    Poll::Ready(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::budget::BudgetLimits;
    use std::task::Waker;

    /// Receives a frame of this size, with reads of 1 KiB; gives the capacity that the buffer had in between.
    fn receive(inbound: &mut Inbound, frame: usize) -> Vec<usize> {
        let mut capacities = Vec::new();
        while inbound.buffer.len() < frame {
            let room = inbound.poll_room(&mut Context::from_waker(Waker::noop()), |_| Some(frame));
            assert!(room.is_ready());
            capacities.push(inbound.buffer.capacity());
            inbound.buffer.extend_from_slice(&[7; 1 << 10]);
        }
        inbound.buffer.clear();
        inbound.frame_taken();
        capacities
    }

    #[test]
    fn only_a_peer_that_has_sent_as_much_gets_the_room_at_once() {
        let mut inbound = Inbound::new(Arc::new(Budgets::new(&BudgetLimits::default())));
        let frame = 200 << 10;
        let first = receive(&mut inbound, frame);
        assert!(
            first.iter().zip(1..).all(|(room, kib)| *room <= ((2 * kib) << 10) + FREE_BYTES),
            "{first:?}"
        );
        assert_eq!(inbound.buffer.capacity(), 0, "given back with the frame");
        let second = receive(&mut inbound, frame);
        assert!(second.iter().all(|room| *room >= frame && *room <= frame + 2 * READ_BYTES), "{second:?}");
        let larger = receive(&mut inbound, 10 * frame);
        assert!(larger[0] <= frame + 2 * READ_BYTES, "{}", larger[0]);
    }
}
