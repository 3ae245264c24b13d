//! The public paths of `raft`, by module.

mod root {
    use raft::{
        Alert, AppliedEntry, BoxedStream, CONCURRENT_CHANNEL, Directory, Histogram, Lag, LeaderState, Member,
        MemberChange, MemberStatus, MessageError, Metrics, NetworkFuture, NewCluster, Node, NodeId,
        OpenError, Options, Parts, PeerCredentials, PeerMessages, PeerNetwork, PeerStream, PeerTls, Phase,
        ProposeError, Proposed, ReadError, SlowLog, SnapshotPolicy, Status, StoredState, TcpPeers, Timing,
        WarnLimit, WarnLimits, background, check_address, check_peer_address, niceness, server_name,
        set_niceness,
    };

    fields!(Alert: key, text);
    items!(Alert: NO_LEADER, UNREACHED, STATE_LIMIT, JOINT, OWN_DIRECTORY, OUTDATED, DIRECTORY_OF, START_OF,
        STATE_OF);
    fields!(AppliedEntry: id, events, origins, replay, replaced);
    trait_items!(Directory: cluster_id, save_cluster_id, truncated_tail, forget_truncated_tail, starts,
        seen_starts, save_seen_start, forget_seen_start, outdated, save_outdated, space);
    items!(Histogram: record, record_many, buckets, count, sum);
    fields!(Lag: entries, age, is_behind, disk_full);
    fields!(LeaderState: term, leader, leading);
    fields!(Member: id, address);
    variants!(MemberChange: AddLearner { 0 }, Promote { 0 }, Remove { 0 }, UpdateAddress { 0 },
        Replace { old, new });
    items!(MemberChange: NOT_CAUGHT_UP);
    fields!(MemberStatus: member, directory_id, voter, reachable, known_version, matched);
    fields!(MessageError: to, reason);
    fields!(Metrics: log_sync, commit, apply, snapshot_build, snapshot_send, tick_lateness, proposals_done,
        proposals_refused, proposals_unknown);
    items!(Metrics: proposals_pending, leader_changes);
    fields!(NewCluster: table, revision, member);
    items!(NewCluster: write);
    items!(Node: open, table, propose, propose_in_term, leaderless, read_barrier, wait_applied, applied,
        entries, metrics, round_trips, proposals_queued, leadership, is_leader_with_lease, is_current, status,
        alerts, transfer, change_members, other_leader, answer_channel, message, died, shutdown);
    variants!(OpenError: Refused { 0 }, Listen { address, source }, Failed { 0 });
    fields!(Options: node_id, members, listen_address, timing, credentials, initial_commands, snapshots,
        batch_commands_max, state_bytes_max, known_version);
    items!(Options: BATCH_COMMANDS_MAX, STATE_BYTES_MAX);
    fields!(Parts: log, snapshots, runtime, network, directory_id, directory, messages);
    fields!(PeerCredentials: secrets, tls);
    items!(PeerCredentials: unencrypted);
    trait_items!(PeerMessages: handle);
    trait_items!(PeerNetwork: resolve, connect, accept);
    fields!(PeerTls: client, server, mutual);
    variants!(Phase: Waiting, Recovering, Recovered, Removed, Stopping);
    variants!(ProposeError: Refused { 0 }, Unknown { 0 });
    fields!(Proposed: position, outcome);
    variants!(ReadError: NoLeader, Behind { wanted, applied }, Stopping);
    items!(SlowLog: new, note);
    fields!(SnapshotPolicy: log_bytes, entries, age, log_bytes_max);
    fields!(Status: node_id, cluster_id, directory_id, phase, leadership, since_leader_contact, members, last,
        committed, applied, cluster_version, known_version, lag, purged, snapshot, log_bytes, state_hash,
        diverged, alerts);
    fields!(StoredState: table);
    items!(StoredState: load, apply, members);
    items!(TcpPeers: new, close);
    fields!(Timing: heartbeat_ms, election_min_ms, election_max_ms);
    items!(WarnLimit: new, allow);
    items!(WarnLimits: allow);
}
