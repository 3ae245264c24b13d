//! `/api/v1/controller`: the status of controlled groups, switchovers, maintenance and imports.

use super::authorize::Operator;
use super::changed::Changed;
use super::error::ApiError;
use super::{fleet, names, replies};
use crate::api::{
    ControllerView, ElectRequest, GroupResult, ImportRequest, MaintenanceAction, MaintenanceRequest,
};
use crate::controller::{Caller, Error, Maintained, Manner, MissingTopics, Order, StatusQuery};
use crate::node::RunningNode;
use crate::security::access::Credential;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupChange;
use storage::directives::{ALL_GROUPS, Directive, check_reason};
use storage::limits::NAME_BYTES_MAX;
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_millis(2500);

pub(super) async fn show(
    State(running): State<RunningNode>,
    Extension(credential): Extension<Credential>,
    Query(query): Query<StatusQuery>,
) -> Result<Response, ApiError> {
    if !running.node.table().settings().enables_controller() && running.node.is_current() {
        return Ok(Json(ControllerView { enabled: false, groups: Vec::new() }).into_response());
    }
    let mut groups =
        running.service.controller.status(&query, Instant::now() + TIMEOUT).await.map_err(failed)?;
    if groups.iter().flat_map(|group| &group.replicas).any(|replica| !replica.alive) {
        let seen = fleet::observe_refusals(&running).await;
        for group in &mut groups {
            let refused = seen.refused_of(&group.broker);
            group.mark_refused(|address| refused.iter().any(|one| one.address == address));
        }
    }
    names::withhold_in_groups(&running, &credential, &mut groups);
    Ok(replies::json(|| ControllerView { enabled: true, groups }).await)
}

pub(super) async fn elect(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ElectRequest { broker, id, force, fence, allow_missing_topics, dry_run }): Json<ElectRequest>,
) -> Result<Changed<GroupResult>, ApiError> {
    let caller = caller(operator, &broker)?;
    let (controller, brokers) = (&running.service.controller, &*running.brokers);
    let failed = |error| failed_for(&running, &broker, id, error);
    let missing = if allow_missing_topics { MissingTopics::Allow } else { MissingTopics::Refuse };
    let manner = match (force, fence) {
        (true, _) => Manner::Forced,
        (false, true) => Manner::Fenced(missing),
        (false, false) => Manner::Immediate,
    };
    if dry_run {
        let (preview, risk) =
            controller.preview(brokers, &broker, id, manner, &caller).await.map_err(failed)?;
        let master = running.node.table().controlled_group(&broker).master;
        let would_change = preview.allowed && preview.winner != master;
        return Ok(Changed(would_change, GroupResult { broker, change: None, risk, preview: Some(preview) }));
    }
    if !matches!(manner, Manner::Fenced(_)) {
        let change = controller.elect(&broker, id, force, &caller).await.map_err(failed)?;
        return Ok(result(broker, change));
    }
    let (change, risk) =
        controller.switch_over(brokers, &broker, id, missing, &caller).await.map_err(failed)?;
    let Changed(changed, done) = result(broker, change);
    Ok(Changed(changed, GroupResult { risk, ..done }))
}

pub(super) async fn import(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ImportRequest { broker, source, dry_run }): Json<ImportRequest>,
) -> Result<Changed<GroupResult>, ApiError> {
    let caller = caller(operator, &broker)?;
    let change =
        running.service.controller.import(&broker, &source, dry_run, &caller).await.map_err(failed)?;
    Ok(result(broker, change))
}

pub(super) async fn maintain(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(MaintenanceRequest { action, broker, id, reason, undo, dry_run }): Json<MaintenanceRequest>,
) -> Result<Changed<Maintained>, ApiError> {
    let invalid = |why| ApiError::refused(StatusCode::BAD_REQUEST, why);
    check_reason(reason.as_deref().unwrap_or_default()).map_err(invalid)?;
    let directive = match (action, id) {
        (MaintenanceAction::Pause, None) => Directive::Pause,
        (MaintenanceAction::Exclude, Some(id)) => Directive::Exclude(id),
        (MaintenanceAction::PrepareStop, Some(id)) => Directive::Stop(id),
        _ => return Err(invalid("give an id with exclude and prepareStop, but not with pause".to_owned())),
    };
    let order = Order { reason, is_dry_run: dry_run, ..Order::new(directive, undo) };
    running
        .service
        .controller
        .maintain(&*running.brokers, &broker, order, &caller(operator, &broker)?)
        .await
        .map(|done| Changed(done.change.is_some(), done))
        .map_err(|error| failed_for(&running, &broker, id, error))
}

fn caller(operator: Operator, broker: &str) -> Result<Caller<'static>, ApiError> {
    if broker.is_empty() || broker.len() > NAME_BYTES_MAX {
        let why = format!("a broker name must have 1 to {NAME_BYTES_MAX} bytes");
        return Err(ApiError::refused(StatusCode::BAD_REQUEST, why));
    }
    let peer = operator.0;
    // The token was checked behind a read barrier.
    Ok(Caller { peer, is_permitted: &|_| true, deadline: Instant::now() + TIMEOUT })
}

fn result(broker: Name, change: Option<GroupChange>) -> Changed<GroupResult> {
    let change = change.map(|change| change.to_string());
    Changed(change.is_some(), GroupResult { broker, change, risk: None, preview: None })
}

/// Like [`failed`], for a request about a group, or about one of its replicas.
fn failed_for(running: &RunningNode, broker: &str, id: Option<i64>, error: Error) -> ApiError {
    let table = running.node.table();
    let group = table.controlled_group(broker);
    let exists = !group.is_absent() && id.is_none_or(|id| group.address(id).is_some());
    failed(error).not_found_unless(exists || broker == ALL_GROUPS || !table.is_controller())
}

fn failed(error: Error) -> ApiError {
    match error {
        Error::Read(error) => ApiError::of_read(&error),
        Error::Propose(error) => ApiError::of_write(&error),
        Error::Refused(why) => ApiError::refused(StatusCode::CONFLICT, why),
    }
}
