//! The internals that this project's tests and benchmarks use, and the real node on simulated storage and networks.
//! Not API.

pub use crate::api::HistoryView;
pub use crate::config::NodeConfig;
pub use crate::config::upstream::UpstreamSettings;
pub use crate::controller::Brokers;
pub use crate::namesrv::handlers::NodeSettings;
pub use crate::namesrv::{min_broker_id, service};
pub use crate::node::data_directory::{SharedLevel, directory_with_space};
pub use crate::node::{Listeners, RunError, RunningNode};
pub use crate::remoting::request_kinds::CODES;
pub use crate::remoting::{broker_requests, protocol, wire};
pub use crate::rocketmq_port::port::{ClientListener, ClientPort};
pub use crate::rocketmq_port::{ClientStream, DeadPeer, Listening, Port};
pub use crate::run::assembly::{Assembled, Parts};
pub use crate::run::background::Outbox;
pub use crate::security::{access, credentials};

use crate::config::given_settings::{News, OwnSettings};
use crate::controller::{Caller, Order, StatusQuery};
use crate::http_port::fleet;
use crate::run::Host;
use crate::run::assembly::{self, Machine};
use crate::run::consensus_runtime::ConsensusRuntime;
use crate::run::jobs::given_settings;
use crate::security::credentials::Credentials;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use storage::command::{Lines, Name};
use storage::directives::Directive;
use tokio::sync::watch;
use tokio::time::Instant;

/// Runs a node on real files and sockets until `shutdown` resolves, without the checks of `serve`. Calls `started` once
/// all components are running.
///
/// # Errors
/// The node failed to start or had to stop.
pub async fn run(
    config: NodeConfig,
    listeners: Listeners,
    shutdown: impl Future<Output = ()> + Send,
    started: impl FnOnce(&RunningNode) + Send,
) -> Result<(), RunError> {
    run_boxed(config, listeners, Box::pin(shutdown), Box::new(started)).await
}

/// Each calling crate compiles a generic function, so this keeps the server in this one.
#[inline(never)]
fn run_boxed<'a>(
    config: NodeConfig,
    listeners: Listeners,
    shutdown: BoxFuture<'a, ()>,
    started: Box<dyn FnOnce(&RunningNode) + Send + 'a>,
) -> BoxFuture<'a, Result<(), RunError>> {
    Box::pin(async move {
        let credentials =
            Credentials::load(&config.credentials, &mut Vec::new()).map_err(RunError::Refused)?;
        let node = crate::run::start(Host::default(), config, Arc::new(credentials), listeners).await?;
        started(node.running());
        node.run_until(shutdown).await
    })
}

/// Starts a node without an HTTP port or TLS, on the caller's single-threaded runtime.
///
/// # Errors
/// Raft cannot open the storage.
pub async fn assemble(config: &NodeConfig, parts: Parts<impl ClientPort>) -> Result<Assembled, RunError> {
    let machine = Machine {
        credentials: Arc::new(Credentials::unencrypted()),
        http_address: None,
        disk_free_bytes: watch::channel(None).1,
        spare_files: usize::MAX,
        consensus: &ConsensusRuntime::start(None)?,
    };
    assembly::assemble(config, parts, machine).await
}

/// Reports the cluster settings that a node has just started with, as `serve` does.
pub async fn report_settings(running: RunningNode, lines: Lines) {
    let given = OwnSettings { news: News::FirstRecord(lines.clone()), lines, invalid: Vec::new() };
    given_settings::bring_in(&running, None, given).await;
}

/// Returns a node's alerts without asking its liveness tracker, which would advance that clock and so change a
/// simulated run. The guard's alert therefore follows the tables, and refused plain masters are left out.
#[must_use]
pub fn peek_alerts(running: &RunningNode) -> Vec<raft::Alert> {
    let (table, mut alerts) = (running.node.table(), running.node.alerts());
    let guard = |_| raft::Alert::new(&raft::AlertKey::EvictionGuard, "the guard is active".to_owned());
    alerts.extend(table.eviction_guard().map(guard));
    if running.node.is_current() {
        alerts.extend(running.service.controller.recorded_summary(&table).alerts(|_, _| true));
    }
    alerts
}

