//! `users`: manages the users of the RocketMQ port.

mod node_tokens;

use super::lockouts::Guard;
use super::{Failure, http, one_cluster, output, output::Format, target::Target, token, why};
use crate::api::{AccessChange, Freshness, MemberAnswer, NodeTokens, UserChangeRequest, UserView, routes};
use crate::security::credentials::secrets::SecretFile;
use crate::util::near_miss::near_miss;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::ClusterVersion;
use storage::access::AclMode;
use storage::cluster_version::Feature;
use storage::user::Role;

/// Flags of `users`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the users, when each secret was last used, and each node's own tokens and aclMode
    List(Target),
    /// Add a user and print its token, or replace its role and secrets
    Put {
        /// The user's access key
        name: String,
        /// client (reads), broker (also registers), admin (all of the RocketMQ port) or operator (also all of the HTTP port)
        #[arg(long)]
        role: Role,
        /// File with the secret key or the user's token (a second line adds another for rotation), /dev/stdin, or RocketMQ's
        /// tools.yml or plain_acl.yml [default: generate one for a new user]
        #[arg(long, value_name = "FILE")]
        secret_from: Option<String>,
        /// Change only the role of an existing user
        #[arg(long, conflicts_with = "secret_from")]
        keep_secrets: bool,
        #[command(flatten)]
        guard: Guard,
        #[command(flatten)]
        target: Target,
    },
    /// Give a user a second secret, and print its new token
    Rotate {
        /// The user's access key
        name: String,
        /// Revoke the old secret, once every program has the new one
        #[arg(long)]
        finish: bool,
        #[command(flatten)]
        guard: Guard,
        #[command(flatten)]
        target: Target,
    },
    /// Delete a user
    Delete {
        /// The user's access key
        name: String,
        #[command(flatten)]
        guard: Guard,
        #[command(flatten)]
        target: Target,
    },
}

/// What every subcommand prints.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listing {
    users: Vec<UserView>,
    acl_modes: BTreeMap<u64, Option<AclMode>>,
    /// Only from `list` and `delete`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    node_tokens: Vec<MemberAnswer<NodeTokens>>,
    /// With a secret that the command has generated.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

/// Applies the change, if any, and lists the users.
///
/// # Errors
/// Fails if no member responds or the request is rejected.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let mut token = None;
    let mut generate = |name: &str| {
        let secret = token::random_secret();
        token = Some(format!("{name}:{secret}"));
        secret
    };
    let (request, guard, target) = match args.action {
        Action::List(target) => return list(&target).await,
        Action::Delete { name, guard, target } => {
            (UserChangeRequest::Delete { access_key: name, force: guard.force }, guard, target)
        }
        Action::Put { name, role, keep_secrets: true, guard, target, .. } => {
            (UserChangeRequest::SetRole { access_key: name, role }, guard, target)
        }
        Action::Put { name, role, secret_from, guard, target, .. } => {
            let secrets = match secret_from {
                Some(path) => read_secrets(&path, &name).map_err(Failure::refused)?,
                None => generate(&name),
            };
            (UserChangeRequest::Put { access_key: name, role, secrets }, guard, target)
        }
        Action::Rotate { name, finish: true, guard, target } => {
            (UserChangeRequest::FinishRotation { access_key: name }, guard, target)
        }
        Action::Rotate { name, guard, target, .. } => {
            (UserChangeRequest::Rotate { secret: generate(&name), access_key: name }, guard, target)
        }
    };
    let target = &one_cluster::check(&target).await?;
    let ask = async |member: &http::Located| change(&request, token.clone(), guard, member, target).await;
    http::at_a_member(target, ask).await?.map_or(Ok(()), |listing| print(listing, target.format()))
}

async fn list(target: &Target) -> Result<(), Failure> {
    let ask = async |member: &http::Located| {
        let (at, timeout, request) =
            (&member.http, target.timeout(), routes::USERS.request(&Freshness::default()));
        let (acl_modes, users, node_tokens) = tokio::try_join!(
            acl_modes(at, timeout),
            http::api_at(at, &request, timeout),
            node_tokens::fetch(at, timeout)
        )?;
        http::warn_if_stale(&member.status);
        Ok(Listing { users, acl_modes, node_tokens, token: None })
    };
    print(http::at_a_member(target, ask).await?, target.format())
}

