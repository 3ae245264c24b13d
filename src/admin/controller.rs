//! `/api/v1/controller`: the status of controlled groups, switchovers and imports.

use super::api::{ControllerView, ElectRequest, GroupResult, ImportRequest};
use super::authorize::Operator;
use super::error::ApiError;
use crate::controller::{Caller, Error};
use crate::node::RunningNode;
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupChange;
use storage::limits::NAME_BYTES_MAX;
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_millis(2500);

pub(super) async fn show(State(running): State<RunningNode>) -> Result<Json<ControllerView>, ApiError> {
    if !running.node.table().settings().enables_controller() && running.node.is_current() {
        return Ok(Json(ControllerView { enabled: false, groups: Vec::new() }));
    }
    let groups = running.service.controller.status(Instant::now() + TIMEOUT).await;
    Ok(Json(ControllerView { enabled: true, groups: groups.map_err(|error| failed(error, &running))? }))
}

pub(super) async fn elect(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ElectRequest { broker, id, force }): Json<ElectRequest>,
) -> Result<Json<GroupResult>, ApiError> {
    let caller = caller(&running, operator, &broker)?;
    let change = running.service.controller.elect(&broker, id, force, &caller).await;
    result(&running, broker, change)
}

pub(super) async fn import(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(ImportRequest { broker, source, dry_run }): Json<ImportRequest>,
) -> Result<Json<GroupResult>, ApiError> {
    let caller = caller(&running, operator, &broker)?;
    let change = running.service.controller.import(&broker, &source, dry_run, &caller).await;
    result(&running, broker, change)
}

fn caller(running: &RunningNode, operator: Operator, broker: &str) -> Result<Caller<'static>, ApiError> {
    if broker.is_empty() || broker.len() > NAME_BYTES_MAX {
        let why = format!("a broker name must have 1 to {NAME_BYTES_MAX} bytes");
        return Err(ApiError::refused(StatusCode::BAD_REQUEST, why));
    }
    let peer = operator.origin(&running.node).peer;
    // Tokens do not depend on the tables.
    Ok(Caller { peer, is_permitted: &|_| true, deadline: Instant::now() + TIMEOUT })
}

fn result(
    running: &RunningNode,
    broker: Name,
    change: Result<Option<GroupChange>, Error>,
) -> Result<Json<GroupResult>, ApiError> {
    let change = change.map_err(|error| failed(error, running))?;
    Ok(Json(GroupResult { broker, change: change.map(|change| change.to_string()) }))
}

fn failed(error: Error, running: &RunningNode) -> ApiError {
    match error {
        Error::Read(error) => ApiError::of_read(&error),
        Error::Propose(error) => ApiError::of_write(&error, &running.node),
        Error::Refused(why) => ApiError::refused(StatusCode::CONFLICT, why),
    }
}
