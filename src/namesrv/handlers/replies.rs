//! Translates command outcomes and consensus errors into replies.

use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::{Reply, Request, remarks};
use crate::remoting::wire::codes::result;
use raft::{ReadError, RequestError};
use storage::Outcome;

/// The shape of the reply to an applied command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReplyShape {
    /// Success without fields.
    Plain,
    /// Success, with a remark that lists the parts of the request that had no effect.
    Remark(String),
    /// Success with the number of topics in this field.
    TopicCount(&'static str),
    /// The reply to a registration: success without fields if it lost a conflict.
    Registration,
}

/// Builds the reply for an outcome. An accepted registration uses [`registered`](super::broker::registered)
/// instead.
#[must_use]
pub(crate) fn of_outcome(outcome: &Outcome, shape: ReplyShape) -> Reply {
    match (outcome, shape) {
        (Outcome::Done { .. }, ReplyShape::Remark(ignored)) => Reply::refused(result::SUCCESS, ignored),
        (Outcome::Topics { count }, ReplyShape::TopicCount(field)) => {
            Reply::success().with(field, &count.to_string())
        }
        (Outcome::Done { .. }, ReplyShape::TopicCount(field)) => Reply::success().with(field, "0"),
        (Outcome::SingleTopic, _) => Reply::error(remarks::REGISTER_BROKER_FAILED).with_ext(),
        (Outcome::UnknownBroker { broker }, _) => {
            Reply::error(format!("broker {broker} is not registered; the topic was not changed"))
        }
        (Outcome::Conflict { group_version }, _) => Reply::error(format!(
            "the broker group changed (at {group_version}) during the registration; register again"
        )),
        (_, ReplyShape::Registration) => Reply::success().with_ext(),
        (
            Outcome::Done { .. } | Outcome::Removed { .. } | Outcome::Outdated | Outcome::Topics { .. },
            ReplyShape::Plain | ReplyShape::Remark(_) | ReplyShape::TopicCount(_),
        ) => Reply::success(),
    }
}

/// Builds the reply to a command that was not applied, or whose outcome is unknown.
pub(crate) fn of_failed_write(error: &RequestError) -> Reply {
    Reply::error(error.to_string()).with(REPLY_FIELD, ErrorCode::of_write(error).as_str())
}

/// Builds the reply to a read that cannot be served in the requested mode.
#[must_use]
pub(crate) fn of_read_error(error: &ReadError) -> Reply {
    Reply::error(error.to_string()).with(REPLY_FIELD, ErrorCode::of_read(error).as_str())
}

/// Builds the reply to a lookup miss on a node whose tables may be out of date.
#[must_use]
pub(crate) fn not_in_this_table() -> Reply {
    Reply::error(remarks::NOT_IN_THIS_TABLE)
}

/// Builds the reply for a node that is not ready.
#[must_use]
pub(crate) fn not_ready() -> Reply {
    Reply::error(remarks::NOT_READY)
}

/// Builds the reply to a request that this node cannot currently serve. Returns `error`, except for
/// QUERY_DATA_VERSION: a broker treats any error there as "unchanged" and would not register.
pub(crate) fn unavailable(request: &Request<'_>, error: Reply) -> Reply {
    match request {
        Request::QueryDataVersion(_) => Reply::success().with("changed", "true"),
        _ => error,
    }
}
