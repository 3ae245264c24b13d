//! The in-service clock, against which all idle times are measured.

use raft::CONTACT_TIMEOUT;
use raft::util::RunningClock;
use std::time::Duration;
use tokio::time::Instant;

/// The initial clock reading. Nonzero so that times before the process started can be represented.
const ORIGIN: Duration = Duration::from_secs(24 * 3600);
/// After a pause this long, peers may have closed their connections and opened new ones: a Java client waits
/// three seconds for a reply.
const LONG_PAUSE: Duration = Duration::from_secs(3);
/// How long after a partition TCP may still deliver data sent before it, because of retransmission backoff.
const LATE_AFTER_PARTITION: Duration = Duration::from_secs(10);
/// How long after a pause this node may still be reading the data that queued in its sockets.
const LATE_AFTER_PAUSE: Duration = Duration::from_secs(2);

/// A clock reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Now {
    /// Advances while this process runs. Message timers and reachability use it.
    pub(super) running: Duration,
    /// Advances while this process runs *and* either is a leader with a quorum or is in contact with one.
    pub(super) in_service: Duration,
}

impl Now {
    #[cfg(test)]
    pub(super) fn at(time: Duration) -> Self {
        Self { running: time, in_service: time }
    }

    /// Returns how long this process has been in service.
    pub(super) fn in_service_for(self) -> Duration {
        self.in_service.saturating_sub(ORIGIN)
    }

    /// Returns the idle time in milliseconds of a broker whose last heartbeat was at this in-service time.
    pub(super) fn idle_ms(self, heartbeat: Duration) -> u64 {
        u64::try_from(self.in_service.saturating_sub(heartbeat).as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the in-service time of the last heartbeat of a broker with this idle time.
    pub(super) fn before(self, idle_ms: u64) -> Duration {
        self.in_service.saturating_sub(Duration::from_millis(idle_ms))
    }
}

/// Converts monotonic time into running time and in-service time.
///
/// The driver calls [`advance`](Self::advance) before each input, and at least once per tick. A longer gap
/// means that the process was stopped, starved or suspended, and could not have received heartbeats.
#[derive(Debug)]
pub(super) struct InServiceClock {
    clock: RunningClock,
    pub(super) now: Now,
    /// The monotonic time of the last reading.
    pub(super) real: Instant,
    /// Running time of the last contact with a leader that had a quorum.
    leader_contact: Option<Duration>,
    /// Running time of the last contact with a majority of the voters.
    majority_contact: Option<Duration>,
    trust_disconnects_after: Duration,
    /// Running time at which the last partition or long pause ended.
    recovered_at: Duration,
    /// Running time until which requests queued during a long pause may still be read.
    backlog_until: Duration,
    /// The number of pauses detected.
    pub(super) pauses: u64,
    /// The gap before the first reading is not a long pause, because nothing was polling the clock yet.
    has_been_read: bool,
}

impl InServiceClock {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            clock: RunningClock::new(now),
            now: Now { running: ORIGIN, in_service: ORIGIN },
            real: now,
            leader_contact: None,
            majority_contact: None,
            trust_disconnects_after: Duration::ZERO,
            recovered_at: Duration::ZERO,
            backlog_until: Duration::ZERO,
            pauses: 0,
            has_been_read: false,
        }
    }

    /// Returns the reading at `now`. Never goes backward, even if `now` predates another caller's.
    pub(super) fn advance(&mut self, now: Instant) -> Now {
        let elapsed = self.clock.advance(now);
        self.real = self.real.max(now);
        let before = self.now.running;
        self.now.running += elapsed.running;
        let in_service_until = self.leader_contact.map_or(Duration::ZERO, |at| at + CONTACT_TIMEOUT);
        self.now.in_service += self.now.running.min(in_service_until).saturating_sub(before);
        self.pauses += u64::from(elapsed.total > elapsed.running);
        if std::mem::replace(&mut self.has_been_read, true) && elapsed.total >= LONG_PAUSE {
            self.distrust_disconnects_for(LATE_AFTER_PAUSE);
            self.backlog_until = self.now.running + LATE_AFTER_PAUSE;
        }
        self.now
    }

    /// Records that this node is the leader and holds a valid quorum lease, or that such a leader has
    /// replied.
    pub(super) fn reach_leader(&mut self) {
        self.leader_contact = Some(self.now.running);
        self.reach_majority();
    }

    /// Returns whether the in-service time is advancing.
    pub(super) fn is_in_service(&self) -> bool {
        self.leader_contact.is_some_and(|at| self.now.running < at + CONTACT_TIMEOUT)
    }

    /// Records that a majority of the voters, including this node, has replied within [`CONTACT_TIMEOUT`].
    pub(super) fn reach_majority(&mut self) {
        if self.lost_majority() {
            self.distrust_disconnects_for(LATE_AFTER_PARTITION);
        }
        self.majority_contact = Some(self.now.running);
    }

