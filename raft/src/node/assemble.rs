//! Makes the owners of all rooms, and starts their tasks.

use super::{Node, Owners, Parts};
use crate::api::{OpenError, Options};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::config;
use crate::consensus::log_store::LogStore;
use crate::consensus::network::Network;
use crate::consensus::own_entries::OwnEntries;
use crate::consensus::raft::Raft;
use crate::consensus::runtime::with_randomness;
use crate::consensus::state_machine::StateMachine;
use crate::consensus::types::member_set;
use crate::health::disk_watch::{self, DiskWatch};
use crate::health::member_watch::MemberWatch;
use crate::health::state_check::StateCheck;
use crate::health::status::StatusReporter;
use crate::health::truncated_tail;
use crate::leader::lag::LagWatch;
use crate::leader::leadership::Leadership;
use crate::leader::recovery::Recovery;
use crate::leader::ticks;
use crate::local::{LocalNode, Members};
use crate::membership::addresses::AddressProof;
use crate::membership::announcement::AddressAnnouncement;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::changes::MemberChanges;
use crate::membership::joint::JointEnd;
use crate::membership::transfer::LeadershipTransfer;
use crate::membership::version_raise::VersionRaise;
use crate::observer::RaftObserver;
use crate::peer::PeerNetwork;
use crate::peer::connector::Connector;
use crate::peer::dialer::Dialer;
use crate::peer::peers::Peers;
use crate::peer::server::{self, RpcHandler};
use crate::peer::start_rules;
use crate::proposals::batcher::Batcher;
use crate::proposals::catch_up::CatchUp;
use crate::proposals::leader_client::LeaderClient;
use crate::proposals::proposer::Proposer;
use crate::proposals::queue::QUEUE_MAX;
use crate::proposals::read_barrier::ReadBarrier;
use crate::proposals::witness::Witness;
use crate::rpc_handlers::PeerRpc;
use crate::rpc_handlers::calls::CallRpc;
use crate::rpc_handlers::messages::MessageHandlers;
use crate::rpc_handlers::raft::RaftRpc;
use crate::rpc_handlers::snapshot::SnapshotRpc;
use crate::snapshots::driver::SnapshotDriver;
use crate::snapshots::installer::SnapshotInstaller;
use std::sync::Arc;
use storage::disk::Watchdog;
use storage::format;
use storage::snapshots::Snapshots;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

/// The tasks of a node, not started.
pub(super) struct Tasks {
    local: Arc<LocalNode>,
    raft: Raft,
    network: Arc<dyn PeerNetwork>,
    watchdog: Watchdog,
    pub(super) observer: Arc<RaftObserver>,
    batcher: Batcher,
    snapshots: SnapshotDriver,
    disk: DiskWatch,
    member_watch: Arc<MemberWatch>,
    pub(super) state_check: Arc<StateCheck>,
    bootstrap: Arc<Bootstrap>,
    announcement: AddressAnnouncement,
    joint_end: JointEnd,
    changes: Arc<MemberChanges>,
    version_raise: VersionRaise,
    catch_up: CatchUp,
    leadership: Arc<Leadership>,
    lag: Arc<LagWatch>,
    pub(super) rpc: Arc<PeerRpc>,
}

impl Tasks {
    /// Starts openraft's core and all tasks of the node.
    pub(super) async fn start(self) {
        let runtime = Arc::clone(&self.local.runtime);
        with_randomness(runtime, async { self.spawn() }).await;
    }

    fn spawn(self) {
        self.raft.run();
        let tasks = self.local.lifecycle.tasks.clone();
        tasks.spawn(Arc::clone(&self.observer).run());
        tasks.spawn(self.observer.watch_core());
        tasks.spawn(self.batcher.run());
        tasks.spawn(self.snapshots.run());
        tasks.spawn(self.disk.run(self.watchdog));
        tasks.spawn(self.member_watch.run());
        tasks.spawn(self.state_check.run());
        tasks.spawn(self.bootstrap.run());
        tasks.spawn(self.announcement.run());
        tasks.spawn(self.changes.finish_replacements());
        tasks.spawn(self.joint_end.run());
        tasks.spawn(self.version_raise.run());
        tasks.spawn(self.catch_up.run());
        tasks.spawn(ticks::run(self.local.clone(), self.raft.clone(), self.leadership.clone()));
        tasks.spawn(self.leadership.watch_leaderless());
        tasks.spawn(self.lag.run());
        tasks.spawn(server::run(self.local, self.network, self.rpc as Arc<dyn RpcHandler>));
    }
}

