//! One connection: the bytes in flight in each direction, and the state of both ends.

use super::HostId;
use crate::dice::Dice;
use crate::host::{Moment, STEP, STEP_MS};
use bytes::Bytes;
use std::collections::VecDeque;
use std::task::Waker;
use std::time::Duration;

/// A writer blocks once this many bytes are in flight.
const WINDOW_BYTES: usize = 1 << 20;

/// 0 for the connecting end, 1 for the accepting end.
pub(super) type EndIndex = usize;
pub(super) const ACCEPTED: EndIndex = 1;

pub(crate) struct Wire {
    host_ids: [HostId; 2],
    /// Added to the latency of everything.
    distance: Duration,
    dice: Dice,
    /// `flows[end]` carries what `end` wrote.
    flows: [Flow; 2],
    ends: [End; 2],
    /// The time since which at least one direction has been down.
    stalled: Option<Moment>,
    /// When the connecting end last sent data over a working link.
    last_sent: Moment,
}

#[derive(Default)]
struct Flow {
    /// Data in flight, with its arrival time.
    parts: VecDeque<(Moment, Bytes)>,
    /// Data sent during a partition, to be retransmitted when it heals.
    held: Vec<Bytes>,
    bytes: usize,
    /// A packet never arrives, and so nothing behind it does.
    is_jammed: bool,
    last: Moment,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

#[derive(Default)]
struct End {
    closed: bool,
    /// From this time on, reads return EOF.
    eof: Option<Moment>,
    /// From this time on, reads and writes fail.
    broken: Option<Moment>,
    /// How long the end tolerates a partition. `None` means forever.
    user_timeout: Option<Duration>,
}

pub(super) enum ReadResult {
    Bytes(Bytes),
    Eof,
    Broken,
    /// No data yet. Retry at the given time, or when woken.
    Pending(Option<Moment>),
}

impl Wire {
    pub(super) fn new(
        host_ids: [HostId; 2],
        distance: Duration,
        dice: Dice,
        user_timeout: [Option<Duration>; 2],
        now: Moment,
    ) -> Self {
        let ends = user_timeout.map(|user_timeout| End { user_timeout, ..End::default() });
        Self { host_ids, distance, dice, flows: Default::default(), ends, stalled: None, last_sent: now }
    }

    pub(super) fn last_sent(&self) -> Moment {
        self.last_sent
    }

    pub(super) fn ends_at(&self, host_id: HostId) -> Vec<EndIndex> {
        (0..2).filter(|end| self.host_ids[*end] == host_id).collect()
    }

    /// Returns the source and destination of the data that `end` writes.
    pub(super) fn direction(&self, end: EndIndex) -> (HostId, HostId) {
        (self.host_ids[end], self.host_ids[1 - end])
    }

    pub(super) fn set_user_timeout(&mut self, end: EndIndex, user_timeout: Duration) {
        self.ends[end].user_timeout = Some(user_timeout);
    }

    /// Returns false if the window is full, and wakes `writer` once it has space again.
    pub(super) fn has_capacity(&mut self, end: EndIndex, writer: &Waker) -> bool {
        let flow = &mut self.flows[end];
        let has_capacity = flow.bytes < WINDOW_BYTES;
        if !has_capacity {
            flow.writer = Some(writer.clone());
        }
        has_capacity
    }

    pub(super) fn is_broken(&self, end: EndIndex, now: Moment) -> bool {
        self.ends[end].broken.is_some_and(|at| at <= now)
    }

    /// Drops all that `end` writes from now on. Each end breaks after its user timeout.
    pub(super) fn jam(&mut self, end: EndIndex, now: Moment) {
        self.flows[end].is_jammed = true;
        for end in 0..2 {
            if let Some(user_timeout) = self.ends[end].user_timeout {
                self.break_end(end, now + user_timeout);
            }
        }
    }

    /// `conditions` holds the maximum latency in milliseconds and the packet loss per 1,000.
    pub(super) fn send(
        &mut self,
        end: EndIndex,
        now: Moment,
        bytes: Bytes,
        conditions: (u64, u64),
        deliverable: bool,
    ) {
        if self.flows[end].is_jammed {
            return;
        }
        if self.ends[1 - end].closed && deliverable {
            // The other host responds with a reset.
            let at = now + 2 * (STEP + self.distance);
            self.ends[end].broken.get_or_insert(at);
            return;
        }
        let mut delay = self.distance + self.dice.ms(STEP_MS, conditions.0);
        if self.dice.within(0, 1_000) < conditions.1 {
            delay += self.dice.ms(200, 450);
        }
        if deliverable && end != ACCEPTED {
            self.last_sent = now;
        }
        let flow = &mut self.flows[end];
        flow.bytes += bytes.len();
        if deliverable {
            flow.last = flow.last.max(now + delay);
            flow.parts.push_back((flow.last, bytes));
            if let Some(waker) = flow.reader.take() {
                waker.wake();
            }
        } else {
            flow.held.push(bytes);
        }
    }

