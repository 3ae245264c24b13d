use super::*;

const TICK: Duration = RunningClock::TICK;
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// A voter with a log, driven by hand.
struct Voter {
    tracker: Tracker,
    inputs: Inputs,
    now: Instant,
    events: Vec<Event>,
}

impl Voter {
    fn started() -> Self {
        let now = Instant::now();
        let inputs = Inputs {
            is_initialized: true,
            is_member: true,
            is_voter: true,
            has_initial_commands: true,
            committed: 5,
            applied: Some(5),
            ..Inputs::default()
        };
        Self { tracker: Tracker::new(ELECTION_TIMEOUT, now), inputs, now, events: Vec::new() }
    }

    /// A follower of node 1.
    fn current() -> Self {
        let mut voter = Self::started();
        voter.follow(1, TICK);
        voter.receive_read_index(5);
        assert!(voter.is_current());
        voter.events.clear();
        voter
    }

    fn step(&mut self) {
        self.events.extend(self.tracker.step(&self.inputs, self.now));
        self.inputs.read_index = None;
    }

    fn run(&mut self, time: Duration, each_tick: impl Fn(&mut Inputs, Instant)) {
        for _ in 0..time.as_millis() / TICK.as_millis() {
            self.now += TICK;
            each_tick(&mut self.inputs, self.now);
            self.step();
        }
    }

    fn follow(&mut self, leader: NodeId, time: Duration) {
        self.inputs.leader = Some(leader);
        self.run(time, |inputs, now| inputs.heard_at = Some(now));
    }

    fn hear_nothing(&mut self, time: Duration) {
        self.inputs.leader = None;
        self.run(time, |_, _| {});
    }

    fn receive_read_index(&mut self, index: u64) {
        let epoch = self.tracker.wants_read_index().unwrap();
        self.inputs.read_index = Some(ReadIndex { index, epoch });
        self.step();
    }

    fn state(&self) -> &NodeState {
        self.tracker.state()
    }

    fn is_current(&self) -> bool {
        self.state().current_until > Some(self.now)
    }
}

#[test]
fn recovery_ends_when_the_read_index_is_applied() {
    let mut voter = Voter::started();
    voter.hear_nothing(TICK);
    assert_eq!(voter.tracker.wants_read_index(), None, "there is no leader to ask");
    voter.follow(1, TICK);
    voter.receive_read_index(9);
    assert_eq!((voter.state().phase, voter.tracker.wants_read_index()), (Phase::Recovering, None));
    voter.inputs.applied = Some(9);
    voter.step();
    assert_eq!((voter.state().phase, voter.is_current()), (Phase::Recovered, true));
    assert_eq!(voter.events, [Event::Recovered]);
}

#[test]
fn a_new_leader_recovers_once_the_initial_commands_are_applied() {
    let mut voter = Voter::started();
    voter.inputs.has_initial_commands = false;
    voter.inputs.leader = Some(2);
    voter.run(TICK, |inputs, now| inputs.lease_acked_at = Some(now));
    assert_eq!(voter.state().phase, Phase::Recovering);
    voter.inputs.has_initial_commands = true;
    voter.step();
    assert_eq!((voter.state().phase, voter.is_current()), (Phase::Recovered, true));
}

#[test]
fn recovery_survives_lost_contact_but_the_node_is_not_current() {
    let mut voter = Voter::started();
    voter.follow(1, TICK);
    voter.receive_read_index(9);
    voter.hear_nothing(CONTACT_TIMEOUT);
    voter.inputs.applied = Some(9);
    voter.follow(1, TICK);
    assert_eq!((voter.state().phase, voter.is_current()), (Phase::Recovered, false));
    voter.receive_read_index(9);
    assert!(voter.is_current());
}

#[test]
fn lost_contact_requires_a_new_read_index() {
    let mut voter = Voter::current();
    for _ in 0..30 {
        voter.hear_nothing(ms(800));
        voter.follow(1, TICK);
        assert!(voter.is_current());
    }
    let old_epoch = voter.tracker.epoch;
    let fresh_at = voter.state().fresh_at;
    // A pause: there is no step in between.
    voter.now += CONTACT_TIMEOUT;
    assert!(!voter.is_current());
    voter.follow(1, TICK);
    assert!(!voter.is_current(), "the heartbeat may have waited in a socket");
    voter.inputs.read_index = Some(ReadIndex { index: 5, epoch: old_epoch });
    voter.step();
    assert!(!voter.is_current(), "the read index was requested before the pause");
    assert_eq!(voter.state().fresh_at, fresh_at);
    voter.receive_read_index(5);
    assert!(voter.is_current());
}