/// Makes the owners of all rooms.
pub(super) async fn assemble(options: Options, parts: Parts) -> Result<(Node, Tasks), OpenError> {
    let fingerprint = fingerprint(&options)?;
    let snapshot_due = Arc::new(Notify::new());
    let (network, messages) = (parts.network.clone(), MessageHandlers::new(parts.messages.clone()));
    let base = Base::open(options, parts, snapshot_due.clone()).await?;
    let watchdog = disk_watch::watchdog(&base.local)
        .map_err(|e| OpenError::Failed(format!("the disk watchdog cannot start: {e}")))?;

    let leader = Arc::new(LeaderClient::new(base.local.clone(), base.leadership.clone(), base.peers.clone()));
    let read_barrier = base.read_barrier(&leader);
    let (proposer, batcher) = base.proposals(&leader, &read_barrier);
    let transfer = base.transfer(&leader);
    let changes = base.changes(&leader, &proposer, &read_barrier);
    let state_check = base.state_check(&transfer);
    let bootstrap = base.bootstrap(fingerprint);
    let member_watch = base.member_watch();
    let calls = CallRpc {
        local: base.local.clone(),
        proposer: proposer.clone(),
        read_barrier: read_barrier.clone(),
        transfer: transfer.clone(),
        changes: changes.clone(),
        bootstrap: bootstrap.clone(),
        addresses: base.addresses.clone(),
        state_check: state_check.clone(),
    };
    let tasks = Tasks {
        local: base.local.clone(),
        raft: base.raft.clone(),
        network,
        watchdog,
        observer: base.observer(&state_check),
        batcher,
        snapshots: base.snapshot_driver(snapshot_due),
        disk: base.disk_watch(&transfer),
        member_watch: member_watch.clone(),
        state_check: state_check.clone(),
        bootstrap,
        announcement: base.announcement(&changes),
        version_raise: base.version_raise(&changes),
        changes: changes.clone(),
        joint_end: JointEnd::new(base.local.clone(), base.raft.clone(), base.leadership.clone()),
        leadership: base.leadership.clone(),
        lag: base.lag.clone(),
        catch_up: base.catch_up(&read_barrier),
        rpc: base.rpc(calls, messages.clone()),
    };
    let owners = Owners {
        status: base.status(&state_check, &member_watch),
        local: base.local,
        raft: base.raft,
        applied: base.applied,
        leadership: base.leadership,
        lag: base.lag,
        peers: base.peers,
        proposer,
        read_barrier,
        transfer,
        changes,
        messages,
    };
    Ok((Node { owners: Arc::new(owners) }, tasks))
}

/// Hash of the initial commands of a new cluster.
fn fingerprint(options: &Options) -> Result<u128, OpenError> {
    let encoded = format::encode("first commands", &options.initial_commands)
        .map_err(|e| OpenError::Refused(format!("the initial commands of a cluster: {e}")))?;
    Ok(twox_hash::XxHash3_128::oneshot(&encoded))
}

/// The owners that the others are made of.
struct Base {
    local: Arc<LocalNode>,
    raft: Raft,
    log: LogStore,
    own_entries: Arc<OwnEntries>,
    applied: Arc<AppliedStatePublisher>,
    snapshots: Arc<dyn Snapshots>,
    peers: Arc<Peers>,
    addresses: Arc<AddressProof>,
    leadership: Arc<Leadership>,
    recovery: Arc<Recovery>,
    lag: Arc<LagWatch>,
}

