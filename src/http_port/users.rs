//! `/api/v1/users`: lists and changes the users of the RocketMQ port. Responses never contain secrets.

use super::authorize::Operator;
use super::browse::ask_all;
use super::error::ApiError;
use super::lists::Lookup;
use crate::api::{Freshness, UserChangeRequest, UserView};
use crate::node::RunningNode;
use crate::security::access::{AclMode, Credential, Proof};
use crate::security::credentials::secrets::SecretFile;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::SetUser;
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
    let Json(mut users) = views(&*freshness.table(&running).await?);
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

fn views(table: &RouteInfo) -> Json<Vec<UserView>> {
    let views = table.users().map(|(key, user)| UserView {
        access_key: key.to_string(),
        role: user.role,
        operator: false,
        secret_count: user.secrets.len(),
        last_used_unix_ms: Vec::new(),
    });
    Json(views.collect())
}

pub(super) async fn change(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(request): Json<UserChangeRequest>,
) -> Result<Json<Vec<UserView>>, ApiError> {
    let set = parse(request, &running.node.table())
        .map_err(|why| ApiError::refused(StatusCode::BAD_REQUEST, why))?;
    set_user(&running, operator, set).await?;
    Ok(views(&running.node.table()))
}

async fn set_user(running: &RunningNode, operator: Operator, set: SetUser) -> Result<(), ApiError> {
    let node = &running.node;
    let key = set.access_key.clone();
    let deletes = set.user.is_none();
    let done = running
        .commit(operator.0, Change::SetUser(set), Instant::now() + CHANGE_TIMEOUT)
        .await
        .map_err(|error| ApiError::of_write(&error))?;
    let conflict = |message| Err(ApiError::refused(StatusCode::CONFLICT, message));
    if !deletes || done.outcome == (Outcome::Done { changed: true }) {
        Ok(())
    } else if node.table().user(&key).is_some() {
        let table = node.table();
        let is_closed = table.access_policy().is_some_and(|policy| policy.mode == AclMode::Enforce);
        let open_to = if is_closed { "nobody" } else { "all" };
        conflict(format!(
            "{key} is the last user, and without any the port is open to {open_to}: add another first, or use --force"
        ))
    } else {
        // A misspelled name must not look like a successful revocation.
        conflict(format!("there is no user {key}")).map_err(|error| error.not_found_unless(false))
    }
}

fn parse(request: UserChangeRequest, table: &RouteInfo) -> Result<SetUser, String> {
    let (access_key, user, force) = match request {
        UserChangeRequest::Delete { access_key, force } => (access_key, None, force),
        UserChangeRequest::Put { access_key, role, secrets } => {
            let file = SecretFile::parse_plain("the user", &secrets)?;
            file.check_for_user("the user")?;
            let secrets = file.secrets;
            if secrets.iter().any(|secret| secret.expose().len() > USER_KEY_BYTES_MAX) {
                return Err(format!("a secret key must have at most {USER_KEY_BYTES_MAX} bytes"));
            }
            let is_token = |secret: &Secret| {
                let secret = String::from_utf8_lossy(secret.expose());
                secret.starts_with(&format!("{access_key}:")) || Proof::of_token(&secret, table).is_some()
            };
            if secrets.iter().any(is_token) {
                return Err(
                    "a secret is a whole token, NAME:SECRET; give only what follows the name".to_owned()
                );
            }
            (access_key, Some(User { role, secrets }), false)
        }
    };
    let is_plain = access_key.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'?');
    if !is_plain || !(1..=USER_KEY_BYTES_MAX).contains(&access_key.len()) {
        return Err(format!(
            "an access key must have 1 to {USER_KEY_BYTES_MAX} ASCII characters, without spaces and '?'"
        ));
    }
    Ok(SetUser { access_key: access_key.into(), user, force })
}
