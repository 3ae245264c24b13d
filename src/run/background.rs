//! The tasks that run as long as the node.

use super::{publication, settings_mismatch};
use crate::admin::{self, cluster_events, drain, member_status};
use crate::namesrv::{event_log, min_broker_id, notices};
use crate::node::{NodeConfig, RunningNode};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use std::sync::Arc;
use storage::command::Name;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

/// Background tasks, aborted on drop.
pub(super) struct BackgroundTasks {
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl BackgroundTasks {
    /// Spawns the tasks for readiness, broker notifications, the event log, the settings check and the admin
    /// API.
    pub(super) fn start(
        running: &RunningNode,
        config: &NodeConfig,
        http: Option<TcpListener>,
        questions: member_status::Questions,
    ) -> Self {
        let service = Arc::clone(&running.service);
        let counters = Arc::clone(&running.notices);
        let serialization = config.server.serialization;
        let (notices, following) = min_broker_id::follow(&running.node, Arc::clone(&counters));
        let signer = Arc::clone(&service);
        let sign = move |(address, command): (Name, _)| (address.clone(), signer.sign_for(&address, command));
        let mut tasks = vec![
            tokio::spawn(async move { service.follow().await }),
            tokio::spawn(following),
            tokio::spawn(Arc::clone(&running.credentials).follow(peer_address(running, config))),
            tokio::spawn(publication::keep_published(running.clone())),
            tokio::spawn(cluster_events::keep_recorded(running.clone())),
            tokio::spawn(questions.answer_all(running.clone())),
            tokio::spawn(drain::resign_while_drained(running.clone())),
            tokio::spawn(notices::send_each(
                "min-broker-id",
                min_broker_id::all_requests(notices).map(sign.clone()),
                serialization,
                running.credentials.notices.clone(),
                config.notice_connections_max,
                counters,
            )),
            tokio::spawn(event_log::log_events(running.node.clone(), Arc::clone(&running.conflicts))),
            tokio::spawn(event_log::log_kv_sizes(running.node.clone())),
            tokio::spawn(settings_mismatch::warn_once(
                running.node.clone(),
                Arc::clone(&running.service),
                config.bootstrap.clone(),
            )),
        ];
        if let Some(mut role_notices) = running.service.take_role_notices() {
            tasks.push(tokio::spawn(notices::send_each(
                "role",
                stream::poll_fn(move |cx| role_notices.poll_recv(cx)).map(sign),
                serialization,
                running.credentials.notices.clone(),
                config.notice_connections_max,
                Arc::clone(&running.role_notices),
            )));
        }
        if let Some(http) = http {
            tasks.push(tokio::spawn(admin::serve(http, running.clone(), config.clone())));
        }
        Self { tasks: tasks.into_iter().map(AbortOnDropHandle::new).collect() }
    }

    /// Aborts the tasks, and waits until they are dropped. One of them owns the HTTP port.
    pub(super) async fn stop(&mut self) {
        self.tasks.iter().for_each(AbortOnDropHandle::abort);
        join_all(self.tasks.drain(..)).await;
    }
}

/// This node's address in `members`, falling back to the cluster's membership.
fn peer_address(running: &RunningNode, config: &NodeConfig) -> impl Fn() -> Option<String> + use<> {
    let node = running.node.clone();
    let id = config.node_id;
    let listed = config.members.iter().find(|member| member.id == id).cloned();
    move || {
        let recorded =
            || node.status().members.into_iter().map(|known| known.member).find(|member| member.id == id);
        listed.clone().or_else(recorded).map(|member| member.address)
    }
}