impl Base {
    /// Opens openraft over the log and the snapshots: it installs the newest snapshot, and applies what is known to be
    /// committed.
    async fn open(options: Options, parts: Parts, snapshot_due: Arc<Notify>) -> Result<Self, OpenError> {
        let config = config::check(&options)?;
        let Parts { log, snapshots, runtime, network, directory_id, directory, .. } = parts;
        let place = (directory_id, directory);
        let local = Arc::new(LocalNode::new(options, place, log.clone(), runtime.clone()));
        let known = local.options.known_version;
        truncated_tail::report(&local);
        start_rules::report(&local);
        let applied = Arc::new(AppliedStatePublisher::default());
        let log = LogStore::new(log, local.metrics.clone(), local.vote_sync.clone());
        let peers = Arc::new(Peers::new(Dialer::new(Connector::new(local.clone(), network))));
        let addresses = Arc::new(AddressProof::new(local.clone(), peers.clone()));
        let network = Network {
            local: local.clone(),
            peers: peers.clone(),
            snapshots: snapshots.clone(),
            snapshot_due,
        };
        let machine = StateMachine::new(
            applied.clone(),
            snapshots.clone(),
            runtime.clone(),
            known,
            local.metrics.clone(),
        );
        let own_entries = machine.own_entries.clone();
        let build = Raft::build(local.id(), config, network, log.clone(), machine);
        let raft = with_randomness(runtime, build)
            .await
            .map_err(|e| OpenError::Failed(format!("Raft cannot start: {e}")))?;
        let members = member_set(&applied.state().membership);
        local.members.store(Members { effective: members.clone(), committed: members });
        let leadership = Arc::new(Leadership::new(local.clone(), raft.clone()));
        let recovery = Arc::new(Recovery::new(local.clone(), applied.clone(), leadership.clone()));
        let lag = Arc::new(LagWatch::new(
            local.clone(),
            raft.clone(),
            applied.clone(),
            leadership.clone(),
            recovery.clone(),
        ));
        Ok(Self {
            local,
            raft,
            log,
            own_entries,
            applied,
            snapshots,
            peers,
            addresses,
            leadership,
            recovery,
            lag,
        })
    }

    fn proposals(
        &self,
        leader: &Arc<LeaderClient>,
        read_barrier: &Arc<ReadBarrier>,
    ) -> (Arc<Proposer>, Batcher) {
        let Self { local, raft, applied, leadership, lag, .. } = self;
        let (queue, queued) = mpsc::channel(QUEUE_MAX);
        let proposer = Proposer::new(
            local.clone(),
            applied.clone(),
            lag.clone(),
            leader.clone(),
            read_barrier.clone(),
            queue,
        );
        let batcher = Batcher::new(
            local.clone(),
            raft.clone(),
            leadership.clone(),
            applied.clone(),
            self.own_entries.clone(),
            self.peers.clone(),
            queued,
        );
        (Arc::new(proposer), batcher)
    }

    fn read_barrier(&self, leader: &Arc<LeaderClient>) -> Arc<ReadBarrier> {
        let Self { local, raft, leadership, lag, peers, .. } = self;
        let witness = Witness {
            local: local.clone(),
            raft: raft.clone(),
            leadership: leadership.clone(),
            peers: peers.clone(),
        };
        Arc::new(ReadBarrier::new(local.clone(), raft.clone(), witness, lag.clone(), leader.clone()))
    }

    fn catch_up(&self, read_barrier: &Arc<ReadBarrier>) -> CatchUp {
        let Self { local, leadership, recovery, .. } = self;
        CatchUp::new(local.clone(), leadership.clone(), recovery.clone(), read_barrier.clone())
    }

    fn transfer(&self, leader: &Arc<LeaderClient>) -> Arc<LeadershipTransfer> {
        let Self { local, raft, leadership, peers, .. } = self;
        Arc::new(LeadershipTransfer::new(
            local.clone(),
            raft.clone(),
            leadership.clone(),
            peers.clone(),
            leader.clone(),
        ))
    }

    fn changes(
        &self,
        leader: &Arc<LeaderClient>,
        proposer: &Arc<Proposer>,
        read_barrier: &Arc<ReadBarrier>,
    ) -> Arc<MemberChanges> {
        Arc::new(MemberChanges {
            local: self.local.clone(),
            raft: self.raft.clone(),
            leadership: self.leadership.clone(),
            peers: self.peers.clone(),
            leader: leader.clone(),
            addresses: self.addresses.clone(),
            applied: self.applied.clone(),
            proposer: proposer.clone(),
            read_barrier: read_barrier.clone(),
            turn: tokio::sync::Mutex::default(),
        })
    }

