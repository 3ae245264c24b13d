//! Access control for the RocketMQ port, and the audit log.
//!
//! [`AccessRules::check`] is a pure function of the peer's address ([`Networks`]), the request's
//! [`signature`], and the users and access settings in the tables.
//! [`AuditLog`] keeps this node's records, including those for the HTTP port, and [`callers`] sums up who has called.
//! [`broker_proofs`] and [`Claim`] let a node decide a caller's next request before it comes.

mod audit;
mod broker_keys;
pub(crate) mod broker_proofs;
pub(crate) mod callers;
mod claim;
mod credential;
pub(crate) mod http_signature;
mod networks;
mod secret_uses;
pub mod signature;
mod writers;

pub(crate) use audit::AuditedRequest;
pub use audit::{AuditLog, AuditQuery, RequestRecord, Verdict};
pub(crate) use broker_keys::BrokerKeys;
pub(crate) use claim::Claim;
pub(crate) use credential::Credential;
pub(crate) use networks::parse_networks;
pub(crate) use secret_uses::SecretUses;
pub use storage::access::{AccessPolicy, AclMode, Networks};
pub(crate) use writers::KnownWriters;

use crate::remoting::protocol::{asks_only_for_addresses, is_designated_election};
use crate::remoting::request_kinds::{Effect, RequestKind};
use crate::remoting::wire::RemotingCommand;
use std::borrow::Cow;
use std::net::IpAddr;
use storage::RouteInfo;
use storage::command::Name;
use storage::user::{Role, Secret, User};
use subtle::ConstantTimeEq;

/// RocketMQ's remark for a request without a signature.
const UNSIGNED: &str = "username cannot be null.";
/// RocketMQ's remark for a wrong signature.
const WRONG_SIGNATURE: &str = "check signature failed.";
/// The field of a refusal that names the role which a valid signature would need. The remark is RocketMQ's.
pub(crate) const NEEDED_ROLE_FIELD: &str = "__NEEDED_ROLE";

/// Why a request is not authorized. `Display` is for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error("the request is not signed")]
    Unsigned,
    #[error("the signature does not match the user's secret")]
    WrongSignature,
    #[error("User:{0} is not found.")]
    UnknownUser(String),
    #[error("User:{user} has no permission for request code {code}: it needs the role {needed}.")]
    InsufficientRole { user: Name, code: i32, needed: Role },
    #[error("{peer} has no permission for request code {code}: it is not in writeNetworks.")]
    NotInWriteNetworks { peer: IpAddr, code: i32 },
}

impl Denial {
    /// The remark on the wire, with the wording that brokers use in RocketMQ 5.3 and later.
    pub(crate) fn remark(&self) -> String {
        match self {
            Self::Unsigned => UNSIGNED.to_owned(),
            Self::WrongSignature => WRONG_SIGNATURE.to_owned(),
            other => other.to_string(),
        }
    }
}

/// Translates RocketMQ's cryptic remarks for display.
pub(crate) fn explained(remark: &str) -> String {
    let known =
        [Denial::Unsigned, Denial::WrongSignature].into_iter().find(|denial| denial.remark() == remark);
    known.map_or_else(|| remark.to_owned(), |denial| denial.to_string())
}

/// A node's access settings for the RocketMQ port.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    /// The values in this node's settings. See [`Self::policy`] for those in effect.
    pub own: AccessPolicy,
    /// `trustedProxies`.
    pub trusted_proxies: Networks,
}

/// A user who has proven to know one of its secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Proof<'t> {
    pub(crate) name: &'t Name,
    pub(crate) role: Role,
    secret: &'t Secret,
}

