//! Starts the tasks that run beside the RocketMQ port. `docs/architecture.md` says what each does.

use super::jobs::first_writes::FirstWrites;
use super::jobs::{
    acl_modes, broker_probes, closed_ports, host_limits, left_behind, publication, sole_sessions,
};
use crate::config::NodeConfig;
use crate::controller::Notice;
use crate::http_port;
use crate::limits::PROBED_BROKERS_MAX;
use crate::liveness::ProbeOptions;
use crate::namesrv::min_broker_id::{self, MinBrokerIdNotice};
use crate::namesrv::{event_log, notices};
use crate::node::data_directory::Watches;
use crate::node::peer_queries::Questions;
use crate::node::{RunningNode, cluster_events};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use raft::util::{Supervisor, join_all};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::mpsc::Receiver;
use tokio_util::task::AbortOnDropHandle;

/// Returns a task that takes the min-broker-id notices and the controller's.
pub type Outbox =
    Box<dyn FnOnce(Receiver<MinBrokerIdNotice>, Receiver<Notice>) -> BoxFuture<'static, ()> + Send>;

/// Background tasks, aborted on drop. One that ends unexpectedly fails the node.
pub(super) struct BackgroundTasks {
    supervisor: Supervisor,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl BackgroundTasks {
    pub(super) fn new(node: &raft::Node) -> Self {
        Self { supervisor: node.supervisor().clone(), tasks: Vec::new() }
    }

    /// Starts the tasks of every node, also a simulated one. The probes of brokers may open `spare_files`.
    pub(super) fn of_node(
        running: &RunningNode,
        config: &NodeConfig,
        questions: Questions,
        outbox: Option<Outbox>,
        spare_files: usize,
        upstream: Option<impl Future<Output = ()> + Send + 'static>,
    ) -> Self {
        let (node, service) = (&running.node, Arc::clone(&running.service));
        let (min_broker_ids, following) =
            min_broker_id::follow(node, running.liveness.clone(), Arc::clone(&running.counters.notices));
        let mut tasks = Self::new(node);
        tasks.spawn("readiness and controller", async move { service.follow().await });
        tasks.spawn("min-broker-id changes", following);
        tasks.spawn("address publication", publication::keep_published(running.clone()));
        tasks.spawn("cluster events", cluster_events::keep_recorded(running.clone()));
        tasks.spawn("peer queries", questions.answer_all(running.clone(), http_port::answer_lookup));
        tasks.spawn("sole sessions", sole_sessions::keep_reviewed(running.clone()));
        tasks.spawn("left behind", left_behind::watch(running.clone()));
        tasks.spawn("drain", running.clone().resign_while_drained());
        tasks.spawn(
            "event log",
            event_log::log_events(
                node.clone(),
                Arc::clone(&running.counters.conflicts),
                Arc::clone(&running.reported.lost_topics),
            ),
        );
        tasks.spawn("KV sizes", event_log::log_kv_sizes(node.clone()));
        let (controller, brokers) = (Arc::clone(&running.service.controller), Arc::clone(&running.brokers));
        tasks.spawn("questions to brokers", async move { controller.question_brokers(&*brokers).await });
        // Only the first call returns them, and this is it.
        match (running.service.take_role_notices(), outbox) {
            (Some(roles), Some(outbox)) => tasks.spawn("outbox", outbox(min_broker_ids, roles)),
            (Some(mut roles), None) => {
                let roles = stream::poll_fn(move |cx| roles.poll_recv(cx));
                let min_broker_ids = min_broker_id::all_requests(min_broker_ids);
                tasks.spawn_sender(
                    "min-broker-id",
                    min_broker_ids,
                    &running.counters.notices,
                    running,
                    config,
                );
                tasks.spawn_sender("role", roles, &running.counters.role_notices, running, config);
            }
            (None, _) => {}
        }
        if !config.probe_timeout.is_zero() {
            let targets_max = (spare_files / broker_probes::FILES_PER_TARGET).min(PROBED_BROKERS_MAX);
            let options = ProbeOptions { timeout: config.probe_timeout, targets_max };
            tasks.spawn("broker probes", broker_probes::start(running.clone(), options));
            tasks.spawn("closed ports", closed_ports::keep_dialing(running.clone(), targets_max));
        }
        if let Some(following) = upstream {
            tasks.spawn_finite("upstream addresses", following);
        }
        tasks
    }

    /// Starts the tasks that need a real machine's files and sockets.
    pub(super) fn of_machine(
        running: &RunningNode,
        config: NodeConfig,
        first_writes: FirstWrites,
        watches: Watches,
        http: Option<TcpListener>,
    ) -> Self {
        let mut tasks = Self::new(&running.node);
        tasks.spawn("ACL modes", acl_modes::watch(running.clone(), first_writes.lines()));
        tasks.spawn("host limits", host_limits::watch(running.clone(), config.data.clone()));
        tasks.spawn_finite("first writes", first_writes.write(running.clone()));
        tasks.spawn("disk space", watches.space);
        tasks.spawn_finite("data files", watches.files);
        let own_address = own_peer_address(running, &config);
        tasks.spawn_finite("credentials", Arc::clone(&running.credentials).follow(own_address));
        if let Some(http) = http {
            tasks.spawn("HTTP port", http_port::serve(http, running.clone(), config));
        }
        tasks
    }

    /// Starts a task that runs until the node stops.
    pub(super) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(AbortOnDropHandle::new(tokio::spawn(self.supervisor.lasting(name, task.boxed()))));
    }

    /// Starts a task that may finish its work.
    fn spawn_finite(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(AbortOnDropHandle::new(tokio::spawn(self.supervisor.finite(name, task.boxed()))));
    }

    fn spawn_sender(
        &mut self,
        kind: &'static str,
        notices: impl Stream<Item = Notice> + Send + 'static,
        counters: &Arc<min_broker_id::NoticeCounters>,
        running: &RunningNode,
        config: &NodeConfig,
    ) {
        let signer = Arc::clone(&running.service);
        self.spawn(
            "notices",
            notices::send_each(
                kind,
                notices.map(move |(address, command)| (address.clone(), signer.sign_for(&address, command))),
                config.server.serialization,
                running.credentials.notices.clone(),
                config.notice_connections_max,
                Arc::clone(counters),
            ),
        );
    }

    pub(super) fn abort(&self) {
        self.tasks.iter().for_each(AbortOnDropHandle::abort);
    }

    /// Aborts the tasks, and waits until they are dropped. One of them may own a port.
    pub(super) async fn stop(&mut self) {
        self.abort();
        join_all(self.tasks.drain(..)).await;
    }
}

/// This node's address in `members`, falling back to the cluster's membership.
fn own_peer_address(running: &RunningNode, config: &NodeConfig) -> impl Fn() -> Option<String> + use<> {
    let node = running.node.clone();
    let id = config.node_id;
    let listed = config.members.iter().find(|member| member.id == id).cloned();
    move || {
        let recorded =
            || node.status().members.into_iter().map(|known| known.member).find(|member| member.id == id);
        listed.clone().or_else(recorded).map(|member| member.address)
    }
}
