use super::*;

fn seconds(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn voter(phase: Phase, leader: Option<NodeId>) -> NodeState {
    let mut state = NodeState::default();
    state.phase = phase;
    state.leader = leader;
    state.is_voter = true;
    state.applied = Some(1);
    state.fresh_at = Some(Instant::now());
    state
}

fn ready_with(state: &NodeState, options: &ReadinessOptions, now: Instant) -> Ready {
    Ready::of(
        &decide(state, &ServingBlockers::default(), &Conditions::default(), options, now),
        state.leader.is_some(),
    )
}

fn ready(state: &NodeState) -> Ready {
    ready_with(state, &ReadinessOptions::default(), Instant::now())
}

fn code(state: &NodeState, conditions: &Conditions) -> &'static str {
    let verdict =
        decide(state, &ServingBlockers::default(), conditions, &ReadinessOptions::default(), Instant::now());
    verdict.map_or_else(|reason| reason.code(), |()| "ready")
}

fn bounded(max: Duration) -> ReadinessOptions {
    ReadinessOptions { staleness_max: Some(max), ..ReadinessOptions::default() }
}

#[test]
fn only_a_recovered_member_serves_at_once() {
    let phases = [Phase::Waiting, Phase::Recovering, Phase::Removed, Phase::Stopping, Phase::Recovered];
    let codes = phases.map(|phase| code(&voter(phase, Some(2)), &Conditions::default()));
    assert_eq!(codes, ["no-cluster", "catching-up", "removed", "stopping", "ready"]);
    let mut diverged = voter(Phase::Recovered, Some(2));
    diverged.is_diverged = true;
    assert_eq!(ready(&diverged), Ready::No);
}

#[test]
fn tables_of_an_old_version_are_never_served() {
    let pod = Conditions { pod_uptime: Some(seconds(3_600)), ..Conditions::default() };
    for (leader, behind, expected) in [
        (None, 0, "old-cluster-version"),
        (None, 5, "old-cluster-version"),
        (Some(2), 0, "old-cluster-version"),
        (Some(2), 5, "catching-up"),
    ] {
        let mut state = voter(Phase::Recovering, leader);
        (state.old_version, state.leaderless_for) = (Some(ClusterVersion::EIGHTH), seconds(3_600));
        state.lag.entries = behind;
        assert_eq!((code(&state, &pod), ready(&state)), (expected, Ready::No));
    }
}

#[test]
fn a_voter_without_a_leader_waits_and_then_serves_its_committed_state() {
    let mut state = voter(Phase::Recovering, None);
    state.leaderless_for = seconds(2);
    assert_eq!(ready(&state), Ready::No);
    state.leaderless_for = seconds(4);
    assert_eq!(ready(&state), Ready::Stale);

    let never = ReadinessOptions { recovery_wait: None, staleness_max: None };
    assert_eq!(ready_with(&state, &never, Instant::now()), Ready::No);
    let mut learner = state.clone();
    learner.is_voter = false;
    assert_eq!(ready(&learner), Ready::No, "a joining node has no committed state of its own");
    state.applied = None;
    assert_eq!(ready(&state), Ready::No);
}

#[test]
fn a_lagging_node_serves_hits_up_to_the_staleness_limit() {
    let mut state = voter(Phase::Recovered, Some(2));
    state.lag = Lag { entries: 7, age: seconds(2), ..Lag::default() };
    assert_eq!(ready(&state), Ready::Yes);
    state.lag = Lag { age: seconds(60), is_behind: true, ..state.lag };
    assert_eq!(ready(&state), Ready::Behind);
    assert_eq!(ready_with(&state, &bounded(seconds(59)), Instant::now()), Ready::No);
    assert_eq!(NotReady::Lagging(state.lag).to_string(), "lagging: 7 entries behind the leader for 60 s");
}

#[test]
fn a_node_with_a_full_disk_is_behind_with_or_without_a_leader() {
    for leader in [Some(2), None] {
        let mut state = voter(Phase::Recovered, leader);
        state.lag.disk_full = true;
        assert_eq!((ready(&state), code(&state, &Conditions::default())), (Ready::Behind, "disk-full"));
    }
}

#[test]
fn a_node_without_a_leader_serves_up_to_the_staleness_limit() {
    let state = voter(Phase::Recovered, None);
    let after = |n| state.fresh_at.unwrap() + seconds(n);
    assert_eq!(ready_with(&state, &ReadinessOptions::default(), after(60)), Ready::Stale);
    assert_eq!(ready_with(&state, &bounded(seconds(59)), after(58)), Ready::Stale);
    assert_eq!(ready_with(&state, &bounded(seconds(59)), after(60)), Ready::No);
}

#[test]
fn drain_adoption_and_a_closed_port_make_a_healthy_node_unready() {
    let state = voter(Phase::Recovered, Some(2));
    let mut conditions = Conditions { is_port_closed: true, ..Conditions::default() };
    assert_eq!(code(&state, &conditions), "opening-port");
    conditions.is_adopting = true;
    assert_eq!(code(&state, &conditions), "adopting");
    conditions.listen_error = Some("in use".into());
    assert_eq!(code(&state, &conditions), "listen-failed");
    conditions.is_drained = true;
    assert_eq!(code(&state, &conditions), "drained");
}

#[test]
fn a_pod_is_ready_only_as_a_voter_and_waits_longer_for_a_leader() {
    let pod = |uptime| Conditions { pod_uptime: Some(seconds(uptime)), ..Conditions::default() };
    let mut learner = voter(Phase::Recovered, Some(2));
    learner.is_voter = false;
    assert_eq!(code(&learner, &pod(60)), "not-a-voter");
    let mut restarted = voter(Phase::Recovering, None);
    restarted.leaderless_for = seconds(4);
    assert_eq!([code(&restarted, &pod(29)), code(&restarted, &pod(30))], ["no-leader", "ready"]);
}

#[test]
fn the_port_is_open_unless_another_node_knows_more() {
    for (ready, with_leader, without) in [
        (Ready::Yes, PortState::Open, PortState::Open),
        (Ready::Stale, PortState::Open, PortState::Open),
        (Ready::Behind, PortState::KeepsBrokers, PortState::Open),
        (Ready::No, PortState::Closed, PortState::Closed),
    ] {
        assert_eq!(
            (PortState::of(ready, true), PortState::of(ready, false)),
            (with_leader, without),
            "{ready:?}"
        );
    }
}
