//! A connection's side of the table of callers.

use super::activity::hash;
use super::{Callers, Claim, Identity, Refusal, Seat};
use crate::remoting::protocol::asks_only_for_addresses;
use crate::remoting::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use crate::security::access::{Call, Proof, access_key, role_for, writes};
use std::borrow::Cow;
use std::sync::Arc;
use storage::LogId;
use storage::command::Name;
use storage::user::{Role, User};
use tokio::time::Instant;

const BATCH_MAX: usize = 16;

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

/// The requests of one read that are not yet in the activity. In a loop of their own, the cache misses of their topics
/// overlap.
pub(crate) struct Batch {
    at: Instant,
    requests: usize,
    topics: [Option<u64>; BATCH_MAX],
}

impl Batch {
    pub(crate) fn new(at: Instant) -> Self {
        Self { at, requests: 0, topics: [None; BATCH_MAX] }
    }
}

impl CallerNotes {
    /// The caller must [flush](Self::flush) the batch in the end.
    pub(crate) fn note(&mut self, callers: &Arc<Callers>, call: Call<'_>, batch: &mut Batch) {
        let Call { address, command, checked, .. } = call;
        // A command asks this to find the HTTP port. Otherwise `clients --refused` would list itself.
        if asks_only_for_addresses(command) {
            return;
        }
        let (claim, language, version) =
            (claim_of(call, &mut self.verified), command.language, command.version);
        let is_other =
            |own: &Identity| (&own.claim, own.language, own.version) != (&*claim, language, version);
        if let Some((_, seat)) = self.seat.take_if(|(own, _)| is_other(own)) {
            seat.add(batch);
        }
        let (_, seat) = self.seat.get_or_insert_with(|| {
            let identity = Identity { claim: claim.into_owned(), language, version };
            let seat = callers.join(address.to_canonical(), &identity, batch.at);
            (identity, seat)
        });
        let needed = role_for(command);
        if needed > Role::Client || checked.objection.is_some() {
            let mut activity = seat.activity.lock();
            activity.needed = activity.needed.max(needed);
            if writes(command.code) {
                activity.write_code = Some(command.code);
            }
            if let Some((verdict, denial)) = checked.objection.clone() {
                activity.refusal = Some(Refusal { at: batch.at, verdict, denial });
            }
        }
        let is_lookup = command.code == GET_ROUTEINFO_BY_TOPIC;
        batch.topics[batch.requests] = command.field("topic").filter(|_| is_lookup).map(hash);
        batch.requests += 1;
        if batch.requests == BATCH_MAX {
            seat.add(batch);
        }
    }

    pub(crate) fn flush(&self, batch: &mut Batch) {
        if let Some((_, seat)) = &self.seat {
            seat.add(batch);
        }
    }
}

impl Seat {
    /// Empties the batch into the activity.
    fn add(&self, batch: &mut Batch) {
        let requests = std::mem::take(&mut batch.requests);
        if requests == 0 {
            return;
        }
        let mut activity = self.activity.lock();
        activity.last = batch.at;
        activity.requests += requests as u64;
        let before = activity.bytes();
        batch.topics[..requests].iter().flatten().for_each(|topic| activity.add_topic(*topic));
        let after = activity.bytes();
        if after != before {
            self.callers.resize(before, after);
            if !self.callers.make_room() {
                activity.forget_topics();
                self.callers.resize(after, 0);
            }
        }
    }
}

fn claim_of<'a>(call: Call<'_>, verified: &'a mut Option<Box<Verified>>) -> Cow<'a, Claim> {
    let Call { command, table, .. } = call;
    let Some(key) = access_key(command) else { return Cow::Borrowed(&Claim::Unsigned) };
    if call.is_verified() {
        return Cow::Owned(Claim::of(call));
    }
    let (hash, revision) = (hash(key), table.revision());
    let users =
        || Vec::from_iter(Proof::candidates(table, key).map(|(name, user)| (name.clone(), user.clone())));
    verified.take_if(|known| known.key != hash || (known.revision != revision && known.users != users()));
    let known = verified.get_or_insert_with(|| {
        Box::new(Verified { key: hash, users: users(), revision, claim: Claim::of(call) })
    });
    known.revision = revision;
    Cow::Borrowed(&known.claim)
}
