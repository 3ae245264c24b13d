//! Records who sent a write and when. Both are checked again just before proposing, because this node's table
//! may have been stale on arrival, and the request itself may be old.

use super::accepted::AcceptedRegistration;
use super::session::Session;
use crate::controller::Endpoint;
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::Name;
use storage::route_info::BrokerKey;
use storage::user::User;

/// The context that a connection supplies with each request.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) session: &'a Arc<Session>,
    /// The user who signed the request.
    pub(crate) user: Option<&'a Name>,
    /// Whether this node refuses writes without a valid signature, once there are users.
    pub(crate) enforces_users: bool,
    /// The revision when the frame's first bytes arrived, if the frame spanned several reads.
    pub(crate) frame_revision: Option<u64>,
    pub(crate) is_oneway: bool,
    /// Filled in only for the request that needs it.
    pub(crate) endpoint: Endpoint,
}

/// The sender of a write.
pub(super) struct Sender {
    pub(super) session: Arc<Session>,
    pub(super) user: Option<Name>,
    permission: Permission,
    pub(super) age: Age,
    /// The write's sequence number on its connection.
    pub(super) number: u64,
    /// The sender does not wait for an answer.
    pub(super) is_oneway: bool,
}

/// Why a write was allowed.
enum Permission {
    NotEnforced,
    /// The table had no users.
    NoUsers,
    /// The write was signed by a user with this role and these secrets.
    Signed(User),
}

/// Bounds on a request's age, in revisions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Age {
    /// The earliest revision at which the request could have been sent. A broker waits for the reply to one
    /// write before sending the next.
    pub(super) sent_after: u64,
    /// The earliest revision at which the request could have reached this host. This excludes network delays.
    pub(super) arrived_after: u64,
    /// The request may have been queued during a long pause of this node.
    pub(super) waited_through_pause: bool,
}

impl Age {
    /// Computes the bounds from three revisions: when the connection's last write was answered, when this
    /// node started reading the request, and when any pause that may have delayed the request began.
    fn new(answered_at: u64, read_at: u64, before_pause: Option<u64>) -> Self {
        let arrived_after = before_pause.map_or(read_at, |before| before.min(read_at));
        Self {
            sent_after: answered_at.min(arrived_after),
            arrived_after,
            waited_through_pause: before_pause.is_some(),
        }
    }
}

impl Sender {
    /// `table` is the table that the request was authorized against. For `before_pause`, see [`Age::new`].
    pub(super) fn new(source: Source<'_>, table: &RouteInfo, before_pause: Option<u64>) -> Self {
        let permission = match source.user.and_then(|name| table.user(name)) {
            _ if !source.enforces_users => Permission::NotEnforced,
            Some((_, user)) => Permission::Signed(user.clone()),
            None => Permission::NoUsers,
        };
        let read_at = source.frame_revision.unwrap_or_else(|| table.applied_index());
        Self {
            session: Arc::clone(source.session),
            user: source.user.cloned(),
            permission,
            age: Age::new(source.session.answered_at(), read_at, before_pause),
            number: source.session.count_write(),
            is_oneway: source.is_oneway,
        }
    }

    /// Returns the broker's last accepted registration on this connection, unless it was sent after this
    /// write.
    pub(super) fn last_accepted(&self, broker: &BrokerKey) -> Option<AcceptedRegistration> {
        self.session.accepted().get(broker).filter(|last| last.number < self.number)
    }

    /// Returns the earliest revision at which this broker could have sent the write.
    pub(super) fn sent_after(&self, broker: &BrokerKey) -> u64 {
        self.age.sent_after.max(self.last_accepted(broker).map_or(0, |last| last.revision))
    }

    /// Returns the sender's name as recorded in the history.
    pub(super) fn origin(&self) -> Name {
        let peer = &self.session.peer;
        self.user.as_ref().map_or_else(|| peer.clone(), |user| format!("{user}@{peer}").into())
    }

    /// Returns whether the sender's permission depends on the table.
    pub(super) fn is_enforced(&self) -> bool {
        !matches!(self.permission, Permission::NotEnforced)
    }

    /// Returns whether the write is still authorized under `table`.
    pub(super) fn is_permitted(&self, table: &RouteInfo) -> bool {
        match &self.permission {
            Permission::NotEnforced => true,
            Permission::NoUsers => table.user_count() == 0,
            Permission::Signed(signer) => {
                self.user.as_ref().and_then(|name| table.user(name)).is_some_and(|(_, user)| user == signer)
            }
        }
    }
}
