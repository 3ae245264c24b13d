//! Wires up the components of a node, and starts their tasks.

use super::observer::Observer;
use super::{Components, Node, Parts};
use crate::api::{OpenError, Options};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::config;
use crate::consensus::log_store::LogStore;
use crate::consensus::network::Network;
use crate::consensus::quorum_loss::QuorumLoss;
use crate::consensus::raft::Raft;
use crate::consensus::runtime::NodeContext;
use crate::consensus::state_machine::StateMachine;
use crate::consensus::types::member_set;
use crate::consensus::verified::VerifiedEntries;
use crate::health::disk_watch::{self, DiskWatch};
use crate::health::leader_watch::LeaderWatch;
use crate::health::link_watch::LinkWatch;
use crate::health::member_watch::MemberWatch;
use crate::health::state_check::StateCheck;
use crate::health::status::StatusReporter;
use crate::health::truncated_tail;
use crate::limits::QUEUED_COMMANDS_MAX;
use crate::local::{LocalNode, Members};
use crate::membership::addresses::AddressProof;
use crate::membership::announcement::AddressAnnouncement;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::changes::MemberChanges;
use crate::membership::first_start;
use crate::membership::joint::JointEnd;
use crate::membership::succession::Succession;
use crate::membership::transfer::LeadershipTransfer;
use crate::membership::version_raise::VersionRaise;
use crate::monitor::Monitor;
use crate::peer::connector::Connector;
use crate::peer::dialer::Dialer;
use crate::peer::incarnation;
use crate::peer::peers::Peers;
use crate::peer::server::{self, RpcHandler};
use crate::proposals::batcher::Batcher;
use crate::proposals::leader_client::LeaderClient;
use crate::proposals::proposer::Proposer;
use crate::proposals::read_barrier::ReadBarrier;
use crate::proposals::witness::Witness;
use crate::rpc_handlers::PeerRpc;
use crate::rpc_handlers::calls::CallRpc;
use crate::rpc_handlers::messages::MessageHandlers;
use crate::rpc_handlers::raft::RaftRpc;
use crate::rpc_handlers::snapshot::SnapshotRpc;
use crate::snapshots::driver::SnapshotDriver;
use crate::snapshots::stoppable::StoppableSnapshots;
use std::sync::Arc;
use storage::format;
use storage::snapshots::Snapshots;
use tokio::sync::{Notify, mpsc};

/// A running node, with the components that unit tests call directly.
#[cfg_attr(not(test), expect(dead_code))]
pub(super) struct Assembled {
    pub(super) node: Node,
    pub(super) observer: Arc<Observer>,
    pub(super) rpc: Arc<PeerRpc>,
}

