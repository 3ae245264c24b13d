//! The tasks that run as long as the node.

use super::jobs::{left_behind, publication, sole_sessions};
use crate::config::NodeConfig;
use crate::controller::Notice;
use crate::http_port;
use crate::namesrv::min_broker_id::{self, MinBrokerIdNotice};
use crate::namesrv::{event_log, notices};
use crate::node::peer_queries::Questions;
use crate::node::{RunningNode, cluster_events};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use raft::util::{Supervisor, join_all};
use std::sync::Arc;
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

    pub(super) fn of_node(
        running: &RunningNode,
        config: &NodeConfig,
        questions: Questions,
        outbox: Option<Outbox>,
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
        let Some(mut roles) = running.service.take_role_notices() else { return tasks };
        if let Some(outbox) = outbox {
            tasks.spawn("outbox", outbox(min_broker_ids, roles));
            return tasks;
        }
        let roles = stream::poll_fn(move |cx| roles.poll_recv(cx));
        let min_broker_ids = min_broker_id::all_requests(min_broker_ids);
        tasks.spawn_sender("min-broker-id", min_broker_ids, &running.counters.notices, running, config);
        tasks.spawn_sender("role", roles, &running.counters.role_notices, running, config);
        tasks
    }

    /// Starts a task that runs until the node stops.
    pub(super) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(AbortOnDropHandle::new(tokio::spawn(self.supervisor.lasting(name, task.boxed()))));
    }

    /// Starts a task that may finish its work.
    pub(super) fn spawn_finite(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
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