impl<'t> Proof<'t> {
    /// Succeeds if a user has this name, and a secret that `is_proven`.
    ///
    /// A name may contain colons, so [`split_token`] can take its end for the start of the secret. That proves as much.
    fn find(table: &'t RouteInfo, name: &str, is_proven: impl Fn(&Secret) -> bool) -> Result<Self, Denial> {
        let prove = |(full, user): (&'t Name, &'t User)| {
            let rest = full.get(name.len() + 1..);
            let is_used = |secret: &&Secret| match rest {
                Some(rest) => is_proven(&Secret::new([rest.as_bytes(), b":", secret.expose()].concat())),
                None => is_proven(secret),
            };
            Some(Self { name: full, role: user.role, secret: user.secrets.iter().find(is_used)? })
        };
        Self::candidates(table, name).find_map(prove).ok_or_else(|| match table.user(name) {
            Some(_) => Denial::WrongSignature,
            None => Denial::UnknownUser(audit::claimed_name(name)),
        })
    }

    /// Returns the users that `name` can stand for.
    fn candidates(table: &'t RouteInfo, name: &str) -> impl Iterator<Item = (&'t Name, &'t User)> {
        let longer =
            std::iter::once_with(move || Vec::from_iter(table.users_with_prefix(&format!("{name}:"))));
        table.user(name).into_iter().chain(longer.flatten())
    }

    fn of_request(command: &RemotingCommand, table: &'t RouteInfo) -> Result<Self, Denial> {
        let name = access_key(command).ok_or(Denial::Unsigned)?;
        Self::find(table, name, |secret| signature::verify(command, secret))
    }

    /// Checks a token of the form `NAME:SECRET`, in which both may contain colons. Compares in constant time.
    pub(crate) fn of_token(token: &str, table: &'t RouteInfo) -> Option<Self> {
        let (name, sent) = split_token(token)?;
        Self::find(table, name, |secret| secret.expose().ct_eq(sent.as_bytes()).into()).ok()
    }
}

/// Returns the name that a request claims to be signed by.
fn access_key(command: &RemotingCommand) -> Option<&str> {
    command.field(signature::ACCESS_KEY).filter(|key| !key.is_empty())
}

/// Splits `NAME:SECRET` after the shortest name, so that no part of a secret is sent as the name.
pub(crate) fn split_token(token: &str) -> Option<(&str, &str)> {
    let (at, _) = token.match_indices(':').find(|(at, _)| *at > 0)?;
    Some((&token[..at], &token[at + 1..]))
}

/// What a request asks for, and from where.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Demand {
    pub(crate) code: i32,
    pub(crate) needed: Role,
    pub(crate) peer: IpAddr,
}

/// A request, and what the access check has made of it.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) address: IpAddr,
    pub(crate) command: &'a RemotingCommand,
    pub(crate) checked: &'a Checked<'a>,
    pub(crate) table: &'a RouteInfo,
}

/// The result of an access check.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Checked<'t> {
    /// The user who signed the request.
    pub(crate) user: Option<Proof<'t>>,
    /// [`Verdict::Refused`] or [`Verdict::WouldBeRefused`], with the reason.
    pub(crate) objection: Option<(Verdict, Denial)>,
}

impl AccessRules {
    /// The values in effect: the cluster's, or below cluster version 10, this node's own.
    pub(crate) fn policy<'a>(&'a self, table: &'a RouteInfo) -> Cow<'a, AccessPolicy> {
        match table.access_policy() {
            None => Cow::Borrowed(&self.own),
            // After a restore, the node's first report will do the same.
            Some(policy) if table.given_settings().len() == 0 => Cow::Owned(policy.closed_by(&self.own)),
            Some(policy) => Cow::Borrowed(policy),
        }
    }

    /// Whether even a lookup needs a signature.
    pub(crate) fn refuses_unsigned_reads(&self, table: &RouteInfo) -> bool {
        let policy = self.policy(table);
        verdict_on_strangers(&policy, table) == Verdict::Refused && !policy.open_reads
    }

    /// Whether `table` lets the sender of an HTTP request read it.
    pub(crate) fn lets_read(&self, credential: &Credential, table: &RouteInfo) -> bool {
        !self.refuses_unsigned_reads(table) || credential.role(table).is_some()
    }

