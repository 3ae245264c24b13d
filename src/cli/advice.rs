//! What an operator can do about a failure: one line below its message.

/// For an address that does not answer.
pub(crate) const IS_IT_RUNNING: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers";
/// For a RocketMQ port that refuses connections, and for an HTTP port that was guessed since it does.
pub(crate) const IS_IT_READY: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers. A node that is not \
    ready refuses connections at its RocketMQ port: /readyz of its HTTP port (200 more, unless set otherwise) says why, \
    as does `raft-namesrv probe --http HOST:PORT`";
/// For a node that serves RocketMQ, and whose HTTP port is not found.
pub(crate) const WHERE_IS_HTTP: &str =
    "name its HTTP port with --http, or set advertiseHttpAddress at the node";
/// For a cluster that has alerts.
pub(crate) const ALERTS: &str = "docs/runbooks/alerts.md says what to do about each alert";
/// For a cluster without a leader.
pub(crate) const NO_LEADER: &str =
    "does a majority run? See docs/runbooks/lost-quorum.md, and `raft-namesrv status` for each node";

/// For the text of a refusal.
pub(crate) fn about(answer: &str) -> Option<&'static str> {
    answer.contains("no leader").then_some(NO_LEADER)
}
