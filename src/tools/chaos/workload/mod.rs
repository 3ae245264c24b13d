//! The workload: brokers, lookups and KV clients against every node, over the RocketMQ protocol only.

mod allowance;
mod brokers;
mod controlled;
mod freezes;
mod kv;
mod session;

pub(super) use session::{BROKER_TIMEOUT, NAMESPACE};

use super::cluster::Nodes;
use super::history::{Record, Request, Route};
use super::recorder::Recorder;
use crate::cli::Failure;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request;
use crate::tools::replicas::is_controller;
use brokers::Brokers;
use controlled::ControlledGroups;
use freezes::Freezes;
use futures_util::FutureExt;
use futures_util::future::{OptionFuture, join};
use kv::Keys;
use raft::util::join_all;
use rand::SeedableRng;
use rand::rngs::StdRng;
use session::{RunContext, Session};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const KV_CLIENTS_PER_NODE: usize = 2;
const LOOKUP_PERIOD: Duration = Duration::from_millis(20);
const POLL_PERIOD: Duration = Duration::from_millis(100);
/// Longer than the checker needs to report a node's wrong routes as a violation.
const CONVERGENCE_WAIT: Duration = Duration::from_secs(60);

pub(super) struct Workload {
    context: Arc<RunContext>,
    keys: Arc<Keys>,
    brokers: Brokers,
    /// Present if the cluster acts as a controller.
    controlled: Option<ControlledGroups>,
    /// Absent for an attached cluster, which may be unable to reach this host.
    freezes: Option<Freezes>,
    clients: JoinSet<()>,
}

impl Workload {
    /// Starts the clients. The names of all data that they write contain `name`.
    pub(super) async fn start(
        name: String,
        nodes: Nodes,
        seed: u64,
        recorder: Arc<Recorder>,
        is_attached: bool,
    ) -> Result<Self, Failure> {
        let has_controller = !is_attached || count_controllers(&nodes.addresses).await > 0;
        let context = Arc::new(RunContext::new(name, nodes, recorder, is_attached));
        let keys = Arc::<Keys>::default();
        let mut random = StdRng::seed_from_u64(!seed);
        let brokers = Brokers::start(context.clone(), StdRng::from_rng(&mut random));
        let mut clients = JoinSet::new();
        for &node in &context.nodes.slots {
            let session = || Session::new(context.clone(), node);
            // A linearizable lookup waits for a leader, and must not hold up the local ones.
            clients.spawn(look_up(session(), false, LOOKUP_PERIOD).boxed());
            clients.spawn(look_up(session(), true, POLL_PERIOD).boxed());
            for _ in 0..KV_CLIENTS_PER_NODE {
                clients.spawn(kv::run(session(), keys.clone(), StdRng::from_rng(&mut random)).boxed());
            }
        }
        let controlled = has_controller.then(|| ControlledGroups::start(context.clone(), random));
        let controlled = OptionFuture::from(controlled).await.transpose()?;
        let freezes = (!is_attached).then(|| Freezes::start(context.clone()));
        Ok(Self { context, keys, brokers, controlled, freezes, clients })
    }

    /// Kills, restarts and changes brokers until `stop` is cancelled.
    pub(super) async fn churn(&mut self, stop: &CancellationToken) {
        let controlled = self.controlled.as_mut().map(|groups| groups.churn(stop));
        join(self.brokers.churn(stop), OptionFuture::from(controlled)).await;
    }

    fn sessions(&self) -> impl Iterator<Item = Session> {
        self.context.nodes.slots.iter().map(|&node| Session::new(self.context.clone(), node))
    }

    /// After the faults: waits until every node's routes match the live brokers, and reads every key once
    /// more.
    pub(super) async fn settle(&mut self) {
        self.clients.shutdown().await;
        self.context.recorder.record(&Record::Healed(self.context.recorder.now()));
        let model = self.brokers.model();
        let frozen = OptionFuture::from(self.freezes.take().map(Freezes::settle));
        let settled = async {
            join_all(self.sessions().map(|session| self.settle_at(session, &model))).await;
            OptionFuture::from(self.controlled.as_mut().map(ControlledGroups::settle)).await;
        };
        if timeout(CONVERGENCE_WAIT, join(settled, frozen)).await.is_err() {
            let wait = CONVERGENCE_WAIT.as_secs();
            self.context
                .recorder
                .problem(format!("the cluster did not settle within {wait} s of the last fault"));
        }
    }

    async fn settle_at(&self, mut session: Session, model: &Route) {
        loop {
            let op = session.call(Request::Lookup { linearizable: true }).await;
            if op.value.and_then(|digest| self.context.route(&digest)).as_ref() == Some(model) {
                break;
            }
            sleep(POLL_PERIOD).await;
        }
        for key in self.keys.all() {
            while !session.call(Request::Read { key: key.clone(), linearizable: true }).await.is_ok() {
                sleep(POLL_PERIOD).await;
            }
        }
    }

    /// Stops all clients and brokers.
    pub(super) async fn stop(&mut self) {
        self.clients.shutdown().await;
        self.brokers.silence().await;
        self.controlled = None;
        self.freezes = None;
    }

    /// Stops, and removes the run's brokers, topics and keys from every node, since Java nameservers share
    /// nothing. Returns whether that succeeded everywhere.
    pub(super) async fn remove_data(&mut self) -> bool {
        self.clients.shutdown().await;
        // Brokers that all disconnect at once would trigger the cluster's mass eviction guard, so they
        // unregister first.
        let _connections = self.brokers.silence().await;
        let controlled = OptionFuture::from(self.controlled.as_mut().map(ControlledGroups::remove));
        let mut is_removed = controlled.await.unwrap_or(true);
        for mut session in self.sessions() {
            // A request can fail because it overlaps another change to its broker.
            is_removed &=
                self.remove_at(&mut session).await.is_some() || self.remove_at(&mut session).await.is_some();
        }
        is_removed
    }

    async fn remove_at(&self, session: &mut Session) -> Option<()> {
        let context = &self.context;
        for broker in &self.brokers.started {
            session
                .send(request::UNREGISTER_BROKER, |command| RemotingCommand {
                    opaque: command.opaque,
                    ..context.header(broker).unregister()
                })
                .await
                .then_some(())?;
        }
        for topic in context.topics() {
            session
                .send(request::DELETE_TOPIC_IN_NAMESRV, |command| command.with("topic", &topic))
                .await
                .then_some(())?;
        }
        for key in self.keys.all() {
            session
                .send(request::DELETE_KV_CONFIG, |command| context.with_key(command, &key))
                .await
                .then_some(())?;
        }
        Some(())
    }
}

/// Returns how many of the nodes answer as a controller.
pub(super) async fn count_controllers(addresses: &[String]) -> usize {
    let answers = join_all(addresses.iter().map(|address| is_controller(address))).await;
    answers.iter().filter(|answer| matches!(answer, Ok(true))).count()
}

async fn look_up(mut session: Session, linearizable: bool, period: Duration) {
    loop {
        let op = session.call(Request::Lookup { linearizable }).await;
        sleep(if op.is_ok() { period } else { POLL_PERIOD }).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn own_nodes_get_controlled_brokers_even_if_they_do_not_answer_at_first() {
        for is_attached in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let recorder = Arc::new(Recorder::create(&dir.path().join("history")).unwrap());
            let started = Workload::start(
                "t".into(),
                Nodes::counted(vec!["127.0.0.1:1".into()]),
                1,
                recorder,
                is_attached,
            );
            assert_eq!(started.await.unwrap().controlled.is_some(), !is_attached);
        }
    }
}
