//! `clients`: lists who has called the RocketMQ port of any node.

use super::why::time;
use super::{Failure, arguments, http, output, output::Format, target::Target};
use crate::api::{ClientCredential, ClientView, ClientsPage, ClientsQuery, MemberAnswer, routes};
use std::net::IpAddr;
use std::time::Duration;

/// Flags of `clients`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show only the callers that have looked up this topic, or may use any
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Show only the callers that have signed, or tried to sign, as this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Show only the callers that the nodes have refused, or that aclMode=warn has spared
    #[arg(long)]
    refused: bool,
    /// Show only the callers with a request in this time, such as 10m or 1d; with --refused, with a refused one
    #[arg(long, value_name = "DURATION", value_parser = arguments::whole_seconds)]
    since: Option<Duration>,
    #[command(flatten)]
    target: Target,
}

/// Prints the callers of all members.
///
/// # Errors
/// Fails if no member responds, or the token is not an operator's.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let all = http::at_a_member(&args.target, async |member| fetch(args, &member.http).await).await?;
    for MemberAnswer { id, answer, error, .. } in &all.nodes {
        if let Some(why) = error {
            output::warning(&format!("the callers of node {id} are missing: {why}"));
        }
        if let Some(until) = answer.and_then(|coverage| coverage.dropped_until_unix_ms) {
            let until = time(until);
            output::warning(&format!(
                "node {id} was short of space, and has dropped callers that left by {until}"
            ));
        }
    }
    if args.target.format() == Format::Json {
        return Ok(output::json(&all)?);
    }
    print(all.items)?;
    let known = all.nodes.iter().filter_map(|node| Some((node.id, time(node.answer?.since_unix_ms))));
    let known: Vec<_> = known.map(|(id, since)| format!("node {id} since {since}")).collect();
    Ok(output::line(&format!("recorded by {}", known.join(", ")))?)
}

pub(super) fn print(clients: Vec<ClientView>) -> Result<(), Failure> {
    let header =
        ["ADDRESS", "USER", "CLIENT", "NEEDS", "TOPICS", "OPEN", "REQUESTS", "LAST REQUEST", "LAST REFUSAL"];
    Ok(output::table(header, clients.into_iter().map(row).collect())?)
}

async fn fetch(args: &Args, http: &str) -> Result<ClientsPage, Failure> {
    let page_after = async |after| {
        let query = ClientsQuery {
            topic: args.topic.clone(),
            user: args.user.clone(),
            refused: args.refused,
            since_seconds: args.since.map(|since| since.as_secs()),
            after,
        };
        http::api_at(http, &routes::CLIENTS.request(&query), args.target.timeout()).await
    };
    join_pages(page_after(None).await?, page_after).await
}

/// Appends the later pages to the first. A member counts as missing if it is on any of them.
pub(super) async fn join_pages(
    mut all: ClientsPage,
    page_after: impl AsyncFn(Option<IpAddr>) -> Result<ClientsPage, Failure>,
) -> Result<ClientsPage, Failure> {
    while all.next.is_some() {
        let mut page = page_after(all.next).await?;
        all.items.append(&mut page.items);
        all.next = page.next;
        for later in page.nodes {
            if let Some(node) = all.nodes.iter_mut().find(|node| node.id == later.id && node.error.is_none())
            {
                *node = later;
            }
        }
    }
    Ok(all)
}

fn row(client: ClientView) -> [String; 9] {
    let identity = client.identity;
    let name = identity.user.unwrap_or_default();
    let user = match (identity.credential, identity.secret_number) {
        (ClientCredential::None, _) => "-".to_owned(),
        (ClientCredential::User, number) => format!("{name} (secret {})", number.unwrap_or(1)),
        (ClientCredential::Revoked, _) => format!("{name} (revoked secret)"),
        (ClientCredential::Unproven, _) => format!("{name}?"),
        (ClientCredential::Several, _) => "(several callers)".to_owned(),
    };
    let program = Vec::from_iter(identity.language.into_iter().chain(identity.release)).join(" ");
    let refusal = client
        .last_refusal
        .map(|refusal| format!("{} {}: {}", time(refusal.unix_ms), refusal.verdict.text(), refusal.reason));
    [
        identity.address.to_string(),
        user,
        if program.is_empty() { "-".to_owned() } else { program },
        client.needed_role.to_string(),
        client.topic_count.map_or_else(|| "may use any".to_owned(), |count| count.to_string()),
        client.connections.to_string(),
        client.requests.to_string(),
        time(client.last_unix_ms),
        refusal.unwrap_or_else(|| "-".to_owned()),
    ]
}
