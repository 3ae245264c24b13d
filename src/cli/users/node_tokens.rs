//! The credentials that each node has besides the users.

use crate::api::{MemberAnswer, NodeTokens, routes};
use crate::cli::{Failure, http, output};
use hyper::StatusCode;
use std::time::Duration;

/// Fetches every member's tokens, and warns of those that are unknown.
pub(super) async fn fetch(at: &str, timeout: Duration) -> Result<Vec<MemberAnswer<NodeTokens>>, Failure> {
    let members = match http::api_at(at, &routes::TOKENS.request(&()), timeout).await {
        Err(failure) if failure.http_status == Some(StatusCode::NOT_FOUND) => {
            output::warning(&format!(
                "warning: {at} runs a release that does not list the nodes' own tokens"
            ));
            Vec::new()
        }
        members => members?,
    };
    for MemberAnswer { id, answer, error, .. } in &members {
        if let Some(why) = error.as_ref().or(answer.as_ref().and_then(|tokens| tokens.problem.as_ref())) {
            output::warning(&format!("warning: the tokens of node {id} are unknown: {why}"));
        }
    }
    Ok(members)
}

fn known(members: &[MemberAnswer<NodeTokens>]) -> impl Iterator<Item = (u64, &NodeTokens)> {
    members.iter().filter_map(|member| Some((member.id, member.answer.as_ref()?)))
}

/// Warns that deleting a user does not revoke a token of the same name.
pub(super) fn warn_of_namesakes(members: &[MemberAnswer<NodeTokens>], user: &str) {
    for (id, tokens) in known(members) {
        if let Some(name) = tokens.names.iter().find(|name| name.eq_ignore_ascii_case(user)) {
            output::warning(&format!(
                "warning: node {id} has its own token named {name}, which stays valid; to revoke it, delete its line in {} there",
                tokens.file
            ));
        }
    }
}

pub(super) fn print(members: &[MemberAnswer<NodeTokens>]) -> Result<(), Failure> {
    for (id, NodeTokens { file, names, trusts_loopback, .. }) in known(members) {
        if !names.is_empty() {
            output::line(&format!("node {id} has its own tokens in {file}: {}", names.join(", ")))?;
        }
        if *trusts_loopback {
            output::line(&format!("node {id} admits every program on its host (httpTrustLoopback)"))?;
        }
    }
    Ok(())
}
