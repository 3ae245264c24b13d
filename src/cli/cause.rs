//! Failure causes, which drive control flow, JSON error codes and advice.

use crate::remoting::error_code::ErrorCode;

/// Why a command failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The address does not respond.
    Unreachable,
    /// The port refuses connections, so the node is down or not ready.
    PortClosed,
    /// The node serves RocketMQ, but its HTTP port cannot be found.
    HttpPortNotFound,
    /// The port speaks another protocol.
    WrongPort,
    /// The cluster has unacknowledged alerts.
    Alerts,
    /// `status --check-brokers` has found a problem, or cannot tell.
    Brokers,
    NoLeader,
    NotCaughtUp,
    /// What the command names does not exist.
    NotFound,
    OutcomeUnknown,
    TokenRequired,
    SignatureRequired,
    /// No node can resume a watch without missing changes.
    WatchGap,
}

impl Cause {
    pub(crate) fn of(code: ErrorCode) -> Option<Self> {
        match code {
            ErrorCode::NoLeader => Some(Self::NoLeader),
            ErrorCode::NotCaughtUp => Some(Self::NotCaughtUp),
            ErrorCode::OutcomeUnknown => Some(Self::OutcomeUnknown),
            ErrorCode::SignatureRequired => Some(Self::SignatureRequired),
            ErrorCode::NotFound => Some(Self::NotFound),
            ErrorCode::Refused => None,
        }
    }

    /// Whether the address did not respond at all.
    pub(crate) fn is_unanswered(self) -> bool {
        matches!(self, Self::Unreachable | Self::PortClosed | Self::HttpPortNotFound | Self::WrongPort)
    }

    /// Returns the stable error code used in JSON output.
    pub(crate) fn code(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::PortClosed => "port-closed",
            Self::HttpPortNotFound => "http-port-not-found",
            Self::WrongPort => "wrong-port",
            Self::Alerts => "alerts",
            Self::Brokers => "brokers",
            Self::NoLeader => ErrorCode::NoLeader.as_str(),
            Self::NotCaughtUp => ErrorCode::NotCaughtUp.as_str(),
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown.as_str(),
            Self::TokenRequired => "token-required",
            Self::SignatureRequired => ErrorCode::SignatureRequired.as_str(),
            Self::NotFound => ErrorCode::NotFound.as_str(),
            Self::WatchGap => "watch-gap",
        }
    }

    /// What an operator can do, printed below the message. It does not name `command`, which has just failed, or a
    /// flag that it lacks.
    pub(crate) fn advice(self, command: &str) -> Option<&'static str> {
        Some(match self {
            Self::Unreachable | Self::PortClosed | Self::WrongPort if command == "drain" => {
                "is it running? Set the address of its HTTP port (by default 10076) with --http"
            }
            Self::Unreachable | Self::PortClosed if command == "chaos" => "is it running? Check --addr",
            Self::NoLeader if ["status", "alerts"].contains(&command) => {
                "is a majority running? See `raft-namesrv docs lost-quorum`"
            }
            Self::Unreachable => "is it running? Set the address with --addr or NAMESRV_ADDR",
            Self::PortClosed => {
                "is it running? Set the address with --addr or NAMESRV_ADDR. A node that is not ready closes its \
                 RocketMQ port; `raft-namesrv probe --http HOST:PORT` shows why"
            }
            Self::HttpPortNotFound => {
                "pass its HTTP address with --http, or set advertiseHttpAddress on the node. The port is on loopback \
                 unless httpListen is set"
            }
            Self::WrongPort => {
                "--addr needs the RocketMQ port (by default 9876), and --http the HTTP port (10076)"
            }
            Self::Alerts => "`raft-namesrv docs alerts` explains how to resolve each alert",
            Self::Brokers => {
                "`raft-namesrv brokers` lists the brokers, and `raft-namesrv why NAME` their history"
            }
            Self::NoLeader => {
                "is a majority running? Check `raft-namesrv status`, and see `raft-namesrv docs lost-quorum`"
            }
            Self::TokenRequired => {
                "pass a token with --token-file, such as the one that `users put` has printed, or for a read, sign with --access-key and \
                 --secret-key-file. If there is no operator, or its \
                 secret is lost, run `raft-namesrv token NAME --add-to DATA/http-tokens` (or its httpTokenFile) on the node's \
                 host; it works immediately. The node logs why it refused"
            }
            Self::SignatureRequired => {
                "pass a user's token with --token-file, or sign with --access-key and --secret-key-file"
            }
            // The messages already include advice.
            Self::NotCaughtUp | Self::NotFound | Self::OutcomeUnknown | Self::WatchGap => return None,
        })
    }
}
