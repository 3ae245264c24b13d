//! What an operator can do about a failure: one line below its message.

/// For an address that does not answer.
pub(crate) const IS_IT_RUNNING: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers";
/// For a RocketMQ port that refuses connections, and for an HTTP port that was guessed since it does.
pub(crate) const IS_IT_READY: &str = "is it running? --addr or NAMESRV_ADDR names the nameservers. A node that is not \
    ready refuses connections at its RocketMQ port: /readyz of its HTTP port (200 more, unless set otherwise) says why, \
    as does `raft-namesrv probe --http HOST:PORT`";
/// For a node that serves RocketMQ, and whose HTTP port is not found.
pub(crate) const WHERE_IS_HTTP: &str = "name its HTTP port with --http, or set advertiseHttpAddress at the node. \
    That port is on loopback unless httpListen says otherwise";
/// For a cluster that has alerts.
pub(crate) const ALERTS: &str =
    "docs/runbooks/alerts.md says what to do about each alert; `raft-namesrv docs alerts` prints it";
/// For a cluster without a leader.
pub(crate) const NO_LEADER: &str = "is a majority running? Check `raft-namesrv status`, and see \
    docs/runbooks/lost-quorum.md; `raft-namesrv docs lost-quorum` prints it";
/// For a change over HTTP without a token.
const TOKEN: &str = "give one with --token-file. On the node's host, `raft-namesrv token NAME --add-to DATA/http-tokens` \
    (or its httpTokenFile) makes one that counts at once; the node's log says why it refused";
/// For a request without a signature.
const SIGN: &str = "sign with --access-key and --secret-key-file";

/// For the text of a refusal.
pub(crate) fn about(answer: &str) -> Option<&'static str> {
    let all = [("no leader", NO_LEADER), ("needs a valid token", TOKEN), ("username cannot be null", SIGN)];
    all.into_iter().find_map(|(part, advice)| answer.contains(part).then_some(advice))
}
