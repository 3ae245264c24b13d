//! Why a request has failed, and whether it may have been applied. No other code decides that from a reply or its absence.

use super::response::HttpResponse;
use crate::namesrv::operations::is_dry_run;
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::remarks;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use crate::security::access::{NEEDED_ROLE_FIELD, explained, is_change};
use hyper::StatusCode;
use std::fmt::Display;

/// What became of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It has not reached a nameserver.
    NotSent,
    /// It has changed nothing, and may succeed later or at another node.
    Unavailable,
    /// It has changed nothing, and would be refused again.
    Refused,
    /// It is a change that may have been applied. Sending it again could undo a later one.
    OutcomeUnknown,
}

/// What the client has seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// The RocketMQ port refuses connections, or the HTTP port does not respond.
    PortClosed,
    /// The RocketMQ port does not respond.
    Silence,
    /// The port speaks another protocol.
    WrongPort,
    /// An error, or a response that cannot be read.
    Reply { code: Option<ErrorCode>, http_status: Option<StatusCode> },
}

/// A request to one node has failed.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct CallError {
    pub(crate) address: String,
    /// It names the address.
    pub(crate) message: String,
    pub(crate) fate: Fate,
    pub(crate) symptom: Symptom,
}

impl Fate {
    /// Returns the fate of a request that was sent, if nothing shows what became of it.
    fn in_doubt(is_change: bool) -> Self {
        if is_change { Self::OutcomeUnknown } else { Self::Unavailable }
    }
}

impl CallError {
    fn at(address: &str, why: impl Display, fate: Fate, symptom: Symptom) -> Self {
        Self { address: address.to_owned(), message: format!("{address}: {why}"), fate, symptom }
    }

    pub(super) fn not_connected(address: &str, why: impl Display, symptom: Symptom) -> Self {
        let message = format!("cannot connect to {address}: {why}");
        Self { address: address.to_owned(), message, fate: Fate::NotSent, symptom }
    }

    pub(super) fn wrong_port(address: &str, port: &str) -> Self {
        let message = format!("{address} is {port}");
        Self { address: address.to_owned(), message, fate: Fate::NotSent, symptom: Symptom::WrongPort }
    }

    /// The RocketMQ port has not replied to `command`.
    pub(super) fn unanswered(address: &str, command: &RemotingCommand, why: impl Display) -> Self {
        let fate = Fate::in_doubt(is_change(command.code) && !is_dry_run(command));
        Self::at(address, why, fate, Symptom::Silence)
    }

    /// Classifies an error reply of the RocketMQ port. A read that has failed inside one node may succeed at another.
    pub(crate) fn of_reply(address: &str, reply: &RemotingCommand, is_read: bool) -> Self {
        let code = reply.field(REPLY_FIELD).and_then(ErrorCode::decode);
        let remark = reply.remark.as_deref().unwrap_or_default().trim();
        let fate = match (reply.code, code) {
            (_, Some(ErrorCode::OutcomeUnknown)) => Fate::OutcomeUnknown,
            (_, Some(ErrorCode::SignatureRequired)) => Fate::Refused,
            (result::SYSTEM_BUSY, _) | (_, Some(ErrorCode::NoLeader)) => Fate::Unavailable,
            (result::SYSTEM_ERROR, _) if is_read && remark != remarks::DISABLED => Fate::Unavailable,
            _ => Fate::Refused,
        };
        let why = match remark {
            remarks::DISABLED => {
                "topic listing is off (enableAllTopicList or enableTopicList is false)".to_owned()
            }
            other => match reply.field(NEEDED_ROLE_FIELD) {
                Some(role) => format!("{}; it needs the role {role}", explained(other).trim_end_matches('.')),
                None => explained(other),
            },
        };
        Self::at(
            address,
            format!("code {}: {why}", reply.code),
            fate,
            Symptom::Reply { code, http_status: None },
        )
    }

    /// The HTTP port has not responded. `sent` is whether the request is a change, unless it has not even connected.
    pub(super) fn no_response(address: &str, sent: Option<bool>, why: impl Display) -> Self {
        let fate = sent.map_or(Fate::NotSent, Fate::in_doubt);
        Self::at(address, why, fate, Symptom::PortClosed)
    }

    /// A successful response of the HTTP port is not what the route promises.
    pub(super) fn unreadable(address: &str, is_change: bool, why: impl Display) -> Self {
        let symptom = Symptom::Reply { code: None, http_status: None };
        Self::at(address, why, Fate::in_doubt(is_change), symptom)
    }

    /// Classifies an error response of the HTTP port.
    pub(crate) fn of_response(address: &str, is_change: bool, response: &HttpResponse) -> Self {
        let fate = match (response.status, response.error_code) {
            (_, Some(ErrorCode::OutcomeUnknown)) => Fate::OutcomeUnknown,
            // A proxy has lost the node's response.
            (StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT, None) => Fate::in_doubt(is_change),
            (StatusCode::SERVICE_UNAVAILABLE, _) | (_, Some(ErrorCode::NoLeader)) => Fate::Unavailable,
            _ => Fate::Refused,
        };
        let symptom = Symptom::Reply { code: response.error_code, http_status: Some(response.status) };
        Self { address: address.to_owned(), message: response.describe(address), fate, symptom }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remoting::wire::codes::request;

    #[test]
    fn only_a_change_that_was_sent_can_have_an_unknown_outcome() {
        let unanswered = |code| CallError::unanswered("a:1", &RemotingCommand::request(code, 1), "").fate;
        assert_eq!(unanswered(request::PUT_KV_CONFIG), Fate::OutcomeUnknown);
        assert_eq!(unanswered(request::GET_KV_CONFIG), Fate::Unavailable);
        let fates = [None, Some(false), Some(true)].map(|sent| CallError::no_response("a:1", sent, "").fate);
        assert_eq!(fates, [Fate::NotSent, Fate::Unavailable, Fate::OutcomeUnknown]);
    }

    #[test]
    fn response_to_a_change_shows_its_fate_unless_a_proxy_made_it() {
        for (status, error_code, fate) in [
            (409, Some(ErrorCode::Refused), Fate::Refused),
            (409, Some(ErrorCode::NoLeader), Fate::Unavailable),
            (409, Some(ErrorCode::OutcomeUnknown), Fate::OutcomeUnknown),
            (401, None, Fate::Refused),
            (502, None, Fate::OutcomeUnknown),
            (503, None, Fate::Unavailable),
            (504, None, Fate::OutcomeUnknown),
        ] {
            let response = HttpResponse {
                status: status.try_into().unwrap(),
                error_code,
                changed: None,
                body: String::new(),
            };
            assert_eq!(CallError::of_response("a:1", true, &response).fate, fate, "{status}");
        }
    }
}
