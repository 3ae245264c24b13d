//! A connection's side of the table of callers.

use super::{Callers, Claim, Identity, Refusal, Seat};
use crate::remoting::protocol::asks_only_for_addresses;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use crate::security::access::audit::claimed_name;
use crate::security::access::{Checked, Denial, Proof, access_key, role_for};
use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use storage::command::Name;
use storage::user::User;
use storage::{LogId, RouteInfo};
use tokio::time::Instant;
use twox_hash::XxHash3_64;

/// A request, and what the access check has made of it.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) address: IpAddr,
    pub(crate) at: Instant,
    pub(crate) command: &'a RemotingCommand,
    pub(crate) checked: &'a Checked<'a>,
    pub(crate) table: &'a RouteInfo,
}

/// Notes the requests of one connection. It counts as open in the row of its last request.
#[derive(Default)]
pub(crate) struct CallerNotes {
    seat: Option<(Identity, Seat)>,
    verified: Option<Box<Verified>>,
}

/// The result of verifying a signature that the access check had no need for.
struct Verified {
    /// The hash of the access key, which can be as long as a frame.
    key: u64,
    /// The users that the key can stand for, as of `revision`.
    users: Vec<(Name, User)>,
    revision: Option<LogId>,
    claim: Claim,
}

impl CallerNotes {
    pub(crate) fn note(&mut self, callers: &Arc<Callers>, call: Call<'_>) {
        let Call { address, at, command, checked, .. } = call;
        // A command asks this to find the HTTP port. Otherwise `clients --refused` would list itself.
        if asks_only_for_addresses(command) {
            return;
        }
        let (claim, language, version) =
            (claim_of(call, &mut self.verified), command.language, command.version);
        self.seat.take_if(|(own, _)| (&own.claim, own.language, own.version) != (&*claim, language, version));
        let (_, seat) = self.seat.get_or_insert_with(|| {
            let identity = Identity { claim: claim.into_owned(), language, version };
            let seat = callers.join(address.to_canonical(), &identity, at);
            (identity, seat)
        });
        let mut activity = seat.activity.lock();
        activity.last = at;
        activity.requests += 1;
        activity.needed = activity.needed.max(role_for(command));
        if let Some((verdict, denial)) = checked.objection.clone() {
            activity.refusal = Some(Refusal { at, verdict, denial });
        }
        if command.code == GET_ROUTEINFO_BY_TOPIC
            && let Some(topic) = command.field("topic")
        {
            let before = activity.bytes();
            activity.add_topic(topic);
            let after = activity.bytes();
            if after != before {
                callers.resize(before, after);
                if !callers.make_room() {
                    activity.forget_topics();
                    callers.resize(after, 0);
                }
            }
        }
    }
}

fn claim_of<'a>(call: Call<'_>, verified: &'a mut Option<Box<Verified>>) -> Cow<'a, Claim> {
    let Call { command, checked, table, .. } = call;
    let Some(key) = access_key(command) else { return Cow::Borrowed(&Claim::Unsigned) };
    let claim = |proof: Option<Proof<'_>>| match proof {
        Some(proof) => Claim::Proven(proof.name.clone(), proof.secret.clone()),
        None => Claim::Failed(claimed_name(key)),
    };
    let has_failed = matches!(checked.objection, Some((_, Denial::WrongSignature | Denial::UnknownUser(_))));
    if checked.user.is_some() || has_failed {
        return Cow::Owned(claim(checked.user));
    }
    let (hash, revision) = (XxHash3_64::oneshot(key.as_bytes()), table.revision());
    let users =
        || Vec::from_iter(Proof::candidates(table, key).map(|(name, user)| (name.clone(), user.clone())));
    verified.take_if(|known| known.key != hash || (known.revision != revision && known.users != users()));
    let known = verified.get_or_insert_with(|| {
        Box::new(Verified {
            key: hash,
            users: users(),
            revision,
            claim: claim(Proof::of_request(command, table).ok()),
        })
    });
    known.revision = revision;
    Cow::Borrowed(&known.claim)
}