    fn announcement(&self, changes: &Arc<MemberChanges>) -> AddressAnnouncement {
        AddressAnnouncement {
            local: self.local.clone(),
            leadership: self.leadership.clone(),
            recovery: self.recovery.clone(),
            peers: self.peers.clone(),
            changes: changes.clone(),
            addresses: self.addresses.clone(),
        }
    }

    fn version_raise(&self, changes: &Arc<MemberChanges>) -> VersionRaise {
        VersionRaise {
            local: self.local.clone(),
            raft: self.raft.clone(),
            leadership: self.leadership.clone(),
            applied: self.applied.clone(),
            peers: self.peers.clone(),
            changes: changes.clone(),
        }
    }

    fn state_check(&self, transfer: &Arc<LeadershipTransfer>) -> Arc<StateCheck> {
        Arc::new(StateCheck {
            local: self.local.clone(),
            raft: self.raft.clone(),
            applied: self.applied.clone(),
            leadership: self.leadership.clone(),
            peers: self.peers.clone(),
            transfer: transfer.clone(),
        })
    }

    fn bootstrap(&self, fingerprint: u128) -> Arc<Bootstrap> {
        Arc::new(Bootstrap::new(
            self.local.clone(),
            self.raft.clone(),
            self.leadership.clone(),
            self.recovery.clone(),
            self.peers.clone(),
            self.addresses.clone(),
            fingerprint,
        ))
    }

    fn snapshot_driver(&self, snapshot_due: Arc<Notify>) -> SnapshotDriver {
        SnapshotDriver::new(
            self.local.clone(),
            self.raft.clone(),
            self.log.clone(),
            self.applied.clone(),
            self.snapshots.clone(),
            self.peers.clone(),
            snapshot_due,
        )
    }

    fn disk_watch(&self, transfer: &Arc<LeadershipTransfer>) -> DiskWatch {
        let Self { local, raft, leadership, .. } = self;
        DiskWatch::new(local.clone(), raft.clone(), leadership.clone(), transfer.clone(), self.peers.clone())
    }

    fn member_watch(&self) -> Arc<MemberWatch> {
        Arc::new(MemberWatch::new(self.local.clone(), self.raft.clone(), self.leadership.clone()))
    }

    fn observer(&self, state_check: &Arc<StateCheck>) -> Arc<RaftObserver> {
        Arc::new(RaftObserver {
            local: self.local.clone(),
            raft: self.raft.clone(),
            applied: self.applied.clone(),
            leadership: self.leadership.clone(),
            recovery: self.recovery.clone(),
            peers: self.peers.clone(),
            state_check: state_check.clone(),
        })
    }

    fn status(&self, state_check: &Arc<StateCheck>, member_watch: &Arc<MemberWatch>) -> StatusReporter {
        StatusReporter {
            local: self.local.clone(),
            raft: self.raft.clone(),
            applied: self.applied.clone(),
            snapshots: self.snapshots.clone(),
            leadership: self.leadership.clone(),
            recovery: self.recovery.clone(),
            lag: self.lag.clone(),
            peers: self.peers.clone(),
            state_check: state_check.clone(),
            member_watch: member_watch.clone(),
            begun: Instant::now(),
        }
    }

    fn rpc(&self, calls: CallRpc, messages: Arc<MessageHandlers>) -> Arc<PeerRpc> {
        let Self { local, raft, applied, snapshots, leadership, lag, .. } = self;
        let installer = Arc::new(SnapshotInstaller::new(local.clone(), raft.clone(), applied.clone()));
        let raft = Arc::new(RaftRpc {
            local: local.clone(),
            raft: raft.clone(),
            applied: applied.clone(),
            leadership: leadership.clone(),
            lag: lag.clone(),
            installer: installer.clone(),
        });
        let snapshots = SnapshotRpc { local: local.clone(), snapshots: snapshots.clone(), installer };
        Arc::new(PeerRpc { raft, snapshots, calls, messages })
    }
}
