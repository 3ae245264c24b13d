//! `members`: lists the Raft group's members and changes them one at a time.

use super::cause::Cause;
use super::http::{self, STATUS_TIMEOUT};
use super::{Failure, one_cluster, output, output::Format, target::Target};
use crate::api::{MemberChangeRequest, MemberView, routes};
use crate::config::{parse_member, parse_node_id};
use clap::Subcommand;
use indicatif::ProgressBar;
use raft::{Member, MemberChange, NodeId};
use std::time::Duration;
use tokio::time::Instant;

/// Allows for a learner to catch up, and for the two log entries of a voter change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// Retry interval of `promote --wait`.
const PROMOTE_PAUSE: Duration = Duration::from_millis(500);

/// Flags of `members`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List all members
    List {
        #[command(flatten)]
        target: Target,
    },
    /// Add a waiting node as a learner, which replicates the log and serves lookups but does not vote
    Add {
        /// NEW_ID=HOST:PEERPORT, with an ID that has never been used
        #[arg(value_parser = parse_member)]
        member: Member,
        /// Then wait for it to catch up, and promote it to voter
        #[arg(long)]
        promote: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Promote a learner that has caught up to voter
    Promote {
        /// ID of the learner
        #[arg(value_parser = parse_node_id)]
        id: NodeId,
        /// Wait for the learner to catch up, for up to two minutes or --timeout-ms
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a member and retire its ID; to remove the leader, transfer leadership first
    Remove {
        /// ID of the member
        #[arg(value_parser = parse_node_id)]
        id: NodeId,
        #[command(flatten)]
        checks: Checks,
        #[command(flatten)]
        target: Target,
    },
    /// Change a member's peer address, once the other nodes can reach it there
    Update {
        /// ID=HOST:PEERPORT
        #[arg(value_parser = parse_member)]
        member: Member,
        #[command(flatten)]
        target: Target,
    },
    /// Add a node, promote it once it has caught up, and remove the dead node
    Replace {
        /// ID of the dead node
        #[arg(value_parser = parse_node_id)]
        old: NodeId,
        /// NEW_ID=HOST:PEERPORT, with an ID that has never been used
        #[arg(value_parser = parse_member)]
        member: Member,
        #[command(flatten)]
        checks: Checks,
        #[command(flatten)]
        target: Target,
    },
}

/// Flags of the changes that retire an ID for good.
#[derive(Debug, Clone, Copy, clap::Args)]
struct Checks {
    /// Only check whether the change would be accepted
    #[arg(long)]
    dry_run: bool,
    /// Retire a working node even if another voter is down, or a broker knows no other node
    #[arg(long)]
    force: bool,
}

/// Lists or changes the members.
///
/// # Errors
/// Fails if no node responds or the change is rejected.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let (change, target) = match &args.action {
        Action::List { target } => return list(target).await,
        Action::Add { member, target, .. } => {
            (MemberChangeRequest::Add { id: member.id, address: member.address.clone() }, target)
        }
        Action::Promote { id, target, .. } => (MemberChangeRequest::Promote { id: *id }, target),
        &Action::Remove { id, checks: Checks { dry_run, force }, ref target } => {
            (MemberChangeRequest::Remove { id, force, dry_run }, target)
        }
        Action::Update { member, target } => {
            (MemberChangeRequest::Update { id: member.id, address: member.address.clone() }, target)
        }
        &Action::Replace { old, ref member, checks: Checks { dry_run, force }, ref target } => {
            let Member { id, address } = member.clone();
            (MemberChangeRequest::Replace { old, id, address, force, dry_run }, target)
        }
    };
    let target = &one_cluster::check(target).await?;
    let progress = ProgressBar::new_spinner().with_message("changing the members");
    progress.enable_steady_tick(Duration::from_millis(250));
    let changed = match args.action {
        Action::Add { member: Member { id, .. }, promote: true, .. } => add_voter(&change, id, target).await,
        Action::Promote { id, wait: true, .. } => promote_when_caught_up(id, target).await,
        _ => request(&change, target).await,
    };
    progress.finish_and_clear();
    let (address, members) = changed?;
    print(&address, members, target).await?;
    if let Action::Remove { checks, .. } | Action::Replace { checks, .. } = args.action
        && checks.dry_run
        && target.format() == Format::Text
    {
        output::line(&format!(
            "dry run, so nothing was changed; without it, {}",
            MemberChange::from(change)
        ))?;
    }
    Ok(())
}

async fn add_voter(
    add: &MemberChangeRequest,
    id: NodeId,
    target: &Target,
) -> Result<(String, Vec<MemberView>), Failure> {
    request(add, target).await?;
    promote_when_caught_up(id, target).await.map_err(|failure| Failure {
        message: format!(
            "{}\nnode {id} has joined as a learner; repeat the command, or remove the node",
            failure.message
        ),
        ..failure
    })
}

/// Retries a promotion for as long as the leader reports that the learner is behind.
async fn promote_when_caught_up(id: NodeId, target: &Target) -> Result<(String, Vec<MemberView>), Failure> {
    let deadline = Instant::now() + target.timeout_or(CHANGE_TIMEOUT);
    loop {
        match request(&MemberChangeRequest::Promote { id }, target).await {
            Err(failure) if failure.cause == Some(Cause::NotCaughtUp) && Instant::now() < deadline => {
                tokio::time::sleep(PROMOTE_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Sends a change to any member, which forwards it to the leader. Returns that member's HTTP address and the
/// resulting membership.
async fn request(
    change: &MemberChangeRequest,
    target: &Target,
) -> Result<(String, Vec<MemberView>), Failure> {
    let (request, timeout) = (routes::CHANGE_MEMBERS.request(change), target.timeout_or(CHANGE_TIMEOUT));
    let send = async |member: &http::Located| {
        Ok((member.http.clone(), http::api_at(&member.http, &request, timeout).await?))
    };
    http::at_a_member(target, send).await.map_err(|mut failure| {
        if failure.cause == Some(Cause::OutcomeUnknown) && failure.http_status.is_none() {
            failure.message += ", so check `raft-namesrv members list`";
        }
        failure
    })
}

async fn list(target: &Target) -> Result<(), Failure> {
    let member = http::any_member(target).await?;
    print(&member.http, member.status.members, target).await
}

async fn print(address: &str, mut members: Vec<MemberView>, target: &Target) -> Result<(), Failure> {
    // A node reports only its open connections. It has none to a new member yet, and followers do not need to
    // connect to each other.
    if members.iter().any(|member| !member.reachable)
        && let Ok(cluster) = http::cluster_at(address, false, target.timeout().min(STATUS_TIMEOUT)).await
    {
        for member in &mut members {
            member.reachable |=
                cluster.nodes.iter().any(|node| node.id == member.id && node.status.is_some());
        }
    }
    if target.format() == Format::Json {
        return Ok(output::json(&members)?);
    }
    let rows = members.iter().map(|m| {
        let role = if m.voter { "voter" } else { "learner" };
        let reachable = if m.reachable { "yes" } else { "no" };
        let matched = m.matched_index.map_or_else(|| "-".to_owned(), |index| index.to_string());
        [m.id.to_string(), m.address.clone(), role.to_owned(), reachable.to_owned(), matched]
    });
    Ok(output::table(["NODE", "PEER ADDRESS", "ROLE", "REACHABLE", "MATCHED"], rows.collect())?)
}