    /// Returns whether data read now may have been queued in its socket during a long pause.
    pub(super) fn is_reading_backlog(&self) -> bool {
        self.now.running < self.backlog_until
    }

    /// Returns whether the last contact with a leader was no more than `age` ago.
    pub(super) fn reached_leader_within(&self, age: Duration) -> bool {
        self.leader_contact.is_some_and(|at| self.now.running <= at + age)
    }

    fn lost_majority(&self) -> bool {
        self.majority_contact.is_some_and(|at| self.now.running > at + CONTACT_TIMEOUT)
    }

    /// Returns whether this node has been neither partitioned nor paused for long since that reading.
    pub(super) fn is_undisturbed_since(&self, then: Now) -> bool {
        !self.lost_majority() && then.running >= self.recovered_at
    }

    fn distrust_disconnects_for(&mut self, time: Duration) {
        self.recovered_at = self.now.running;
        self.trust_disconnects_after = self.trust_disconnects_after.max(self.now.in_service + time);
    }

    /// Returns the in-service time at or after which a broker must have sent a heartbeat for the end of its
    /// session to count as a close by the peer.
    ///
    /// While this node is partitioned or paused, brokers time out, close their connections and reconnect. The
    /// node then sees the old close, possibly preceded by old heartbeats, before it sees the new connection.
    /// A process that has not yet reached a majority trusts all closes, because its connections are all new.
    pub(super) fn trust_disconnects_after(&self) -> Duration {
        if self.lost_majority() { Duration::MAX } else { self.trust_disconnects_after }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::ms;
    use super::*;

    /// A clock that is read every 100 ms and starts in contact with a leader.
    struct TestClock {
        clock: InServiceClock,
        at: Instant,
    }

    impl TestClock {
        fn new() -> Self {
            let at = Instant::now();
            let mut clock = InServiceClock::new(at);
            clock.advance(at);
            clock.reach_leader();
            Self { clock, at }
        }

        fn run(&mut self, time: Duration, contact: bool) {
            for _ in 0..time.as_millis() / 100 {
                self.jump(ms(100));
                if contact {
                    self.clock.reach_leader();
                }
            }
        }

        fn jump(&mut self, time: Duration) {
            self.at += time;
            self.clock.advance(self.at);
        }

        fn elapsed(&self) -> (Duration, Duration) {
            (self.clock.now.running - ORIGIN, self.clock.now.in_service - ORIGIN)
        }
    }

    #[test]
    fn pause_counts_for_at_most_the_allowed_gap() {
        let mut test = TestClock::new();
        test.run(ms(500), true);
        test.jump(ms(10_000));
        assert_eq!(test.elapsed(), (ms(700), ms(700)));
        let earlier = test.at - ms(5_000);
        test.clock.advance(earlier);
        assert_eq!((test.elapsed(), test.clock.pauses), ((ms(700), ms(700)), 1), "the clock went backward");
    }

    #[test]
    fn time_without_a_leader_is_not_in_service() {
        let mut test = TestClock::new();
        test.run(ms(500), true);
        test.run(ms(30_000), false);
        assert_eq!(test.elapsed(), (ms(30_500), ms(500) + CONTACT_TIMEOUT));
        test.clock.reach_leader();
        test.run(ms(500), true);
        assert_eq!(test.elapsed(), (ms(31_000), ms(1_000) + CONTACT_TIMEOUT));
        let fresh = InServiceClock::new(test.at).advance(test.at + ms(150));
        assert_eq!(
            (fresh.running, fresh.in_service),
            (ORIGIN + ms(150), ORIGIN),
            "no leader was reached yet"
        );
    }

    #[test]
    fn disconnects_are_trusted_again_after_a_partition_or_long_pause() {
        let mut test = TestClock::new();
        assert_eq!(test.clock.trust_disconnects_after(), Duration::ZERO);
        test.run(ms(1_000), false);
        assert_eq!(test.clock.trust_disconnects_after(), Duration::ZERO, "an election is not a partition");
        test.clock.reach_majority();
        test.run(ms(1_000), false);
        assert_eq!(
            test.clock.trust_disconnects_after(),
            Duration::ZERO,
            "the majority was reached meanwhile"
        );
        test.run(ms(100), false);
        assert_eq!(test.clock.trust_disconnects_after(), Duration::MAX);
        test.clock.reach_majority();
        assert_eq!(test.clock.trust_disconnects_after(), test.clock.now.in_service + LATE_AFTER_PARTITION);

        let mut test = TestClock::new();
        test.jump(ms(2_900));
        assert_eq!(test.clock.trust_disconnects_after(), Duration::ZERO, "no peer gives up so soon");
        test.jump(LONG_PAUSE);
        assert_eq!(test.clock.trust_disconnects_after(), test.clock.now.in_service + LATE_AFTER_PAUSE);
        let mut late = InServiceClock::new(test.at);
        late.advance(test.at + LONG_PAUSE);
        assert_eq!(late.trust_disconnects_after(), Duration::ZERO, "the first reading is not a pause");
    }
}
