//! A connection's read buffer.

use super::pacing::Pacing;
use crate::util::budget::{Budget, Budgets, Charge, FREE_BYTES, SMALL_BYTES};
use bytes::BytesMut;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// Capacity reserved for one read.
const READ_BYTES: usize = 8 << 10;

/// Received bytes that are not decoded yet.
///
/// The buffer grows with the bytes actually received, to at most twice that, and not with the length a frame
/// claims. Only a peer that has already sent a frame this large gets the full capacity up front. Capacity
/// beyond [`FREE_BYTES`] is charged before it is allocated, and released with the frame that needed it.
pub(super) struct Inbound {
    pub(super) buffer: BytesMut,
    /// Whether the peer has proven that it has write access. Changes only between frames.
    pub(super) is_writer: bool,
    pub(super) pacing: Pacing,
    charge: Option<Charge>,
    /// Bytes charged for the last frame that needed a charge.
    last_charged: usize,
    /// A charge that is waiting for budget.
    waiting: Option<Pin<Box<dyn Future<Output = Charge> + Send>>>,
    budgets: Arc<Budgets>,
}

impl Inbound {
    pub(super) fn new(budgets: Arc<Budgets>) -> Self {
        Self {
            buffer: BytesMut::new(),
            is_writer: false,
            pacing: Pacing::default(),
            charge: None,
            last_charged: 0,
            waiting: None,
            budgets,
        }
    }

    /// Reserves capacity for a read; pending while the budget is exhausted. `frame_bytes` returns the size of
    /// the first frame once its length is known.
    pub(super) fn poll_reserve(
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
        if self.is_writer {
            std::task::ready!(self.pacing.poll_admitted(cx, &self.budgets.bodies, frame_bytes));
        }
        let budget = match (self.is_writer, frame_bytes <= SMALL_BYTES) {
            (false, _) => &self.budgets.unproven_frames,
            (true, true) => &self.budgets.small_frames,
            (true, false) => &self.budgets.frames,
        };
        std::task::ready!(poll_charge(&mut self.charge, &mut self.waiting, budget, capacity, cx));
        // Grows in place: the kernel remaps the pages, and reclaims them when the buffer is freed.
        self.buffer.reserve(capacity - received);
        Poll::Ready(())
    }

    /// Releases the charge of a decoded frame. Its body owns the bytes from here on, and counts as a request
    /// in flight.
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

/// Grows a charge to `bytes`.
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

    /// Receives a frame in 1 KiB reads. Returns the buffer's capacity before each read.
    fn receive(inbound: &mut Inbound, frame: usize) -> Vec<usize> {
        let mut capacities = Vec::new();
        while inbound.buffer.len() < frame {
            let reserved = inbound.poll_reserve(&mut Context::from_waker(Waker::noop()), |_| Some(frame));
            assert!(reserved.is_ready());
            capacities.push(inbound.buffer.capacity());
            inbound.buffer.extend_from_slice(&[7; 1 << 10]);
        }
        inbound.buffer.clear();
        inbound.frame_taken();
        capacities
    }

    #[test]
    fn buffer_is_preallocated_only_up_to_the_previous_frame_size() {
        let mut inbound = Inbound::new(Arc::new(Budgets::new(&BudgetLimits::default())));
        let frame = 200 << 10;
        let first = receive(&mut inbound, frame);
        assert!(
            first.iter().zip(1..).all(|(capacity, kib)| *capacity <= ((2 * kib) << 10) + FREE_BYTES),
            "{first:?}"
        );
        assert_eq!(inbound.buffer.capacity(), 0, "released with the frame");
        let second = receive(&mut inbound, frame);
        assert!(
            second.iter().all(|capacity| *capacity >= frame && *capacity <= frame + 2 * READ_BYTES),
            "{second:?}"
        );
        let larger = receive(&mut inbound, 10 * frame);
        assert!(larger[0] <= frame + 2 * READ_BYTES, "{}", larger[0]);
    }
}