    /// Whether a new connection is presumed to have write access before it has sent anything.
    pub(crate) fn expects_writes(&self, peer: IpAddr, known: &KnownWriters, table: &RouteInfo) -> bool {
        let policy = self.policy(table);
        if policy.write_networks.is_empty() {
            verdict_on_strangers(&policy, table) != Verdict::Refused || known.contains(peer)
        } else {
            policy.write_networks.contains(peer)
        }
    }

    /// Checks a request before anything else reads it.
    pub(crate) fn check<'t>(
        &self,
        command: &RemotingCommand,
        peer: IpAddr,
        table: &'t RouteInfo,
    ) -> Checked<'t> {
        let demand = Demand { code: command.code, needed: role_for(command), peer };
        self.decide(demand, table, || Proof::of_request(command, table))
    }

    /// Returns why `after` refuses a request that `before` admits.
    pub(crate) fn newly_refused(
        &self,
        demand: Demand,
        claim: &Claim,
        [before, after]: [&RouteInfo; 2],
    ) -> Option<Denial> {
        let refusal = |table| {
            let (verdict, denial) = self.decide(demand, table, || claim.prove(table)).objection?;
            (verdict == Verdict::Refused).then_some(denial)
        };
        refusal(after).filter(|_| refusal(before).is_none())
    }

    /// Calls `prove` only if the sender matters.
    #[inline]
    fn decide<'t>(
        &self,
        Demand { code, needed, peer }: Demand,
        table: &'t RouteInfo,
        prove: impl FnOnce() -> Result<Proof<'t>, Denial>,
    ) -> Checked<'t> {
        let policy = self.policy(table);
        if writes(code) && !policy.write_networks.is_empty() && !policy.write_networks.contains(peer) {
            let denial = Denial::NotInWriteNetworks { peer, code };
            return Checked { user: None, objection: Some((Verdict::Refused, denial)) };
        }
        let is_unused = policy.mode == AclMode::Warn && table.user_count() == 0;
        if is_unused || policy.mode == AclMode::Off || (needed == Role::Client && policy.open_reads) {
            return Checked::default();
        }
        let (user, denial) = match prove() {
            Ok(user) if user.role >= needed => return Checked { user: Some(user), objection: None },
            Ok(user) => (Some(user), Denial::InsufficientRole { user: user.name.clone(), code, needed }),
            Err(denial) => (None, denial),
        };
        let verdict = verdict_on_strangers(&policy, table);
        Checked { user, objection: (verdict != Verdict::Allowed).then_some((verdict, denial)) }
    }
}

/// What becomes of a request without a valid signature or the required role.
fn verdict_on_strangers(policy: &AccessPolicy, table: &RouteInfo) -> Verdict {
    match policy.mode {
        // Below cluster version 10, `enforce` needs a user, as it did when such data was written.
        AclMode::Enforce if table.access_policy().is_some() || table.user_count() > 0 => Verdict::Refused,
        // An operator is needed for the HTTP port, and is no sign that brokers should sign.
        AclMode::Warn if table.user_count() > table.operator_count() => Verdict::WouldBeRefused,
        _ => Verdict::Allowed,
    }
}

/// The lowest role that may send this request.
pub(crate) fn role_for(command: &RemotingCommand) -> Role {
    if is_designated_election(command) {
        Role::Admin
    } else if asks_only_for_addresses(command) {
        // Every user's commands must find the HTTP port.
        Role::Client
    } else {
        RequestKind::of(command.code).role
    }
}

/// A heartbeat counts as writing: it keeps a broker in the routes.
pub(crate) fn writes(request_code: i32) -> bool {
    RequestKind::of(request_code).role == Role::Broker || is_change(request_code)
}

/// Whether a request with this code may change the tables.
pub(crate) fn is_change(request_code: i32) -> bool {
    RequestKind::of(request_code).effect != Effect::Read
}
