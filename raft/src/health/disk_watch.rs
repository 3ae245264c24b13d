//! Reacts to a hung or full disk, and to lost files: the node refuses commands, transfers leadership and, if the
//! others can do without it, exits.

use super::reports;
use crate::api::{AlertKey, NodeId};
use crate::consensus::raft::{Raft, committed, matched};
use crate::local::LocalNode;
use crate::membership::transfer::LeadershipTransfer;
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::LogId;
use storage::disk::{SpaceLevel, Watchdog, WriteLevel, WriteLimits};
use tokio::time::{Instant, sleep};

/// How often to check free space.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The poll interval while the disk is slow.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a majority must be ahead before it counts as faster. A shared disk stalls all its nodes at once.
const BEHIND_MIN: Duration = Duration::from_millis(500);
/// Replaces [`BEHIND_MIN`] if the majority is slow too. The lead alternates between slow disks, and can grow
/// to several syncs when one starts a new segment.
const BEHIND_SLOW_MIN: Duration = Duration::from_secs(15);
/// A leader that fails to transfer leadership for this many maximum election timeouts stops sending
/// heartbeats, to force an election.
const SILENT_TIMEOUTS: u32 = 3;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between attempts to transfer leadership while the disk is nearly full.
const TRANSFER_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Disks that stalled together recover within this time of each other.
const LEFT_BEHIND_MIN: Duration = Duration::from_secs(5);
/// A cleanup job may have hit all nodes, and each has noticed within this time.
const LOSS_NOTICED_WITHIN: Duration = Duration::from_secs(3);

/// Starts the watchdog on its own thread, because a hung disk can stall the whole runtime.
pub(crate) fn watchdog(local: &LocalNode) -> io::Result<Watchdog> {
    let timeout = Duration::from_millis(local.options.timing.election_max_ms);
    let log = Arc::clone(&local.log);
    Watchdog::start(WriteLimits::for_election_timeout(timeout), move || log.oldest_wait())
}

/// Acts on the watchdog's levels and on free disk space.
pub(crate) struct DiskWatch {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    transfer: Arc<LeadershipTransfer>,
    peers: Arc<Peers>,
    slow: bool,
    /// While a majority is ahead: the last entry on this node's disk, and how long it has been stuck there.
    behind: Option<(Option<LogId>, Instant)>,
    /// When this disk was found to be slower than a majority's.
    hung_since: Option<Instant>,
    /// Whether heartbeats are disabled.
    silent: bool,
    low_since: Option<Instant>,
    /// Since when a majority has had working disks, while this one is dead.
    left_behind_at: Option<Instant>,
    log_failed_at: Option<Instant>,
}