    pub(super) fn receive(
        &mut self,
        end: EndIndex,
        now: Moment,
        max_bytes: usize,
        reader: &Waker,
    ) -> ReadResult {
        let flow = &mut self.flows[1 - end];
        let own = &self.ends[end];
        if own.broken.is_some_and(|at| at <= now) {
            return ReadResult::Broken;
        }
        if let Some((at, bytes)) = flow.parts.front_mut()
            && *at <= now
        {
            let part = bytes.split_to(max_bytes.min(bytes.len()));
            if bytes.is_empty() {
                flow.parts.pop_front();
            }
            flow.bytes -= part.len();
            if flow.bytes < WINDOW_BYTES
                && let Some(waker) = flow.writer.take()
            {
                waker.wake();
            }
            return ReadResult::Bytes(part);
        }
        let next = flow.parts.front().map(|(at, _)| *at);
        if next.is_none() && own.eof.is_some_and(|at| at <= now) {
            return ReadResult::Eof;
        }
        flow.reader = Some(reader.clone());
        let eof = own.eof.filter(|_| next.is_none());
        ReadResult::Pending([next, eof, own.broken].into_iter().flatten().min())
    }

    /// Closes one end. Unless `deliverable` is set, the other end only finds out when the link is restored.
    pub(super) fn close(&mut self, end: EndIndex, now: Moment, deliverable: bool) {
        if std::mem::replace(&mut self.ends[end].closed, true) || !deliverable || self.flows[end].is_jammed {
            return;
        }
        let after = self.distance + self.dice.ms(STEP_MS, 8);
        self.deliver_eof(end, now + after);
    }

    fn deliver_eof(&mut self, end: EndIndex, at: Moment) {
        let at = at.max(self.flows[end].last);
        self.ends[1 - end].eof.get_or_insert(at);
        self.wake(1 - end);
    }

    fn wake(&mut self, end: EndIndex) {
        if let Some(waker) = self.flows[1 - end].reader.take() {
            waker.wake();
        }
        if let Some(waker) = self.flows[end].writer.take() {
            waker.wake();
        }
    }

    pub(super) fn break_end(&mut self, end: EndIndex, at: Moment) {
        self.ends[end].broken.get_or_insert(at);
        self.wake(end);
    }

    /// Retransmits held data over restored links, and breaks ends whose user timeout has passed.
    pub(super) fn step(&mut self, now: Moment, can_deliver: &impl Fn(HostId, HostId) -> bool) {
        let directions = [self.direction(0), self.direction(1)];
        let deliverable = directions.map(|(from, to)| can_deliver(from, to));
        for end in (0..2).filter(|end| deliverable[*end]) {
            let held = std::mem::take(&mut self.flows[end].held);
            if !held.is_empty() && !self.ends[1 - end].closed {
                let at = now + self.dice.ms(50, 450);
                let flow = &mut self.flows[end];
                flow.last = flow.last.max(at);
                flow.parts.extend(held.into_iter().map(|bytes| (flow.last, bytes)));
                if let Some(waker) = flow.reader.take() {
                    waker.wake();
                }
            }
        }
        if deliverable == [true, true] {
            self.stalled = None;
            for end in 0..2 {
                let other = &self.ends[1 - end];
                if self.ends[end].closed && !other.closed && other.eof.is_none() && other.broken.is_none() {
                    let at = now + self.dice.ms(50, 1_000);
                    self.break_end(1 - end, at);
                }
            }
            return;
        }
        let since = *self.stalled.get_or_insert(now);
        for end in 0..2 {
            let timed_out =
                self.ends[end].user_timeout.is_some_and(|user_timeout| now >= since + user_timeout);
            if timed_out && self.ends[end].broken.is_none() {
                self.break_end(end, now + STEP);
                self.ends[end].closed = true;
            }
        }
    }

    /// Whether both ends are closed and have nothing left to observe.
    pub(super) fn is_over(&self, now: Moment) -> bool {
        self.ends.iter().all(|end| end.closed && end.broken.or(end.eof).is_none_or(|at| at <= now))
            && self.ends.iter().all(|end| end.closed)
            && self.stalled.is_none()
    }
}
