//! Keeps a change of access from locking out a registered broker.

use super::target::Target;
use super::{Failure, clients, http, output, output::Format};
use crate::api::{AccessChange, LockedOutBroker, Lockouts, LockoutsQuery, StatusView, routes};
use crate::util::phrases::counted;
use hyper::StatusCode;
use storage::ClusterVersion;

/// The number of brokers that a refusal names.
const NAMED_MAX: usize = 10;
const ADVICE: &str = "Correct that first, or add --force. If a broker's credentials are right by now, repeat this after its next \
    registration, usually within 30 s";

/// The flags of a command that can lock callers out.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Guard {
    /// Change nothing, and list the brokers and other callers that the change would lock out
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Make the change even if it locks out a registered broker, or deletes the last user
    #[arg(long)]
    pub(super) force: bool,
}

impl Guard {
    /// Asks a member about a change, and returns whether to make it. A dry run prints its result instead.
    ///
    /// # Errors
    /// Fails if the change is invalid, or would lock out a broker without being forced.
    pub(super) async fn permits(
        self,
        change: AccessChange,
        at: &str,
        target: &Target,
    ) -> Result<bool, Failure> {
        let ask = async |at: &str, after| {
            let request = routes::LOCKOUTS.request(&LockoutsQuery { of: change.clone(), after });
            http::api_at(at, &request, target.timeout()).await
        };
        let found = first_answer(at, target, async |at| ask(at, None).await).await;
        let (at, mut lockouts) = match found {
            Ok(Some(found)) => found,
            Ok(None) if self.dry_run => {
                return Err(Failure::refused(
                    "a dry run needs a node of 0.4.0 or later, and none answers; upgrade them".to_owned(),
                ));
            }
            Ok(None) => {
                output::warning(
                    "warning: whom this locks out is unknown, because no node of 0.4.0 or later answers",
                );
                return Ok(true);
            }
            // Nothing may keep a leaked secret from being revoked. The change has its own checks.
            Err(_) if self.force && !self.dry_run => return Ok(true),
            Err(failure) => return Err(failure),
        };
        if self.dry_run {
            let page_after = async |after| Ok(ask(&at, after).await?.clients);
            lockouts.clients = clients::join_pages(lockouts.clients, page_after).await?;
        }
        warn_of_gaps(&lockouts);
        let refusal =
            (!lockouts.brokers.is_empty() && !self.force).then(|| refusal(&lockouts.brokers, self.dry_run));
        if self.dry_run {
            print(lockouts, target.format())?;
        } else if refusal.is_none() {
            warn_of_lockouts(&lockouts);
        }
        refusal.map_or(Ok(!self.dry_run), Err)
    }
}

/// Asks the member at `at`, and if it lacks the route, the command's other addresses. A member's published
/// address may be its loopback, where another program would get the token.
async fn first_answer(
    at: &str,
    target: &Target,
    ask: impl AsyncFn(&str) -> Result<Lockouts, Failure>,
) -> Result<Option<(String, Lockouts)>, Failure> {
    let lacks_route = |failure: &Failure| failure.http_status == Some(StatusCode::NOT_FOUND);
    match ask(at).await {
        Err(failure) if lacks_route(&failure) => {}
        answer => return Ok(Some((at.to_owned(), answer?))),
    }
    let nodes = http::cluster_at(at, false, target.timeout()).await?.nodes;
    let is_newer = |status: &StatusView| ClusterVersion(status.known_version) >= ClusterVersion::ELEVENTH;
    if !nodes.iter().flat_map(|node| &node.status).any(is_newer) {
        return Ok(None);
    }
    let ask_at = async |address: &str| {
        let http = http::locate(address, target.timeout()).await?.http;
        ask(&http).await.map(|answer| (http, answer))
    };
    Ok(target.any(ask_at).await.ok().map(|(_, found)| found))
}

fn describe(LockedOutBroker { broker, address, reason }: &LockedOutBroker) -> String {
    format!("{broker} at {address}: {reason}")
}

fn refusal(brokers: &[LockedOutBroker], are_listed: bool) -> Failure {
    let count = counted(brokers.len(), "registered broker");
    let mut lines = vec![format!("this would lock out {count}, so nothing was changed. {ADVICE}")];
    if !are_listed {
        lines.extend(brokers.iter().take(NAMED_MAX).map(describe));
        lines.extend((brokers.len() > NAMED_MAX).then(|| "--dry-run lists all".to_owned()));
    }
    Failure::refused(lines.join("\n"))
}

fn warn_of_gaps(lockouts: &Lockouts) {
    for node in &lockouts.clients.nodes {
        if let Some(why) = &node.error {
            output::warning(&format!("warning: the callers of node {} were not checked: {why}", node.id));
        }
    }
    if lockouts.unchecked_brokers > 0 {
        let brokers = counted(lockouts.unchecked_brokers, "registered broker");
        output::warning(&format!(
            "warning: not checked, for lack of a connection to a node that answered: {brokers}"
        ));
    }
}

fn warn_of_lockouts(Lockouts { brokers, clients, .. }: &Lockouts) {
    for broker in brokers.iter().take(NAMED_MAX) {
        output::warning(&format!("warning: this locks out {}", describe(broker)));
    }
    if !clients.items.is_empty() {
        let at_least = if clients.next.is_some() { "at least " } else { "" };
        let callers = counted(clients.items.len(), "connected caller");
        output::warning(&format!(
            "warning: this locks out {at_least}{callers}; `raft-namesrv clients --refused` lists each after its next request"
        ));
    }
}

fn print(lockouts: Lockouts, format: Format) -> Result<(), Failure> {
    if format == Format::Json {
        return Ok(output::json(&lockouts)?);
    }
    let Lockouts { brokers, clients, .. } = lockouts;
    output::line(&format!(
        "Nothing was changed. The change would lock out {} and {}.",
        counted(brokers.len(), "registered broker"),
        counted(clients.items.len(), "connected caller")
    ))?;
    if !brokers.is_empty() {
        let row = |one: LockedOutBroker| [one.broker.into(), one.address.into(), one.reason];
        output::table(["BROKER", "ADDRESS", "REASON"], brokers.into_iter().map(row).collect())?;
    }
    if clients.items.is_empty() { Ok(()) } else { clients::print(clients.items) }
}
