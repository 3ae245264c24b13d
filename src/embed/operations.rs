//! What an operator does to a cluster, for the program that embeds one of its nodes.

use super::{Error, Node};
use crate::api::{Route, routes};
use crate::config::parse_member;
use crate::http_port::backup::{self, Backup};
use crate::http_port::error::ApiError;
use crate::http_port::membership::{self, MEMBERS_TIMEOUT};
use crate::node::RunningNode;
use crate::node::backup_file::{self, PartialFile};
use crate::remoting::error_code::ErrorCode;
use crate::security::access::{AuditedRequest, Verdict};
use futures_util::FutureExt;
use hyper::StatusCode;
use raft::util::on_thread;
use raft::{Member, MemberChange};
use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// The user and the sender of these requests, in the log and the audit log.
const CALLER: &str = "embedded";
/// The delay between attempts to promote a node that is catching up.
const PROMOTE_PAUSE: Duration = Duration::from_millis(500);

/// These work at any member, with the checks of the commands. They need no token and no HTTP port, and are audited like
/// the HTTP requests, as the user `embedded`. Once polled, each runs to its end even if its future is dropped.
///
/// # Errors
/// After [`Error::Invalid`] or [`Error::Refused`], repeating the call is pointless until its cause has changed. After
/// [`Error::Unavailable`] or [`Error::OutcomeUnknown`], it can be repeated: it continues where it stopped.
impl Node {
    /// Makes the voter `to` the leader, or with `None` the other voter with the best log. Returns the leader.
    pub async fn transfer_leadership(&self, to: Option<u64>) -> Result<u64, Error> {
        self.operate(async move |running| {
            audit(&running, &routes::TRANSFER.route, membership::transfer(&running, CALLER, to).await)
        })
        .await
    }

    /// Adds a voter, and returns once it has caught up and votes. The new node must be running on an empty directory,
    /// with an id that the cluster has never used. Its [members](crate::NodeBuilder::members) are itself and at least
    /// one running member.
    ///
    /// # Errors
    /// Also [`Error::TimedOut`], if it has not caught up after about two minutes. A node that was added but could not be
    /// promoted stays a learner, until the call is repeated or the node is removed.
    pub async fn add_member(&self, id: u64, peer_address: impl Display) -> Result<(), Error> {
        let new = member(id, peer_address)?;
        self.operate(async move |running| {
            audit_members(
                &running,
                membership::change(&running, CALLER, MemberChange::AddLearner(new)).await,
            )?;
            let deadline = Instant::now() + MEMBERS_TIMEOUT;
            loop {
                match membership::change(&running, CALLER, MemberChange::Promote(id)).await {
                    Err(error) if error.code == ErrorCode::NotCaughtUp && Instant::now() < deadline => {
                        sleep(PROMOTE_PAUSE).await
                    }
                    promoted => return audit_members(&running, promoted),
                }
            }
        })
        .await
    }

    /// Replaces the lost member `old` with a new node, which must be running as for [`Node::add_member`]. The old one is
    /// removed only after the new one has become a voter.
    ///
    /// If `id` was a voter before, this only removes `old`. That is [refused](Error::Refused) with an odd number of
    /// voters, because the cluster would then survive fewer failures.
    pub async fn replace_member(&self, old: u64, id: u64, peer_address: impl Display) -> Result<(), Error> {
        let new = member(id, peer_address)?;
        self.change_members(MemberChange::Replace { old, new }).await
    }

    /// Removes a member, whose id can then never be used again. To remove the leader, transfer leadership first.
    /// A repeated call succeeds.
    ///
    /// This and [`Node::replace_member`] [refuse](Error::Refused) to retire a working voter while another is down, or a
    /// running node that is some broker's only one. To retire such a node anyway, stop it first.
    pub async fn remove_member(&self, id: u64) -> Result<(), Error> {
        self.change_members(MemberChange::Remove(id)).await
    }

    /// Saves the cluster's state, with every change that was acknowledged before the call, and returns its revision. The
    /// file is verified and synced before it replaces an existing one. It has the users' secrets, so only its owner can read
    /// it. [`NodeBuilder::restore`](crate::NodeBuilder::restore) and the command `restore` read it.
    ///
    /// # Errors
    /// [`Error::Invalid`] also if the file cannot be written.
    pub async fn backup(&self, file: impl AsRef<Path>) -> Result<u64, Error> {
        let file = file.as_ref().to_owned();
        backup_file::check_destination(&file).map_err(Error::Invalid)?;
        self.operate(async move |running| {
            let backup = audit(&running, &routes::BACKUP.route, backup::take(&running, false).await)?;
            let (revision, shown) = (backup.revision(), file.display().to_string());
            let saved = on_thread(move || save(backup, &file)).await.and_then(|saved| saved);
            saved.map(|()| revision).map_err(|error| Error::Invalid(format!("cannot write {shown}: {error}")))
        })
        .await
    }

    async fn change_members(&self, change: MemberChange) -> Result<(), Error> {
        self.operate(async move |running| {
            audit_members(&running, membership::change(&running, CALLER, change).await)
        })
        .await
    }

    /// Runs `work` in a task of the node, which outlives the caller.
    async fn operate<T: Send + 'static, F>(
        &self,
        work: impl FnOnce(Arc<RunningNode>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let (done, outcome) = oneshot::channel();
        let spawned = self.access.call(|running| {
            drop(tokio::spawn(work(running).map(|outcome| drop(done.send(outcome))).boxed()));
            std::future::ready(())
        });
        spawned.await?;
        outcome.await.unwrap_or_else(|_| Err(Error::OutcomeUnknown(Error::Stopped.to_string())))
    }
}

fn member(id: u64, peer_address: impl Display) -> Result<Member, Error> {
    parse_member(&format!("{id}={peer_address}")).map_err(Error::Invalid)
}

fn save(backup: Backup, file: &Path) -> io::Result<()> {
    let mut partial = PartialFile::create(file)?;
    backup.write(|frame| partial.file.write_all(&frame))?;
    partial.verify().map_err(io::Error::other)?;
    partial.store(file)
}

fn audit_members(running: &RunningNode, outcome: Result<(), ApiError>) -> Result<(), Error> {
    audit(running, &routes::CHANGE_MEMBERS.route, outcome)
}

/// Records an outcome under the HTTP request that does the same.
fn audit<T>(running: &RunningNode, route: &Route, outcome: Result<T, ApiError>) -> Result<T, Error> {
    let (status, remark) =
        outcome.as_ref().map_or_else(|error| (error.status, &*error.message), |_| (StatusCode::OK, ""));
    let request = AuditedRequest::new(CALLER, CALLER.into(), route.method.as_str(), route.path);
    running.service.audit.record(request, Verdict::Allowed, status.as_u16().into(), remark);
    outcome.map_err(|ApiError { status, code, message }| match code {
        ErrorCode::OutcomeUnknown => Error::OutcomeUnknown(message),
        ErrorCode::NotCaughtUp => Error::TimedOut(message),
        _ if code == ErrorCode::NoLeader || status == StatusCode::SERVICE_UNAVAILABLE => {
            Error::Unavailable(message)
        }
        _ => Error::Refused(message),
    })
}
