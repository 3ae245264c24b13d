//! The mass eviction guard, similar to Eureka's self-preservation. When most brokers seem to vanish at once,
//! the fault is more likely in the nameserver or the network, and emptying the table would turn it into an
//! outage.

use super::leases::Lease;
use super::{GuardStatus, LivenessOptions};
use std::time::Duration;

/// The guard never holds back fewer removals than this within the window, so it ignores very small clusters.
const GUARD_BROKERS_MIN: usize = 5;

/// Compares the current broker count with the peak within the window, and holds back removals in excess of
/// the allowed share. A broker that left and returned, or was replaced by another, does not count as lost.
///
/// Every node counts the removals that it applies, so a new leader continues where the previous one stopped.
/// While the guard is active, it holds brokers that have sent no heartbeat since it started. The others were
/// not part of the loss: they form a new population, and the guard restarts if most of them are lost. The
/// start and end are log entries, so a restarted node knows that the guard is active.
#[derive(Debug)]
pub(super) struct Guard {
    options: LivenessOptions,
    /// The time of each applied batch of removals, and the counted population just before it.
    applied: Vec<(Duration, usize)>,
    /// The in-service time at which the guard started, if it is active.
    pub(super) since: Option<Duration>,
    /// Whether the guard has logged that it is holding brokers since it last started.
    logged: bool,
}

impl Guard {
    pub(super) fn new(options: &LivenessOptions) -> Self {
        Self { options: options.clone(), applied: Vec::new(), since: None, logged: false }
    }

    /// Syncs with the guard state in the table. A node that missed the start treats it as starting now.
    pub(super) fn follow(&mut self, now: Duration, active: bool) {
        match (active, self.since) {
            (true, None) if self.options.guard => self.begin(now),
            (false, Some(_)) => self.since = None,
            _ => {}
        }
    }

    /// Returns whether a broker last seen alive at this time counts toward the population and its losses. All
    /// other brokers are held.
    pub(super) fn counts(&self, alive: Duration) -> bool {
        self.since.is_none_or(|since| alive > since)
    }

    /// Returns how many of these brokers count toward the population.
    pub(super) fn count<'a>(&self, leases: impl IntoIterator<Item = &'a Lease>) -> usize {
        leases.into_iter().filter(|lease| self.counts(lease.alive)).count()
    }

    /// Splits the candidates into those to remove and those to hold. `population` is the number of counted
    /// brokers in the table, and `proposed` is how many of them already have a removal in flight.
    pub(super) fn admit(
        &mut self,
        now: Duration,
        population: usize,
        proposed: usize,
        mut candidates: Vec<Lease>,
    ) -> (Vec<Lease>, Vec<Lease>) {
        if !self.options.guard {
            return (candidates, Vec::new());
        }
        let mut go: Vec<_> = candidates.extract_if(.., |lease| now >= self.kept_until(lease)).collect();
        let mut held: Vec<_> = candidates.extract_if(.., |lease| !self.counts(lease.alive)).collect();
        if !held.is_empty() && !std::mem::replace(&mut self.logged, true) {
            let held = held.len();
            let brokers = population;
            tracing::warn!(held, brokers, "idle brokers are kept by the mass eviction guard");
        }
        let most = self.most_within_window(now, population);
        let counted = most - population + proposed + self.count(&go);
        let allowance = self.share(most).saturating_sub(counted);
        if counted + candidates.len() >= GUARD_BROKERS_MIN && candidates.len() > allowance {
            candidates.sort_by(|a, b| (a.idle_since(), &a.key).cmp(&(b.idle_since(), &b.key)));
            held.extend(candidates.drain(allowance..));
            self.begin(now);
        }
        go.append(&mut candidates);
        (go, held)
    }

    /// Starts or restarts the guard. Only brokers with a later heartbeat count.
    fn begin(&mut self, now: Duration) {
        self.since = Some(now);
        self.logged = false;
        self.applied.clear();
    }

    /// Records that `count` counted brokers were removed by expiry or disconnect, leaving `population`.
    pub(super) fn applied(&mut self, now: Duration, count: usize, population: usize) {
        self.applied.push((now, population + count));
        let most = self.most_within_window(now, population);
        let lost = most - population;
        if self.options.guard && lost >= GUARD_BROKERS_MIN && lost >= self.share(most) && population > 0 {
            self.begin(now);
        }
    }

    /// Returns the latest time until which a held broker is kept.
    pub(super) fn kept_until(&self, lease: &Lease) -> Duration {
        lease.deadline() + self.options.guard_hold
    }

    /// Ends the guard once every remaining broker has sent a heartbeat since it started.
    pub(super) fn review<'a>(&mut self, leases: impl IntoIterator<Item = &'a Lease>) {
        self.since.take_if(|since| leases.into_iter().all(|lease| lease.alive > *since));
    }

    /// Returns the guard's status. The caller counts `held`.
    pub(super) fn status(&self, now: Duration, held: usize) -> GuardStatus {
        let active_for = self.since.map(|since| now.saturating_sub(since));
        GuardStatus { enabled: self.options.guard, active_for, held }
    }

    fn share(&self, population: usize) -> usize {
        population.saturating_mul(usize::try_from(self.options.guard_share_percent).unwrap_or(100)) / 100
    }

    /// Returns the peak population within the window, including the current one.
    fn most_within_window(&mut self, now: Duration, population: usize) -> usize {
        self.applied.retain(|(at, _)| now < *at + self.options.guard_window);
        self.applied.iter().map(|(_, before)| *before).fold(population, usize::max)
    }
}