impl DiskWatch {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        monitor: Arc<Monitor>,
        transfer: Arc<LeadershipTransfer>,
        peers: Arc<Peers>,
    ) -> Self {
        Self {
            local,
            raft,
            monitor,
            transfer,
            peers,
            slow: false,
            behind: None,
            hung_since: None,
            silent: false,
            low_since: None,
            left_behind_at: None,
            log_failed_at: None,
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self, watchdog: Watchdog) {
        let mut levels = watchdog.levels();
        loop {
            if let Some(path) = self.local.directory.lost_file() {
                self.local.lifecycle.stop.run_until_cancelled(self.withdraw(path)).await;
                return;
            }
            let level = *levels.borrow_and_update();
            if self.should_exit(level).await {
                self.local.lifecycle.supervisor.fail("the disk has stopped responding".into());
                return;
            }
            if let Some(error) = self.lasting_log_failure() {
                return self.local.lifecycle.supervisor.fail(error.to_string());
            }
            self.watch_writes(level).await;
            self.watch_space().await;
            tokio::select! {
                biased;
                changed = levels.changed() => if changed.is_err() { return },
                () = sleep(if self.slow { SLOW_POLL_INTERVAL } else { POLL_INTERVAL }) => {}
                () = self.local.lifecycle.stop.cancelled() => return,
            }
        }
    }

    /// Returns whether the disk is dead while a majority has working ones. If their storage is shared, all nodes
    /// would otherwise leave at once, although lookups need no disk.
    async fn should_exit(&mut self, level: WriteLevel) -> bool {
        if level != WriteLevel::Dead || !self.majority_can_write().await {
            self.left_behind_at = None;
            return false;
        }
        self.left_behind_at.get_or_insert_with(Instant::now).elapsed() >= LEFT_BEHIND_MIN
    }

    async fn majority_can_write(&self) -> bool {
        let reports = reports::of_others(&self.local, &self.peers).await;
        let can_write = |id| reports.get(&id).is_some_and(|report| !report.has_disk_trouble);
        self.local.members.load().effective.is_majority(can_write)
    }

    /// Returns the error of a log that failed while no write was waiting, so openraft has not seen it. A node with
    /// lost files or a full disk stays up, since it would not start again.
    fn lasting_log_failure(&mut self) -> Option<io::Error> {
        let error = self.local.log.failure().filter(|_| self.local.disk.space() != SpaceLevel::Min)?;
        (self.log_failed_at.get_or_insert_with(Instant::now).elapsed() >= LOSS_NOTICED_WITHIN)
            .then_some(error)
    }

    /// Keeps a node that has lost a file out of the leadership. It stays up, since its memory may be the last copy.
    async fn withdraw(&self, lost: &Path) {
        let text = format!(
            "{} was deleted or changed, so this node accepts no more writes. Do not restart it before you have \
             run `raft-namesrv backup`; see `raft-namesrv docs data-directory`",
            lost.display()
        );
        self.local.alerts.raise(AlertKey::Disk, text);
        self.raft.runtime_config().elect(false);
        loop {
            sleep(LOSS_NOTICED_WITHIN).await;
            if !self.monitor.leadership().leading {
                continue;
            }
            match self.intact_successor().await {
                Some(successor) => self.transfer_leadership(Some(successor)).await,
                None => self.local.warn(
                    "lost files",
                    "this node stays the leader for reads and backups: no majority has its files".into(),
                ),
            }
        }
    }

    /// Returns a voter to hand over to, if a majority has its files. Otherwise no successor could commit its first
    /// entry, and reads and backups would lose their leader.
    async fn intact_successor(&self) -> Option<NodeId> {
        let members = self.local.members.snapshot();
        let mut voters = matched(&self.raft);
        voters.retain(|(id, _)| *id != self.local.id() && members.is_voter(*id));
        voters.sort_by_key(|(_, last)| *last);
        let mut intact = Vec::new();
        for (id, _) in voters {
            let limit = Limit::Deadline(Instant::now() + TRANSFER_TIMEOUT);
            let reply = self.peers.peer(id).call(ChannelKind::Control, &Request::HasLostFiles, limit).await;
            if !matches!(reply, Ok(Reply::HasLostFiles(true)) | Err(_)) {
                intact.push(id);
            }
        }
        intact.last().copied().filter(|_| members.effective.is_majority(|id| intact.contains(&id)))
    }

    async fn watch_writes(&mut self, level: WriteLevel) {
        let slow = level != WriteLevel::Ok;
        if self.slow != slow {
            self.slow = slow;
            // A node that cannot persist its own vote would only disrupt the others by campaigning.
            self.raft.runtime_config().elect(!slow);
            if !slow {
                tracing::info!("the disk is responding again");
            }
        }
        match slow {
            true => {
                let text =
                    "this node's disk is not completing writes: commands that need it wait or are refused";
                self.local.alerts.raise(AlertKey::Disk, text.into());
            }
            false => self.local.alerts.clear(&AlertKey::Disk),
        }
        let leads = self.monitor.leadership().leader == Some(self.local.id());
        let should_yield = self.majority_is_ahead() && slow;
        let was_hung = self.local.disk.set_hung(should_yield);
        if should_yield && !was_hung {
            self.hung_since = Some(Instant::now());
            if leads {
                self.transfer_leadership(None).await;
            }
        }
        self.stop_heartbeats_if(should_yield && leads);
    }

    /// Returns whether a majority has been ahead of this node's disk for a while. If not, another leader
    /// would commit no faster, and its election would wait for the same slow disks.
    fn majority_is_ahead(&mut self) -> bool {
        let own = matched(&self.raft).into_iter().find(|(id, _)| *id == self.local.id());
        let own = own.and_then(|(_, last)| last);
        if committed(&self.raft) <= own {
            self.behind = None;
            return false;
        }
        let (at, since) = *self.behind.get_or_insert_with(|| (own, Instant::now()));
        if at != own {
            self.behind = Some((own, Instant::now()));
            return false;
        }
        since.elapsed() >= if self.fast_majority_is_beyond(own) { BEHIND_MIN } else { BEHIND_SLOW_MIN }
    }

    /// Returns whether a majority is past `own` and syncs fast enough to persist votes in an election.
    fn fast_majority_is_beyond(&self, own: Option<LogId>) -> bool {
        let matched = matched(&self.raft);
        self.local.members.load().effective.is_majority(|id| {
            matched.iter().any(|(of, last)| *of == id && *last > own)
                && !self.peers.peer(id).latency.appends_slowly()
        })
    }

    /// Stops sending heartbeats if this leader should be replaced but could not transfer its leadership.
    fn stop_heartbeats_if(&mut self, should_yield: bool) {
        let silent_after = SILENT_TIMEOUTS * self.monitor.election_timeout_max();
        let is_due = should_yield && self.hung_since.is_some_and(|at| at.elapsed() > silent_after);
        if is_due && !self.silent {
            tracing::warn!("the disk is hung and no other node took over: stopping heartbeats");
            self.raft.runtime_config().heartbeat(false);
            self.silent = true;
        }
        if self.silent && !should_yield {
            self.raft.runtime_config().heartbeat(true);
            self.silent = false;
        }
    }

    async fn watch_space(&mut self) {
        let text = match self.local.disk.space() {
            SpaceLevel::Ok => {
                self.local.alerts.clear(&AlertKey::DiskSpace);
                self.low_since = None;
                return;
            }
            SpaceLevel::Low => {
                "this node's disk is nearly full: while it leads, commands are refused; free space on it"
            }
            SpaceLevel::Min => {
                "this node's disk is nearly full: it accepts no more entries, and refuses commands while it \
                 leads; free space on it"
            }
        };
        self.local.alerts.raise(AlertKey::DiskSpace, text.into());
        if self.low_since.is_some_and(|since| since.elapsed() < TRANSFER_RETRY_DELAY) {
            return;
        }
        self.low_since = Some(Instant::now());
        if self.monitor.leadership().leading {
            self.transfer_leadership(None).await;
        }
    }

    async fn transfer_leadership(&self, to: Option<NodeId>) {
        match self.transfer.transfer(to, Instant::now() + TRANSFER_TIMEOUT).await {
            Ok(leader) => {
                tracing::warn!("transferred leadership to node {leader} because of a disk problem")
            }
            Err(e) => {
                let text = format!("failed to transfer leadership after a disk problem: {e}");
                self.local.warn("transfer for the disk", text);
            }
        }
    }
}
