//! Shows the settings, and changes the access settings.

use super::authorize::Operator;
use super::changed::Changed;
use super::error::ApiError;
use crate::api::{AccessSetting, ClusterSetting, ConfigView, Freshness, NodeSetting, SettingsView};
use crate::config::{self, parse_access};
use crate::namesrv::handlers::NodeSettings;
use crate::node::RunningNode;
use crate::security::access::{AccessPolicy, AclMode};
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use std::time::Duration;
use storage::access::{ACCESS_SETTINGS, MODE_KEY};
use storage::command::UpdateSettings;
use storage::settings::{SettingKind, Settings, default_value, replicated_settings};
use storage::{Change, RouteInfo};
use tokio::time::Instant;

/// Timeout for proposing a change.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2500);

/// The cluster settings that have an effect, and the node settings that code 319 reports to any client.
pub(super) fn list(table: &RouteInfo, own: &NodeSettings) -> SettingsView {
    let mut now = table.setting_values();
    let access = config::settings().filter(|setting| ACCESS_SETTINGS.contains(&setting.key));
    let others = replicated_settings().map(|setting| (setting.name, setting.help.unwrap_or_default()));
    let cluster =
        access.map(|setting| (setting.key, setting.help)).chain(others).filter_map(|(name, help)| {
            let (value, default) = (Some(now.remove(name)?), default_value(name)?);
            Some(ClusterSetting { name: name.to_owned(), value, default, help: help.to_owned() })
        });
    let set = own.shown.iter().filter(|(_, value)| !value.is_empty());
    let node = set.map(|(name, value)| NodeSetting { name: name.to_string(), value: value.to_string() });
    SettingsView { cluster: cluster.collect(), node: node.collect() }
}

/// Returns the settings that have an effect. Java's other keys are omitted, because some hold passwords.
pub(super) async fn config(State(running): State<RunningNode>) -> Json<ConfigView> {
    let table = running.node.table();
    let mut cluster = table.setting_values();
    cluster.retain(|key, _| Settings::kind(key) != SettingKind::WithoutEffect);
    let mut node = running.reported.shown_settings.clone();
    node.extend(AccessPolicy::properties(&running.server.access().policy(&table)));
    Json(ConfigView { node, cluster })
}

pub(super) async fn set_access(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(setting): Json<AccessSetting>,
) -> Result<Changed<AccessSetting>, ApiError> {
    let (stored, change) = plan(&running, setting).await?;
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let done =
        running.commit(operator.0, change, deadline).await.map_err(|error| ApiError::of_write(&error))?;
    Ok(Changed::by(&done.outcome, stored))
}

/// Returns the setting as it would be stored, and the change that stores it.
pub(super) async fn plan(
    running: &RunningNode,
    AccessSetting { name, value }: AccessSetting,
) -> Result<(AccessSetting, Change), ApiError> {
    let (value, _) =
        parse_access(&name, &value).map_err(|why| ApiError::refused(StatusCode::BAD_REQUEST, why))?;
    if name == MODE_KEY && value == AclMode::Enforce.as_str() {
        // The first user may have been added at another node a moment ago.
        if Freshness::CURRENT.table(running).await?.user_count() == 0 {
            let why = "there is no user, so every broker and client would be refused; add one with `raft-namesrv users put`";
            return Err(ApiError::refused(StatusCode::CONFLICT, why.to_owned()));
        }
    }
    let change = Change::UpdateAccess(UpdateSettings { properties: vec![((&name).into(), (&value).into())] });
    Ok((AccessSetting { name, value }, change))
}