#[cfg(test)]
mod tests {
    use super::super::leases::Leases;
    use super::super::tests::{key, live};
    use super::*;

    const fn secs(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    fn guard() -> Guard {
        Guard::new(&LivenessOptions::new(1))
    }

    fn gone(last_heartbeat: u64, from: u32, to: u32) -> Vec<Lease> {
        let mut leases = Leases::default();
        let candidate = |n| {
            let key = key(format!("{n:03}"));
            leases.follow(secs(last_heartbeat), &key, Some(&live(120_000, 1)));
            leases.get(&key).unwrap().clone()
        };
        (from..to).map(candidate).collect()
    }

    fn counts((go, held): (Vec<Lease>, Vec<Lease>)) -> (usize, usize) {
        (go.len(), held.len())
    }

    #[test]
    fn excess_brokers_are_held_for_their_timeout_plus_ten_minutes() {
        let mut guard = guard();
        let all = gone(100, 0, 50);
        assert_eq!(counts(guard.admit(secs(101), 50, 0, all)), (30, 20));
        guard.applied(secs(101), 30, 20);
        let rest = gone(100, 30, 50);
        assert_eq!(counts(guard.admit(secs(101), 20, 0, rest.clone())), (0, 20));
        assert_eq!(counts(guard.admit(secs(150), 20, 0, rest.clone())), (0, 20), "even after the window");
        assert_eq!(guard.status(secs(150), 20).active_for, Some(secs(49)));
        assert_eq!(counts(guard.admit(secs(819), 20, 0, rest.clone())), (0, 20));
        assert_eq!(counts(guard.admit(secs(820), 20, 0, rest)), (20, 0));
        guard.review(&gone(101, 0, 1));
        assert!(guard.since.is_some(), "no heartbeat since the guard started");
        guard.review(&gone(102, 0, 1));
        assert_eq!(guard.status(secs(820), 0).active_for, None);
    }

    #[test]
    fn gradual_removals_count_like_simultaneous_ones() {
        let mut guard = guard();
        for n in 0..6 {
            assert_eq!(counts(guard.admit(secs(100), 10 - n as usize, 0, gone(99, n, n + 1))), (1, 0));
            guard.applied(secs(100), 1, 9 - n as usize);
        }
        assert_eq!(counts(guard.admit(secs(101), 4, 0, gone(99, 6, 7))), (0, 1));
    }

    #[test]
    fn small_clusters_and_removals_within_the_share_are_not_held() {
        let mut guard = guard();
        assert_eq!(counts(guard.admit(secs(1), 1, 0, gone(0, 0, 1))), (1, 0));
        assert_eq!(counts(guard.admit(secs(1), 4, 0, gone(0, 0, 4))), (4, 0));
        assert_eq!(counts(guard.admit(secs(1), 100, 0, gone(0, 0, 60))), (60, 0), "within the share");
    }

    #[test]
    fn successive_short_lived_brokers_do_not_trigger_the_guard() {
        let mut guard = guard();
        for n in 0..20 {
            assert_eq!(counts(guard.admit(secs(100), 1, 0, gone(99, n, n + 1))), (1, 0), "broker {n}");
            guard.applied(secs(100), 1, 0);
        }
    }

    #[test]
    fn flapping_broker_is_removed_every_time() {
        let mut guard = guard();
        for _ in 0..20 {
            assert_eq!(counts(guard.admit(secs(100), 10, 0, gone(99, 0, 1))), (1, 0));
            guard.applied(secs(100), 1, 9);
        }
    }

    #[test]
    fn broker_that_dies_while_the_guard_is_active_is_removed() {
        let mut guard = guard();
        guard.admit(secs(100), 50, 0, gone(90, 0, 50));
        assert_eq!(counts(guard.admit(secs(200), 20, 0, gone(180, 31, 32))), (1, 0));
    }

    /// Returns a guard that started at 100 s, when 30 of 50 brokers were removed.
    fn a_second_later() -> Guard {
        let mut guard = guard();
        guard.applied(secs(100), 30, 20);
        assert!(guard.counts(secs(101)) && !guard.counts(secs(100)));
        guard
    }

    #[test]
    fn only_brokers_heard_since_the_guard_started_are_removed() {
        let mut guard = a_second_later();
        let mut both = gone(101, 31, 32);
        both.extend(gone(99, 32, 33));
        let (go, held) = guard.admit(secs(101), 10, 0, both);
        assert_eq!((go[0].alive, held[0].alive), (secs(101), secs(99)));
        for n in 33..37 {
            assert_eq!(counts(guard.admit(secs(102), 10, 0, gone(99, n, n + 1))), (0, 1), "one by one");
        }
    }

    #[test]
    fn guard_restarts_when_most_survivors_are_lost() {
        // All at once.
        let mut guard = a_second_later();
        assert_eq!(counts(guard.admit(secs(102), 10, 0, gone(101, 30, 40))), (6, 4));
        assert_eq!(guard.since, Some(secs(102)));
        // One by one.
        let mut guard = a_second_later();
        for n in 0..6 {
            assert_eq!(counts(guard.admit(secs(103), 10 - n as usize, 0, gone(102, n, n + 1))), (1, 0));
            guard.applied(secs(103), 1, 9 - n as usize);
        }
        assert_eq!(counts(guard.admit(secs(104), 4, 0, gone(102, 6, 7))), (0, 1));
    }

    #[test]
    fn in_flight_removals_count_toward_the_share() {
        let mut guard = guard();
        assert_eq!(counts(guard.admit(secs(100), 10, 6, gone(99, 6, 10))), (0, 4));
    }

    #[test]
    fn new_leader_continues_the_previous_leaders_count() {
        let mut follower = guard();
        follower.applied(secs(101), 30, 20);
        assert_eq!(counts(follower.admit(secs(130), 20, 0, gone(100, 30, 50))), (0, 20));
    }

    #[test]
    fn restarted_node_learns_the_guard_state_from_the_table() {
        let mut restarted = guard();
        restarted.follow(secs(130), true);
        restarted.follow(secs(131), true);
        assert_eq!(counts(restarted.admit(secs(132), 0, 0, gone(100, 30, 50))), (0, 20));
        assert_eq!(counts(restarted.admit(secs(132), 1, 0, gone(131, 0, 1))), (1, 0), "a survivor");
        assert_eq!(restarted.status(secs(132), 20).active_for, Some(secs(2)));
        restarted.follow(secs(140), false);
        assert_eq!(restarted.since, None);
    }

    #[test]
    fn disabled_guard_holds_no_broker() {
        let mut guard = Guard::new(&LivenessOptions { guard: false, ..LivenessOptions::new(1) });
        assert_eq!(counts(guard.admit(secs(100), 50, 0, gone(90, 0, 50))), (50, 0));
        guard.applied(secs(100), 50, 0);
        guard.follow(secs(100), true);
        assert_eq!(guard.status(secs(100), 0), GuardStatus::default());
    }
}
