//! The credentials that belong to this node, and not to the cluster.

use crate::api::NodeTokens;
use crate::node::RunningNode;
use crate::security::credentials::tokens::Tokens;
use crate::util::paths;

/// Reads the token file, using blocking I/O.
pub(super) fn own(running: &RunningNode) -> NodeTokens {
    let (file, trusts_loopback) = (running.token_file.to_string(), running.trusts_loopback);
    let is_absent = paths::exists(file.as_ref()).is_ok_and(|exists| !exists);
    let (names, problem) = match Tokens::read(&file) {
        Ok(tokens) => (tokens.into_names(), None),
        Err(why) => (Vec::new(), (!is_absent).then_some(why)),
    };
    NodeTokens { file, names, problem, trusts_loopback }
}