#[test]
fn a_long_lease_does_not_keep_a_partitioned_leader_current() {
    let mut voter = Voter::started();
    voter.inputs.leader = Some(2);
    voter.run(TICK, |inputs, now| inputs.lease_acked_at = Some(now));
    assert!(voter.is_current());
    voter.run(CONTACT_TIMEOUT, |_, _| {});
    assert!(!voter.is_current());
}

#[test]
fn a_node_is_behind_after_three_seconds_of_lag_until_it_is_under_one() {
    let mut voter = Voter::current();
    voter.inputs.committed = 6;
    voter.follow(1, ms(2_500));
    assert!(voter.is_current());
    voter.inputs.committed = 7;
    voter.follow(1, ms(1_700));
    assert!(voter.state().lag.is_behind && !voter.is_current());
    voter.inputs.applied = Some(6);
    voter.step();
    assert!(voter.state().lag.is_behind && voter.state().lag.age < BEHIND_AFTER);
    voter.inputs.applied = Some(7);
    voter.step();
    assert!(voter.is_current());
}

#[test]
fn pauses_and_time_without_a_leader_are_not_lag() {
    let mut voter = Voter::current();
    voter.inputs.committed = 6;
    voter.step();
    voter.now += ms(60_000);
    voter.step();
    voter.hear_nothing(ms(60_000));
    assert_eq!(voter.state().lag.age, RunningClock::GAP_MAX);
}

#[test]
fn a_full_disk_stops_a_follower_but_not_a_leader() {
    let mut voter = Voter::current();
    voter.inputs.is_disk_full = true;
    voter.follow(1, TICK);
    assert!(voter.state().lag.disk_full && !voter.is_current());
    voter.run(TICK, |inputs, now| inputs.lease_acked_at = Some(now));
    assert!(voter.is_current());
}

#[test]
fn a_full_disk_does_not_let_a_late_heartbeat_renew_the_tables() {
    let mut voter = Voter::current();
    voter.inputs.is_disk_full = true;
    voter.follow(1, ms(5_000));
    let fresh_at = Some(voter.now);
    assert_eq!(voter.state().fresh_at, fresh_at, "it has missed nothing");

    voter.hear_nothing(CONTACT_TIMEOUT);
    voter.follow(1, TICK);
    assert_eq!(voter.state().fresh_at, fresh_at, "a partition may have held the heartbeat back");
    // A pause: there is no step in between.
    voter.now += CONTACT_TIMEOUT;
    voter.follow(1, TICK);
    assert_eq!(voter.state().fresh_at, fresh_at, "the heartbeat may have waited in a socket");
    voter.receive_read_index(5);
    let fresh_at = Some(voter.now);
    assert_eq!(voter.state().fresh_at, fresh_at, "the leader confirms that it has missed nothing");

    voter.hear_nothing(CONTACT_TIMEOUT);
    voter.follow(1, TICK);
    voter.receive_read_index(6);
    voter.follow(1, ms(1_000));
    assert_eq!(voter.state().fresh_at, fresh_at, "the entry that it lacks may be as old as the outage");
}

#[test]
fn each_loss_and_return_of_the_leader_is_reported_once() {
    let mut voter = Voter::current();
    voter.hear_nothing(ms(200));
    voter.follow(2, TICK);
    assert_eq!(voter.events, [], "a transfer");
    voter.hear_nothing(ms(1_000));
    voter.follow(1, TICK);
    voter.hear_nothing(ms(1_000));
    voter.follow(1, TICK);
    assert_eq!(voter.events, [Event::LeaderLost(2), Event::LeaderLost(1), Event::LeaderBack(1)]);

    voter.events.clear();
    voter.hear_nothing(ms(5_900));
    assert!(voter.state().is_quorum_lost);
    voter.follow(1, TICK);
    assert_eq!(
        voter.events,
        [Event::LeaderLost(1), Event::QuorumLost(ms(4_000)), Event::QuorumBack(1, ms(5_900))]
    );
    assert!(!voter.state().is_quorum_lost);
}

#[test]
fn waiting_for_a_cluster_is_not_an_outage() {
    let mut voter = Voter::started();
    let member = std::mem::take(&mut voter.inputs);
    voter.hear_nothing(ms(60_000));
    assert_eq!(voter.state().phase, Phase::Waiting);
    voter.inputs = member;
    voter.hear_nothing(ms(1_000));
    assert_eq!((voter.state().leaderless_for, &voter.events[..]), (ms(900), &[][..]));
}
