//! `/api/v1/users`: lists and changes the users of the RocketMQ port. Responses never contain secrets.

use super::authorize::Operator;
use super::browse::ask_all;
use super::changed::Changed;
use super::error::ApiError;
use super::lists::Lookup;
use crate::api::{Freshness, IdentityView, MemberAnswer, UserChangeRequest, UserView};
use crate::node::RunningNode;
use crate::security::access::{AclMode, Credential, Proof};
use crate::security::credentials::secrets::SecretFile;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::cluster_version::Feature;
use storage::command::{ReplaceUser, SetUser};
use storage::limits::USER_KEY_BYTES_MAX;
use storage::user::{Secret, User};
use storage::{Change, Outcome, RouteInfo};
use tokio::time::Instant;

/// Timeout for proposing a change.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2500);
/// How long the list waits for what the other members know.
const USES_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn list(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
    Query(freshness): Query<Freshness>,
) -> Result<Json<Vec<UserView>>, ApiError> {
    let mut users = views(&*freshness.table(&running).await?);
    let answers = ask_all(&running, &Lookup::SecretUses {}, &caller, Instant::now() + USES_TIMEOUT).await;
    let uses: Vec<BTreeMap<String, Vec<Option<u64>>>> =
        answers.into_iter().filter_map(|member| serde_json::from_value(member.answer?).ok()).collect();
    for user in &mut users {
        let last =
            |secret| uses.iter().filter_map(|seen| *seen.get(&user.access_key)?.get::<usize>(secret)?).max();
        user.last_used_unix_ms = (0..user.secret_count).map(last).collect();
    }
    Ok(Json(users))
}

pub(super) async fn tokens(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
) -> Json<Vec<MemberAnswer<Value>>> {
    Json(ask_all(&running, &Lookup::Tokens {}, &caller, Instant::now() + USES_TIMEOUT).await)
}

pub(super) async fn identity(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
) -> Json<IdentityView> {
    let role = caller.role(&running.node.table());
    let user = if let Credential::OfUser(name, _) = caller { Some(name.into()) } else { None };
    Json(IdentityView { user, role })
}

fn views(table: &RouteInfo) -> Vec<UserView> {
    let views = table.users().map(|(key, user)| UserView {
        access_key: key.to_string(),
        role: user.role,
        operator: false,
        secret_count: user.secrets.len(),
        last_used_unix_ms: Vec::new(),
    });
    views.collect()
}

pub(super) async fn change(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(request): Json<UserChangeRequest>,
) -> Result<Changed<Vec<UserView>>, ApiError> {
    let change = plan(&running, request).await?;
    let done = running.commit(operator.0, change.clone(), Instant::now() + CHANGE_TIMEOUT).await;
    let outcome = done.map_err(|error| ApiError::of_write(&error))?.outcome;
    let table = running.node.table();
    check_outcome(&change, &outcome, &table)?;
    Ok(Changed::by(&outcome, views(&table)))
}

/// Fails if the tables have ignored a change. `table` is the state after it.
pub(super) fn check_outcome(change: &Change, outcome: &Outcome, table: &RouteInfo) -> Result<(), ApiError> {
    match (change, outcome) {
        (Change::SetUser(SetUser { access_key: key, user: None, .. }), Outcome::Done { changed: false }) => {
            // A misspelled name must not look like a successful revocation.
            existing(table, key)?;
            let is_closed = table.access_policy().is_some_and(|policy| policy.mode == AclMode::Enforce);
            let open_to = if is_closed { "nobody" } else { "all" };
            Err(conflict(format!(
                "{key} is the last user, and without any the port is open to {open_to}: add another first, or use --force"
            )))
        }
        (Change::ReplaceUser(replace), Outcome::Outdated) => Err(conflict(format!(
            "someone else has just changed the user {}, so nothing was changed; see `raft-namesrv users list`",
            replace.access_key
        ))),
        _ => Ok(()),
    }
}

