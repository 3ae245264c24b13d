//! `/api/v1/controller`: the status of controlled groups, switchovers, maintenance and imports.

use super::api::{
    ControllerView, ElectRequest, GroupResult, ImportRequest, MaintenanceAction, MaintenanceRequest,
};
use super::authorize::Operator;
use super::broker_queries::{self, BrokerSettings};
use super::error::ApiError;
use super::fence_probe;
use crate::controller::{Caller, Error, Maintained, Order};
use crate::node::RunningNode;
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use futures_util::future::{FutureExt, join};
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupChange;
use storage::directives::{Directive, check_reason};
use storage::limits::NAME_BYTES_MAX;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const TIMEOUT: Duration = Duration::from_millis(2500);

pub(super) async fn show(State(running): State<RunningNode>) -> Result<Json<ControllerView>, ApiError> {
    if !running.node.table().settings().enables_controller() && running.node.is_current() {
        return Ok(Json(ControllerView { enabled: false, groups: Vec::new() }));
    }
    let groups = running.service.controller.status(Instant::now() + TIMEOUT).await;
    Ok(Json(ControllerView { enabled: true, groups: groups.map_err(failed)? }))
}

pub(super) async fn elect(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ElectRequest { broker, id, force, fence, dry_run }): Json<ElectRequest>,
) -> Result<Json<GroupResult>, ApiError> {
    let caller = caller(operator, &broker)?;
    let (controller, fence) = (&running.service.controller, fence && !force);
    if !fence && !dry_run {
        let change = controller.elect(&broker, id, force, &caller).await;
        return result(broker, change);
    }
    let settings = broker_queries::master_settings(&running, &broker).await;
    if dry_run {
        let preview = controller.preview(&broker, id, force, &caller).await.map_err(failed)?;
        let risk = risk(fence && preview.is_fenceable, settings);
        return Ok(Json(GroupResult { broker, change: None, risk, preview: Some(preview) }));
    }
    let reaction = settings.as_ref().map(|master| master.reaction).unwrap_or_default();
    let baseline = fence_probe::baseline(&running, &broker).await;
    let done = CancellationToken::new();
    let switching = controller.switch_over(&broker, id, reaction, &caller).inspect(|_| done.cancel());
    let (ended, ()) = join(switching, fence_probe::run(&running, &broker, baseline, &caller, &done)).await;
    let (change, is_fenced) = ended.map_err(failed)?;
    let Some(change) = change else { return result(broker, Ok(None)) };
    if is_fenced {
        let min_in_sync =
            broker_queries::master_settings(&running, &broker).await.map_or(1, |winner| winner.min_in_sync);
        if !controller.await_service(&broker, min_in_sync).await {
            let why =
                format!("{change}. It does not accept messages yet; see `raft-namesrv controller status`");
            return Err(ApiError::refused(StatusCode::CONFLICT, why));
        }
    }
    Ok(Json(GroupResult {
        broker,
        change: Some(change.to_string()),
        risk: risk(is_fenced, settings),
        preview: None,
    }))
}

fn risk(is_fenced: bool, master: Option<BrokerSettings>) -> Option<String> {
    let why = match master {
        _ if !is_fenced => "no master is fenced",
        None => "the master did not tell whether it has allAckInSyncStateSet=true, which the fence needs",
        Some(master) if master.awaits_whole_set => return None,
        Some(_) => "the master lacks allAckInSyncStateSet=true, which the fence needs",
    };
    Some(format!("acknowledged messages can be lost: {why}"))
}

pub(super) async fn import(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ImportRequest { broker, source, dry_run }): Json<ImportRequest>,
) -> Result<Json<GroupResult>, ApiError> {
    let caller = caller(operator, &broker)?;
    let change = running.service.controller.import(&broker, &source, dry_run, &caller).await;
    result(broker, change)
}

pub(super) async fn maintain(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(MaintenanceRequest { action, broker, id, reason, undo, dry_run }): Json<MaintenanceRequest>,
) -> Result<Json<Maintained>, ApiError> {
    let invalid = |why| ApiError::refused(StatusCode::BAD_REQUEST, why);
    check_reason(reason.as_deref().unwrap_or_default()).map_err(invalid)?;
    let directive = match (action, id) {
        (MaintenanceAction::Pause, None) => Directive::Pause,
        (MaintenanceAction::Exclude, Some(id)) => Directive::Exclude(id),
        (MaintenanceAction::PrepareStop, Some(id)) => Directive::Stop(id),
        _ => return Err(invalid("give an id with exclude and prepareStop, but not with pause".to_owned())),
    };
    let mut order = Order { reason, is_dry_run: dry_run, ..Order::new(directive, undo) };
    if matches!(directive, Directive::Stop(_)) && !undo {
        order.min_in_sync =
            broker_queries::master_settings(&running, &broker).await.map(|master| master.min_in_sync);
    }
    running
        .service
        .controller
        .maintain(&broker, &order, &caller(operator, &broker)?)
        .await
        .map(Json)
        .map_err(failed)
}

fn caller(operator: Operator, broker: &str) -> Result<Caller<'static>, ApiError> {
    if broker.is_empty() || broker.len() > NAME_BYTES_MAX {
        let why = format!("a broker name must have 1 to {NAME_BYTES_MAX} bytes");
        return Err(ApiError::refused(StatusCode::BAD_REQUEST, why));
    }
    let peer = operator.0;
    // Tokens do not depend on the tables.
    Ok(Caller { peer, is_permitted: &|_| true, deadline: Instant::now() + TIMEOUT })
}

fn result(broker: Name, change: Result<Option<GroupChange>, Error>) -> Result<Json<GroupResult>, ApiError> {
    let change = change.map_err(failed)?;
    Ok(Json(GroupResult {
        broker,
        change: change.map(|change| change.to_string()),
        risk: None,
        preview: None,
    }))
}

fn failed(error: Error) -> ApiError {
    match error {
        Error::Read(error) => ApiError::of_read(&error),
        Error::Propose(error) => ApiError::of_write(&error),
        Error::Refused(why) => ApiError::refused(StatusCode::CONFLICT, why),
    }
}
