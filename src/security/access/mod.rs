//! Access control for the RocketMQ port, and the audit log.
//!
//! [`AccessRules::check`] is a pure function of the peer's address ([`Networks`]), the request's
//! [`signature`], and the users in the tables.
//! [`AuditLog`] keeps this node's records, including those for the HTTP port.

mod audit;
mod broker_keys;
pub(crate) mod http_signature;
mod networks;
pub mod signature;
mod writers;

pub(crate) use audit::AuditedRequest;
pub use audit::{AuditLog, AuditQuery, RequestRecord, Verdict};
pub(crate) use broker_keys::BrokerKeys;
pub use networks::Networks;
pub(crate) use writers::KnownWriters;

use crate::remoting::protocol::is_designated_election;
use crate::remoting::request_kinds::{Effect, RequestKind};
use crate::remoting::wire::RemotingCommand;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use storage::RouteInfo;
use storage::command::Name;
use storage::user::Role;

/// RocketMQ's remark for a request without a signature.
const UNSIGNED: &str = "username cannot be null.";
/// RocketMQ's remark for a wrong signature.
const WRONG_SIGNATURE: &str = "check signature failed.";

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

/// How to treat a request without a valid signature or the required role, once users exist.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum AclMode {
    /// Nothing is checked.
    Off,
    /// The request is audited but still executed. The default, so that adding the first user does not lock
    /// brokers out.
    #[default]
    Warn,
    /// The request is refused.
    Enforce,
}

impl AclMode {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Warn => "warn",
            Self::Enforce => "enforce",
        }
    }
}

/// What a node without an `aclMode` of its own enforces because the other voters do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Inherited {
    /// They do not enforce.
    #[default]
    Nothing,
    /// They enforce with `aclOpenReads`.
    Changes,
    /// They also refuse unsigned reads.
    Everything,
}

/// A node's access settings for the RocketMQ port.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    /// `aclMode`.
    pub mode: AclMode,
    /// `None` if `mode` was given, and not left at its default.
    pub inherited: Option<Inherited>,
    /// `aclOpenReads`: requests that need only the `client` role are allowed without a user.
    pub open_reads: bool,
    /// `writeNetworks`. An empty list allows every address.
    pub write_networks: Networks,
    /// `trustedProxies`.
    pub trusted_proxies: Networks,
}

/// The result of an access check.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Checked<'t> {
    /// The user who signed the request.
    pub(crate) user: Option<&'t Name>,
    /// [`Verdict::Refused`] or [`Verdict::WouldBeRefused`], with the reason.
    pub(crate) objection: Option<(Verdict, Denial)>,
}

impl AccessRules {
    /// The mode in effect.
    pub(crate) fn mode(&self) -> AclMode {
        if self.is_mode_inherited() { AclMode::Enforce } else { self.mode }
    }

    pub(crate) fn is_mode_inherited(&self) -> bool {
        self.inherited > Some(Inherited::Nothing)
    }

    pub(crate) fn has_open_reads(&self) -> bool {
        self.open_reads || self.inherited == Some(Inherited::Changes)
    }

    /// Whether even a lookup needs a signature.
    pub(crate) fn refuses_unsigned_reads(&self, table: &RouteInfo) -> bool {
        self.mode() == AclMode::Enforce && !self.has_open_reads() && table.user_count() > 0
    }

    /// Whether signatures are checked.
    fn checks_users(&self, table: &RouteInfo) -> bool {
        self.mode() != AclMode::Off && table.user_count() > 0
    }

    /// Whether a new connection is presumed to have write access before it has sent anything.
    pub(crate) fn expects_writes(&self, peer: IpAddr, known: &KnownWriters, table: &RouteInfo) -> bool {
        if self.write_networks.is_empty() {
            self.mode() != AclMode::Enforce || table.user_count() == 0 || known.contains(peer)
        } else {
            self.write_networks.contains(peer)
        }
    }

    /// Checks a request before anything else reads it.
    pub(crate) fn check<'t>(
        &self,
        command: &RemotingCommand,
        peer: IpAddr,
        table: &'t RouteInfo,
    ) -> Checked<'t> {
        let code = command.code;
        let needed = if is_designated_election(command) { Role::Admin } else { RequestKind::of(code).role };
        if writes(code) && !self.write_networks.is_empty() && !self.write_networks.contains(peer) {
            let denial = Denial::NotInWriteNetworks { peer, code };
            return Checked { user: None, objection: Some((Verdict::Refused, denial)) };
        }
        if !self.checks_users(table) || (needed == Role::Client && self.has_open_reads()) {
            return Checked::default();
        }
        let (user, denial) = match authenticate(command, table) {
            Ok((user, role)) if role >= needed => return Checked { user: Some(user), objection: None },
            Ok((user, _)) => (Some(user), Denial::InsufficientRole { user: user.clone(), code, needed }),
            Err(denial) => (None, denial),
        };
        let verdict =
            if self.mode() == AclMode::Enforce { Verdict::Refused } else { Verdict::WouldBeRefused };
        Checked { user, objection: Some((verdict, denial)) }
    }
}

fn authenticate<'t>(command: &RemotingCommand, table: &'t RouteInfo) -> Result<(&'t Name, Role), Denial> {
    let key = command.field(signature::ACCESS_KEY).filter(|key| !key.is_empty()).ok_or(Denial::Unsigned)?;
    let (name, user) =
        table.user(key).ok_or_else(|| Denial::UnknownUser(audit::shortened(key).to_string()))?;
    if !user.secrets.iter().any(|secret| signature::verify(command, secret)) {
        return Err(Denial::WrongSignature);
    }
    Ok((name, user.role))
}

/// A heartbeat counts as writing: it keeps a broker in the routes.
pub(crate) fn writes(request_code: i32) -> bool {
    RequestKind::of(request_code).role == Role::Broker || is_change(request_code)
}

/// Whether a request with this code may change the tables.
pub(crate) fn is_change(request_code: i32) -> bool {
    RequestKind::of(request_code).effect != Effect::Read
}