/// Returns the change that a request asks for.
pub(super) async fn plan(running: &RunningNode, request: UserChangeRequest) -> Result<Change, ApiError> {
    let set = |access_key: String, user, force| {
        check_name(&access_key).map_err(invalid)?;
        Ok(Change::SetUser(SetUser { access_key: access_key.into(), user, force }))
    };
    match request {
        UserChangeRequest::Delete { access_key, force } => set(access_key, None, force),
        UserChangeRequest::Put { access_key, role, secrets } => {
            let secrets = parse_secrets(&access_key, &secrets, &running.node.table()).map_err(invalid)?;
            set(access_key, Some(User { role, secrets }), false)
        }
        UserChangeRequest::SetRole { access_key, role } => {
            replace(running, &access_key, |user| Ok(User { role, ..user.clone() })).await
        }
        UserChangeRequest::Rotate { access_key, secret } => {
            let added = parse_secrets(&access_key, &secret, &running.node.table()).map_err(invalid)?;
            replace(running, &access_key, |user| match (&user.secrets[..], &added[..]) {
                ([old], [new]) if old != new => Ok(User { role: user.role, secrets: vec![old.clone(), new.clone()] }),
                ([_], _) => Err(invalid("give one secret, which the user does not have yet".to_owned())),
                _ => Err(conflict(format!(
                    "{access_key} has two secrets already. Keep the second with `users rotate --finish`, or the one in a token \
                     file with `users put --secret-from FILE`"
                ))),
            })
            .await
        }
        UserChangeRequest::FinishRotation { access_key } => {
            replace(running, &access_key, |user| match &user.secrets[..] {
                [_, new] => Ok(User { role: user.role, secrets: vec![new.clone()] }),
                _ => Err(conflict(format!("{access_key} has only one secret; `users rotate` adds a second"))),
            })
            .await
        }
    }
}

/// Returns a change that applies only to the user as it is now.
async fn replace(
    running: &RunningNode,
    access_key: &str,
    edit: impl FnOnce(&User) -> Result<User, ApiError>,
) -> Result<Change, ApiError> {
    let table = Freshness::CURRENT.table(running).await?;
    if !table.cluster_version().has(Feature::UserReplacements) {
        return Err(conflict(UserChangeRequest::NEEDS_UPGRADE.to_owned()));
    }
    let before = existing(&table, access_key)?.clone();
    Ok(Change::ReplaceUser(Box::new(ReplaceUser {
        access_key: access_key.into(),
        after: edit(&before)?,
        before,
    })))
}

fn existing<'t>(table: &'t RouteInfo, access_key: &str) -> Result<&'t User, ApiError> {
    let missing = || conflict(format!("there is no user {access_key}")).not_found_unless(false);
    Ok(table.user(access_key).ok_or_else(missing)?.1)
}

fn parse_secrets(access_key: &str, text: &str, table: &RouteInfo) -> Result<Vec<Secret>, String> {
    let file = SecretFile::parse_plain("the user", text)?;
    file.check_for_user("the user")?;
    if file.secrets.iter().any(|secret| secret.expose().len() > USER_KEY_BYTES_MAX) {
        return Err(format!("a secret key must have at most {USER_KEY_BYTES_MAX} bytes"));
    }
    let is_token = |secret: &Secret| {
        let secret = String::from_utf8_lossy(secret.expose());
        secret.starts_with(&format!("{access_key}:")) || Proof::of_token(&secret, table).is_some()
    };
    if file.secrets.iter().any(is_token) {
        return Err("a secret is a whole token, NAME:SECRET; give only what follows the name".to_owned());
    }
    Ok(file.secrets)
}

fn check_name(access_key: &str) -> Result<(), String> {
    let is_plain = access_key.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'?');
    if !is_plain || !(1..=USER_KEY_BYTES_MAX).contains(&access_key.len()) {
        return Err(format!(
            "an access key must have 1 to {USER_KEY_BYTES_MAX} ASCII characters, without spaces and '?'"
        ));
    }
    Ok(())
}

fn invalid(why: String) -> ApiError {
    ApiError::refused(StatusCode::BAD_REQUEST, why)
}

fn conflict(why: String) -> ApiError {
    ApiError::refused(StatusCode::CONFLICT, why)
}
