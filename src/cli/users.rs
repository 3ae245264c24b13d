//! `users`: manages the users of the RocketMQ port.

use super::{Failure, http, one_cluster, output, output::Format, target::Target, token, why};
use crate::api::{Freshness, UserChangeRequest, UserView, routes};
use crate::security::credentials::secrets::SecretFile;
use crate::util::near_miss::near_miss;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::user::Role;

/// Flags of `users`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the users, when each secret was last used, and each node's aclMode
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
        #[command(flatten)]
        target: Target,
    },
    /// Delete a user
    Delete {
        /// The user's access key
        name: String,
        /// Allow deleting the last user, after which aclMode=enforce refuses everyone
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
}

/// Applies the change, if any, and lists the users.
///
/// # Errors
/// Fails if no member responds or the request is rejected.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let mut token = None;
    let (target, change) = match args.action {
        Action::List(target) => (target, None),
        Action::Delete { name, force, target } => {
            (target, Some(UserChangeRequest::Delete { access_key: name, force }))
        }
        Action::Put { name, role, secret_from, target } => {
            let secrets = match secret_from {
                Some(path) => read_secrets(&path, &name).map_err(Failure::refused)?,
                None => {
                    let secret = token::random_secret();
                    token = Some(format!("{name}:{secret}"));
                    secret
                }
            };
            (target, Some(UserChangeRequest::Put { access_key: name, role, secrets }))
        }
    };
    let target = if change.is_some() { one_cluster::check(&target).await? } else { target };
    let put = match &change {
        Some(UserChangeRequest::Put { access_key, .. }) => Some(access_key.clone()),
        _ => None,
    };
    let timeout = target.timeout();
    let ask = async |member: &http::Located| {
        let at = &member.http;
        if let Some(name) = put.as_ref().filter(|_| token.is_some()) {
            check_is_new(name, at, timeout).await?;
        }
        // Fetch this first, so that the command cannot fail after the change has been applied.
        let nodes = http::cluster_at(at, false, timeout).await?.nodes;
        let request = match &change {
            Some(change) => routes::CHANGE_USER.request(change),
            None => routes::USERS.request(&Freshness::default()),
        };
        let users = http::api_at(at, &request, timeout).await?;
        if change.is_none() {
            http::warn_if_stale(&member.status);
        }
        Ok((nodes, users))
    };
    let (nodes, mut users) = http::at_a_member(&target, ask).await?;
    let modes: BTreeMap<_, _> = nodes
        .into_iter()
        .map(|node| (node.id, json!(node.status.and_then(|status| status.acl_mode))))
        .collect();
    let others = users.iter().map(|user| &user.access_key).filter(|key| Some(*key) != put.as_ref());
    if let Some(mistake) = put.as_ref().and_then(|name| near_miss(name, others)) {
        output::warning(&format!("warning: {mistake}; that user is unchanged"));
    }
    users.iter_mut().filter(|user| user.operator).for_each(|user| user.role = Role::Operator);
    match (target.format(), token) {
        (Format::Json, None) => Ok(output::json(&json!({ "users": users, "aclModes": modes }))?),
        (Format::Json, token) => {
            Ok(output::json(&json!({ "users": users, "aclModes": modes, "token": token }))?)
        }
        // Nothing else, so that the output is a token file.
        (Format::Text, Some(token)) => Ok(output::line(&token)?),
        (Format::Text, None) => print(users, &modes),
    }
}

fn print(users: Vec<UserView>, modes: &BTreeMap<u64, Value>) -> Result<(), Failure> {
    if users.is_empty() {
        output::line("There are no users.")?;
    } else {
        let row = |user: UserView| {
            let times =
                user.last_used_unix_ms.iter().map(|last| last.map_or("not seen".to_owned(), why::time));
            let times = Some(times.collect::<Vec<_>>().join(", ")).filter(|times| !times.is_empty());
            [
                user.access_key,
                user.role.to_string(),
                user.secret_count.to_string(),
                times.unwrap_or("-".to_owned()),
            ]
        };
        output::table(["ACCESS KEY", "ROLE", "SECRETS", "LAST USED"], users.into_iter().map(row).collect())?;
    }
    let modes = modes.iter().map(|(id, mode)| format!("{} at node {id}", mode.as_str().unwrap_or("unknown")));
    Ok(output::line(&format!("aclMode is {}", modes.collect::<Vec<_>>().join(", ")))?)
}

/// Refuses a name that exists, because a new secret would lock out everyone who has the old one.
async fn check_is_new(name: &str, at: &str, timeout: Duration) -> Result<(), Failure> {
    let request = routes::USERS.request(&Freshness { stale: true, linearizable: true });
    let users = http::api_at(at, &request, timeout).await?;
    if users.iter().any(|user| user.access_key == name) {
        return Err(Failure::refused(format!(
            "user {name} exists, so nothing was changed; give --secret-from to replace its role and secrets, or delete it first"
        )));
    }
    Ok(())
}

/// Reads a user's secrets and returns them one per line.
fn read_secrets(path: &str, user: &str) -> Result<String, String> {
    crate::client::read_with(SecretFile::parse_token, path, output::warning)?.for_user(path, user)
}
