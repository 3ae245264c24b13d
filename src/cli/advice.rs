//! What an operator can do about a failure: one line below its message.

use crate::access::UNSIGNED;

/// For an address that does not answer.
pub(crate) const IS_IT_RUNNING: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers";
/// For a RocketMQ port that refuses connections, and for an HTTP port that was guessed since it does.
pub(crate) const IS_IT_READY: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers. A node that is not \
    ready closes its RocketMQ port; `raft-namesrv probe --http HOST:PORT` says why";
/// For a node that serves RocketMQ, and whose HTTP port is not found.
pub(crate) const WHERE_IS_HTTP: &str = "name its HTTP port with --http, or set advertiseHttpAddress at the node. \
    That port is on loopback unless httpListen says otherwise";
/// For a port that speaks another protocol.
pub(crate) const WHICH_PORT: &str =
    "--addr needs the RocketMQ port (by default 9876), and --http the HTTP port (10076)";
/// Those for an address that gave no answer.
pub(crate) const UNANSWERED: [&str; 4] = [IS_IT_RUNNING, IS_IT_READY, WHERE_IS_HTTP, WHICH_PORT];
/// For a cluster that has alerts.
pub(crate) const ALERTS: &str = "`raft-namesrv docs alerts` says what to do about each alert";
/// For a cluster without a leader.
pub(crate) const NO_LEADER: &str =
    "is a majority running? Check `raft-namesrv status`, and see `raft-namesrv docs lost-quorum`";
/// For a change over HTTP without a token.
const TOKEN: &str = "give one with --token-file. On the node's host, `raft-namesrv token NAME --add-to DATA/http-tokens` \
    (or its httpTokenFile) makes one that counts at once; the node's log says why it refused";
/// For a request without a signature.
const SIGN: &str = "sign with --access-key and --secret-key-file";

/// For the text of a refusal.
pub(crate) fn about(answer: &str) -> Option<&'static str> {
    let all = [("no leader", NO_LEADER), ("needs a valid token", TOKEN), (UNSIGNED, SIGN)];
    all.into_iter().find_map(|(part, advice)| answer.contains(part).then_some(advice))
}

/// Follows the cause when a change was sent and no answer came.
pub(crate) const OUTCOME_UNKNOWN: &str = "; the change may have been applied";