/// Opens openraft over the log and the snapshots, builds each component from the ones before it, and starts
/// the tasks.
pub(super) async fn start(options: Options, parts: Parts) -> Result<Assembled, OpenError> {
    let Parts { log, snapshots, runtime, network, directory_id, directory, messages } = parts;
    let fingerprint = fingerprint(&options)?;
    let config = config::check(&options)?;
    let local = Arc::new(LocalNode::new(options, directory_id, directory, log.clone(), runtime.clone()));
    first_start::check(&local, &*network).await?;
    let snapshots: Arc<dyn Snapshots> = Arc::new(StoppableSnapshots::new(snapshots, &local.lifecycle));
    truncated_tail::report(&local);
    incarnation::report_if_fenced(&local);

    // openraft installs the newest snapshot, and applies the entries that are known to be committed.
    let applied = Arc::new(AppliedStatePublisher::default());
    let log = LogStore::new(log, local.metrics.clone(), local.vote_sync.clone());
    let connector = Connector::new(local.clone(), network.clone());
    let peers = Arc::new(Peers::new(Dialer::new(connector.clone())));
    let snapshot_due = Arc::new(Notify::new());
    let quorum_loss = Arc::new(QuorumLoss::default());
    let raft_network = Network {
        quorum_loss: quorum_loss.clone(),
        local: local.clone(),
        peers: peers.clone(),
        snapshots: snapshots.clone(),
        snapshot_due: snapshot_due.clone(),
    };
    let verified = VerifiedEntries::default();
    let machine = StateMachine::new(
        log.clone(),
        applied.clone(),
        snapshots.clone(),
        runtime.clone(),
        local.options.known_version,
        local.metrics.clone(),
        verified.clone(),
    );
    let build = Raft::build(local.id(), config, raft_network, log.clone(), machine);
    let context = NodeContext { runtime, supervisor: local.lifecycle.supervisor.clone() };
    let raft = context
        .clone()
        .scope(Box::pin(build))
        .await
        .map_err(|e| OpenError::Failed(format!("failed to start Raft: {e}")))?;
    quorum_loss.follow(raft.metrics());
    let members = member_set(&applied.state().membership);
    local.members.store(Members { effective: members.clone(), committed: members });
    let monitor = Arc::new(Monitor::new(local.clone(), raft.clone(), applied.clone()));

    // Proposals and reads.
    let leader = Arc::new(LeaderClient::new(local.clone(), monitor.clone(), peers.clone()));
    let witness =
        Witness { local: local.clone(), raft: raft.clone(), monitor: monitor.clone(), peers: peers.clone() };
    let read_barrier =
        Arc::new(ReadBarrier::new(local.clone(), raft.clone(), witness, monitor.clone(), leader.clone()));
    let (queue, queued) = mpsc::channel(QUEUED_COMMANDS_MAX);
    let proposer = Arc::new(Proposer::new(
        local.clone(),
        applied.clone(),
        monitor.clone(),
        leader.clone(),
        read_barrier.clone(),
        queue,
    ));
    let batcher = Batcher::new(
        local.clone(),
        raft.clone(),
        monitor.clone(),
        applied.clone(),
        peers.clone(),
        queued,
        verified,
    );

    // Membership.
    let addresses = Arc::new(AddressProof::new(local.clone(), peers.clone()));
    let transfer = Arc::new(LeadershipTransfer::new(
        local.clone(),
        raft.clone(),
        monitor.clone(),
        peers.clone(),
        leader.clone(),
    ));
    let changes = Arc::new(MemberChanges {
        local: local.clone(),
        raft: raft.clone(),
        monitor: monitor.clone(),
        peers: peers.clone(),
        leader,
        addresses: addresses.clone(),
        applied: applied.clone(),
        proposer: proposer.clone(),
        read_barrier: read_barrier.clone(),
        change_lock: tokio::sync::Mutex::default(),
    });
    let bootstrap = Arc::new(Bootstrap::new(
        local.clone(),
        raft.clone(),
        monitor.clone(),
        peers.clone(),
        addresses.clone(),
        fingerprint,
    ));
    let announcement = AddressAnnouncement {
        local: local.clone(),
        monitor: monitor.clone(),
        peers: peers.clone(),
        changes: changes.clone(),
        addresses: addresses.clone(),
    };
    let succession = Arc::new(Succession::new(local.clone(), raft.clone(), peers.clone(), connector.clone()));
    let joint_end = JointEnd::new(local.clone(), raft.clone(), monitor.clone());
    let version_raise = VersionRaise {
        local: local.clone(),
        raft: raft.clone(),
        monitor: monitor.clone(),
        applied: applied.clone(),
        peers: peers.clone(),
        changes: changes.clone(),
    };

    // Snapshots and health.
    let snapshot_driver = SnapshotDriver::new(
        local.clone(),
        raft.clone(),
        log,
        applied.clone(),
        snapshots.clone(),
        peers.clone(),
        snapshot_due,
    );
    let watchdog = disk_watch::watchdog(&local)
        .map_err(|e| OpenError::Failed(format!("failed to start the disk watchdog: {e}")))?;
    let disk_watch =
        DiskWatch::new(local.clone(), raft.clone(), monitor.clone(), transfer.clone(), peers.clone());
    let leader_watch = LeaderWatch {
        local: local.clone(),
        raft: raft.clone(),
        applied: applied.clone(),
        monitor: monitor.clone(),
        peers: peers.clone(),
        proposer: proposer.clone(),
        transfer: transfer.clone(),
    };
    let link_watch = LinkWatch { local: local.clone(), peers: peers.clone() };
    let member_watch = Arc::new(MemberWatch::new(local.clone(), raft.clone(), monitor.clone()));
    let state_check = Arc::new(StateCheck {
        local: local.clone(),
        raft: raft.clone(),
        applied: applied.clone(),
        monitor: monitor.clone(),
        peers: peers.clone(),
        transfer: transfer.clone(),
    });
    let observer = Arc::new(Observer {
        local: local.clone(),
        raft: raft.clone(),
        applied: applied.clone(),
        monitor: monitor.clone(),
        read_barrier: read_barrier.clone(),
        peers: peers.clone(),
        state_check: state_check.clone(),
    });
    let status = StatusReporter {
        local: local.clone(),
        raft: raft.clone(),
        applied: applied.clone(),
        snapshots: snapshots.clone(),
        monitor: monitor.clone(),
        peers: peers.clone(),
        state_check: state_check.clone(),
        member_watch: member_watch.clone(),
    };

    // Requests from peers.
    let messages = MessageHandlers::new(messages);
    let rpc = Arc::new(PeerRpc {
        raft: Arc::new(RaftRpc {
            local: local.clone(),
            raft: raft.clone(),
            applied: applied.clone(),
            monitor: monitor.clone(),
            succession: succession.clone(),
        }),
        snapshots: SnapshotRpc { local: local.clone(), snapshots, raft: raft.clone() },
        calls: CallRpc {
            local: local.clone(),
            raft: raft.clone(),
            applied: applied.clone(),
            proposer: proposer.clone(),
            read_barrier: read_barrier.clone(),
            transfer: transfer.clone(),
            changes: changes.clone(),
            bootstrap: bootstrap.clone(),
            addresses,
            state_check: state_check.clone(),
        },
        messages: messages.clone(),
    });

    let spawn_all = async {
        raft.run();
        let tasks = &local.lifecycle;
        tasks.spawn_lasting("observer", observer.clone().start());
        tasks.spawn_lasting("batcher", batcher.run());
        tasks.spawn_lasting("snapshots", snapshot_driver.run());
        tasks.spawn_lasting("disk watch", disk_watch.run(watchdog));
        tasks.spawn_lasting("leader watch", leader_watch.run());
        tasks.spawn_lasting("link watch", link_watch.run());
        tasks.spawn_lasting("member watch", member_watch.run());
        tasks.spawn_lasting("state check", state_check.run());
        tasks.spawn_lasting("bootstrap", bootstrap.run());
        tasks.spawn_finite("address announcement", announcement.run());
        tasks.spawn_lasting("replacements", changes.clone().finish_replacements());
        tasks.spawn_lasting("peer names", connector.refresh_names());
        tasks.spawn_lasting("succession", succession.run());
        tasks.spawn_lasting("joint configurations", joint_end.run());
        tasks.spawn_finite("version raise", version_raise.run());
        tasks.spawn_lasting(
            "peer port",
            server::run(local.clone(), network, rpc.clone() as Arc<dyn RpcHandler>),
        );
    };
    context.scope(spawn_all).await;

    let components = Components {
        local,
        raft,
        applied,
        monitor,
        peers,
        proposer,
        read_barrier,
        transfer,
        changes,
        status,
        messages,
    };
    Ok(Assembled { node: Node { inner: Arc::new(components) }, observer, rpc })
}

/// Hashes the initial commands, so that founding members can check that they agree on them.
fn fingerprint(options: &Options) -> Result<u128, OpenError> {
    let encoded = format::encode("first commands", &options.initial_commands)
        .map_err(|e| OpenError::Refused(format!("invalid initial commands: {e}")))?;
    Ok(twox_hash::XxHash3_128::oneshot(&encoded))
}