/// Returns `None` after a dry run.
async fn change(
    request: &UserChangeRequest,
    token: Option<String>,
    guard: Guard,
    member: &http::Located,
    target: &Target,
) -> Result<Option<Listing>, Failure> {
    let (at, timeout, mut node_tokens) = (&member.http, target.timeout(), Vec::new());
    match request {
        UserChangeRequest::Put { access_key, .. } if token.is_some() => {
            check_is_new(access_key, at, timeout).await?
        }
        UserChangeRequest::Put { .. } => {}
        UserChangeRequest::Delete { access_key, .. } => {
            node_tokens = node_tokens::fetch(at, timeout).await?;
            node_tokens::warn_of_namesakes(&node_tokens, access_key);
        }
        _ if ClusterVersion(member.status.cluster_version).has(Feature::UserReplacements) => {}
        _ => return Err(Failure::refused(UserChangeRequest::NEEDS_UPGRADE.to_owned())),
    }
    if !guard.permits(AccessChange::User(request.clone()), at, target).await? {
        return Ok(None);
    }
    // Fetch this first, so that the command cannot fail after the change has been applied.
    let acl_modes = acl_modes(at, timeout).await?;
    let users = http::api_at(at, &routes::CHANGE_USER.request(request), timeout).await?;
    if let UserChangeRequest::Put { access_key, .. } = request
        && let Some(mistake) =
            near_miss(access_key, users.iter().map(|user| &user.access_key).filter(|key| *key != access_key))
    {
        output::warning(&format!("warning: {mistake}; that user stays as it is"));
    }
    Ok(Some(Listing { users, acl_modes, node_tokens, token }))
}

async fn acl_modes(at: &str, timeout: Duration) -> Result<BTreeMap<u64, Option<AclMode>>, Failure> {
    let nodes = http::cluster_at(at, false, timeout).await?.nodes;
    Ok(nodes.into_iter().map(|node| (node.id, node.status.and_then(|status| status.acl_mode))).collect())
}

fn print(mut listing: Listing, format: Format) -> Result<(), Failure> {
    listing.users.iter_mut().filter(|user| user.operator).for_each(|user| user.role = Role::Operator);
    if format == Format::Json {
        return Ok(output::json(&listing)?);
    }
    let Listing { users, acl_modes, node_tokens, token } = listing;
    if let Some(token) = token {
        // Nothing else, so that the output is a token file.
        return Ok(output::line(&token)?);
    }
    if users.is_empty() {
        output::line("There are no users.")?;
    } else {
        output::table(["ACCESS KEY", "ROLE", "SECRETS", "LAST USED"], users.into_iter().map(row).collect())?;
    }
    node_tokens::print(&node_tokens)?;
    let modes = acl_modes
        .iter()
        .map(|(id, mode)| format!("{} at node {id}", mode.map_or("unknown", AclMode::as_str)));
    Ok(output::line(&format!("aclMode is {}", modes.collect::<Vec<_>>().join(", ")))?)
}

fn row(user: UserView) -> [String; 4] {
    let times = user.last_used_unix_ms.iter().map(|last| last.map_or("not seen".to_owned(), why::time));
    let times = Some(times.collect::<Vec<_>>().join(", ")).filter(|times| !times.is_empty());
    [user.access_key, user.role.to_string(), user.secret_count.to_string(), times.unwrap_or("-".to_owned())]
}

/// Refuses a name that exists, because a new secret would lock out everyone who has the old one.
async fn check_is_new(name: &str, at: &str, timeout: Duration) -> Result<(), Failure> {
    let request = routes::USERS.request(&Freshness::CURRENT);
    let users = http::api_at(at, &request, timeout).await?;
    if users.iter().any(|user| user.access_key == name) {
        return Err(Failure::refused(format!(
            "user {name} exists, so nothing was changed; give --keep-secrets to change its role or --secret-from to replace its secrets too, or use `users rotate`"
        )));
    }
    Ok(())
}

/// Reads a user's secrets and returns them one per line.
fn read_secrets(path: &str, user: &str) -> Result<String, String> {
    crate::client::read_with(SecretFile::parse_token, path, output::warning)?.for_user(path, user)
}