/// Returns what `status` gets from this node: its alerts, and each mark with its broker name.
pub async fn alerts_and_marks(running: &RunningNode) -> (Vec<raft::Alert>, Vec<(Name, &'static str)>) {
    let seen = fleet::observe(running).await;
    let groups = fleet::groups(running, &running.node.table(), &seen);
    let marks =
        groups.iter().flat_map(|group| group.marks.iter().map(|mark| (group.broker.clone(), mark.text())));
    (running.alerts(), marks.collect())
}

/// Drains a node, as `POST /api/v1/drain` does.
///
/// # Errors
/// No other node is ready, or the node still leads.
pub async fn drain(running: &RunningNode, force: bool) -> Result<(), String> {
    running.drain(force, "test".into()).await
}

/// Undoes [`drain`].
pub async fn undrain(running: &RunningNode) {
    running.undrain("test".into()).await;
}

/// Counts the brokers that answered this node's last probe, as the metric does.
#[must_use]
pub fn brokers_answering(running: &RunningNode) -> usize {
    running.liveness.brokers_answering()
}

/// Runs `controller elect`.
///
/// # Errors
/// The election was refused, or its outcome is unknown.
pub async fn elect(running: &RunningNode, broker: &Name, id: Option<i64>, force: bool) -> Result<(), String> {
    if !force {
        return switch_over(running, broker, id).await.map(drop);
    }
    let result = running.service.controller.elect(broker, id, force, &operator()).await;
    result.map(drop).map_err(|error| error.to_string())
}

/// Runs `controller elect` without `--force`, and returns its warning.
///
/// # Errors
/// The election was refused, or its outcome is unknown.
pub async fn switch_over(
    running: &RunningNode,
    broker: &Name,
    id: Option<i64>,
) -> Result<Option<String>, String> {
    let (controller, brokers) = (&running.service.controller, &*running.brokers);
    let result = controller
        .switch_over(brokers, broker, id, crate::controller::MissingTopics::Refuse, &operator())
        .await;
    result.map(|(_, risk)| risk).map_err(|error| error.to_string())
}

/// Imports a group. `source` is the field of that name in `POST /api/v1/controller/import`.
///
/// # Errors
/// The import was refused, or its outcome is unknown.
pub async fn import(running: &RunningNode, broker: &Name, source: serde_json::Value) -> Result<(), String> {
    let source = serde_json::from_value(source).map_err(|error| error.to_string())?;
    let result = running.service.controller.import(broker, &source, false, &operator()).await;
    result.map(drop).map_err(|error| error.to_string())
}

/// Gives or withdraws a directive, as `POST /api/v1/controller/maintenance` does.
///
/// # Errors
/// It was refused, or its outcome is unknown.
pub async fn maintain(
    running: &RunningNode,
    broker: &Name,
    directive: Directive,
    is_undo: bool,
) -> Result<(), String> {
    let result = running
        .service
        .controller
        .maintain(&*running.brokers, broker, Order::new(directive, is_undo), &operator())
        .await;
    result.map(drop).map_err(|error| error.to_string())
}

/// Returns a group's `problem.code` in `GET /api/v1/controller`.
///
/// # Errors
/// The node has no status.
pub async fn problem(running: &RunningNode, broker: &str) -> Result<Option<String>, String> {
    Ok(problem_with_text(running, broker).await?.map(|(code, _)| code))
}

/// Like [`problem`], with `problem.text`.
///
/// # Errors
/// The node has no status.
pub async fn problem_with_text(
    running: &RunningNode,
    broker: &str,
) -> Result<Option<(String, String)>, String> {
    let query = StatusQuery { broker: Some(broker.into()), ..StatusQuery::default() };
    let groups = running.service.controller.status(&query, operator().deadline).await;
    let problem = groups.map_err(|error| error.to_string())?.pop().and_then(|group| group.problem);
    Ok(problem.map(|problem| (problem.code, problem.text)))
}

fn operator() -> Caller<'static> {
    Caller {
        peer: "test".into(),
        is_permitted: &|_| true,
        deadline: Instant::now() + Duration::from_millis(2_500),
    }
}
