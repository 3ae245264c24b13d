//! A connection's write buffer.

use crate::remoting::protocol::Reply;
use crate::remoting::wire::Serialization;
use crate::util::budget::{Budgets, Charge, FREE_BYTES, has_own_charge};
use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;

/// Bodies of at least this size are written without copying. They are always charged, because they may keep
/// memory alive that the route cache has evicted.
const SHARED_BYTES_MIN: usize = FREE_BYTES;

/// The unsent replies on a connection. Large bodies are referenced; everything else is copied into one
/// buffer. Bytes without a charge of their own are charged here once they exceed [`FREE_BYTES`].
pub(super) struct Outbound {
    /// Sent before `buffer`.
    chunks: VecDeque<Chunk>,
    buffer: BytesMut,
    /// Bytes in the chunks that hold their own charge.
    charged_bytes: usize,
    /// Bytes in the other chunks.
    uncharged_bytes: usize,
    charge: Option<Charge>,
    /// Whether `charge` covers all bytes that need a charge.
    covered: bool,
    budgets: Arc<Budgets>,
}

struct Chunk {
    bytes: Bytes,
    is_charged: bool,
}

impl Outbound {
    pub(super) fn new(budgets: Arc<Budgets>) -> Self {
        Self {
            chunks: VecDeque::new(),
            buffer: BytesMut::new(),
            charged_bytes: 0,
            uncharged_bytes: 0,
            charge: None,
            covered: true,
            budgets,
        }
    }

    /// The number of unsent bytes.
    pub(super) fn len(&self) -> usize {
        self.charged_bytes + self.uncharged_bytes + self.buffer.len()
    }

    /// Fills `parts` with the next bytes to send, and returns the filled prefix.
    pub(super) fn front<'a, 'p>(&'a self, parts: &'p mut [IoSlice<'a>]) -> &'p [IoSlice<'a>] {
        let all = self.chunks.iter().map(|chunk| &*chunk.bytes).chain([&*self.buffer]);
        let mut filled = 0;
        for (part, bytes) in parts.iter_mut().zip(all.filter(|bytes| !bytes.is_empty())) {
            *part = IoSlice::new(bytes);
            filled += 1;
        }
        parts.get(..filled).unwrap_or_default()
    }

    /// Consumes bytes that were written to the socket. An empty buffer is freed, so that the next connection
    /// on this thread reuses the memory while it is still in the CPU cache.
    pub(super) fn advance(&mut self, mut bytes: usize) {
        while bytes > 0
            && let Some(chunk) = self.chunks.front_mut()
        {
            let taken = bytes.min(chunk.bytes.len());
            chunk.bytes.advance(taken);
            bytes -= taken;
            if chunk.is_charged {
                self.charged_bytes -= taken;
            } else {
                self.uncharged_bytes -= taken;
            }
            if chunk.bytes.is_empty() {
                self.chunks.pop_front();
            }
        }
        self.buffer.advance(bytes);
        self.covered |= self.uncharged() <= FREE_BYTES;
        if self.len() == 0 {
            self.buffer = BytesMut::new();
            self.chunks = VecDeque::new();
            self.charge = None;
        }
    }

    /// Appends a response, and charges the unsent bytes if the budget allows.
    pub(super) fn push(&mut self, opaque: i32, reply: &Reply, serialization: Serialization) {
        if self.len() == 0 {
            self.buffer.reserve(FREE_BYTES);
        }
        let with_body = reply.encode_head(opaque, serialization, &mut self.buffer);
        if with_body && reply.body.len() >= SHARED_BYTES_MIN {
            let before = self.buffer.split().freeze();
            self.push_chunk(Chunk { bytes: before, is_charged: false });
            self.push_chunk(Chunk { bytes: reply.body.clone(), is_charged: has_own_charge(&reply.body) });
        } else if with_body {
            self.buffer.extend_from_slice(&reply.body);
        }
        self.cover();
    }

    fn push_chunk(&mut self, chunk: Chunk) {
        if chunk.is_charged {
            self.charged_bytes += chunk.bytes.len();
        } else {
            self.uncharged_bytes += chunk.bytes.len();
        }
        self.chunks.push_back(chunk);
    }

    fn uncharged(&self) -> usize {
        self.uncharged_bytes + self.buffer.len()
    }

    /// Whether more may be appended. If not, the budget is exhausted.
    pub(super) fn is_covered(&self) -> bool {
        self.covered
    }

    /// Charges the unsent bytes if the budget allows.
    pub(super) fn cover(&mut self) {
        let bytes = self.uncharged();
        let before = self.covered;
        self.covered = bytes <= FREE_BYTES || self.charge_for(bytes);
        if before && !self.covered {
            self.budgets.small_replies.wait();
        }
    }

    fn charge_for(&mut self, bytes: usize) -> bool {
        match &mut self.charge {
            // Grow in powers of two to limit contention on the shared budget.
            Some(charge) => charge.bytes() >= bytes || charge.try_grow_to(bytes.next_power_of_two()),
            none => {
                *none = self.budgets.small_replies.try_charge(bytes.next_power_of_two());
                none.is_some()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::budget::{BudgetLimits, SMALL_BYTES};
    use proptest::prelude::*;

    fn outbound() -> (Outbound, Arc<Budgets>) {
        let budgets = Arc::new(Budgets::new(&BudgetLimits::default()));
        (Outbound::new(Arc::clone(&budgets)), budgets)
    }

    /// Simulates a socket that accepts at most `bytes_max` bytes.
    fn send(outbound: &mut Outbound, bytes_max: usize, sent: &mut Vec<u8>) {
        let before = sent.len();
        outbound.front(&mut [IoSlice::new(&[]); 3]).iter().for_each(|part| sent.extend_from_slice(part));
        sent.truncate(before + bytes_max);
        outbound.advance(sent.len() - before);
    }

    proptest! {
        #[test]
        fn partial_writes_keep_replies_intact_and_in_order(
            steps in prop::collection::vec(
                (prop::sample::select(vec![0, 100, SHARED_BYTES_MIN, SMALL_BYTES + 1]), prop_oneof![0..300usize, 0..100_000usize]),
                1..12,
            ),
        ) {
            let (mut outbound, budgets) = outbound();
            let mut expected = BytesMut::new();
            let mut sent = Vec::new();
            for (number, (body_bytes, taken)) in (0u8..).zip(steps) {
                let reply = Reply::with_body(vec![number; body_bytes].into());
                reply.encode(number.into(), Serialization::Json, &mut expected);
                outbound.push(number.into(), &reply, Serialization::Json);
                send(&mut outbound, taken, &mut sent);
                prop_assert_eq!(outbound.len(), expected.len() - sent.len());
            }
            while outbound.len() > 0 {
                send(&mut outbound, 1 << 20, &mut sent);
            }
            prop_assert!(sent == expected);
            prop_assert_eq!((outbound.buffer.capacity(), budgets.small_replies.bytes()), (0, 0));
        }
    }

    #[test]
    fn a_large_route_is_charged_but_not_copied() {
        let (mut outbound, budgets) = outbound();
        let reply = Reply::with_body(vec![7; 50_000].into());
        outbound.push(1, &reply, Serialization::Json);
        let mut parts = [IoSlice::new(&[]); 3];
        let [_head, body] = outbound.front(&mut parts) else { panic!("not a head and a body") };
        assert_eq!(body.as_ptr(), reply.body.as_ptr());
        assert!(budgets.small_replies.bytes() >= 50_000);
    }
}
