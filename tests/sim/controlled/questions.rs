//! How replicas answer a node's questions. A question and its answer can each be late, or be held by a partition.

use super::{Settings, Shared, State};
use crate::default_broker;
use crate::dice::Dice;
use crate::network::SimPort;
use crate::record::Record;
use futures_util::future::BoxFuture;
use raft::BoxedStream;
use raft_namesrv::test_kit::Brokers;
use raft_namesrv::test_kit::wire::RemotingCommand;
use serde_json::json;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const GET_BROKER_CONFIG: i32 = 26;

/// One node's way to the replicas, and to the broker that it probes.
pub(crate) struct Questions {
    port: SimPort,
    record: Arc<Record>,
    dice: Mutex<Dice>,
    /// The replicas refuse all questions, as with ACL 1.0.
    are_refused: bool,
    /// The replicas that have told this process their settings.
    told: Mutex<BTreeSet<String>>,
}

impl Questions {
    pub(crate) fn new(port: SimPort, record: &Arc<Record>, seed: u64) -> Self {
        Self {
            record: Arc::clone(record),
            dice: Mutex::new(Dice::of(seed, "questions", port.host_id)),
            port,
            are_refused: Self::are_refused(seed),
            told: Mutex::default(),
        }
    }

    pub(crate) fn are_refused(seed: u64) -> bool {
        Dice::of(seed, "refused questions", 0).chance(25)
    }

    async fn reach(&self, address: &str) -> Option<Arc<Shared>> {
        let replica =
            self.record.lock().replicas.iter().filter_map(Weak::upgrade).find(|r| r.address == address)?;
        self.travel(&replica).await;
        let is_listening = replica.state().process.is_listening;
        is_listening.then_some(replica)
    }

    /// Waits for as long as a packet takes.
    async fn travel(&self, replica: &Shared) {
        let delay = || {
            let mut dice = self.dice.lock().unwrap();
            if dice.chance(95) { dice.ms(4, 30) } else { dice.ms(200, 2_000) }
        };
        let is_linked = |from, to| replica.network.linked(from, to) && !replica.state().has_vanished;
        loop {
            sleep(delay()).await;
            if is_linked(self.port.host_id, replica.host_id) && is_linked(replica.host_id, self.port.host_id)
            {
                return;
            }
        }
    }
}

impl Brokers for Questions {
    fn call<'a>(
        &'a self,
        address: &'a str,
        request: RemotingCommand,
        patience: Duration,
    ) -> BoxFuture<'a, Option<RemotingCommand>> {
        let response = async move {
            let for_settings =
                u64::from(request.code == GET_BROKER_CONFIG && !self.told.lock().unwrap().contains(address));
            self.record.lock().unanswered_questions += for_settings;
            let replica = self.reach(address).await?;
            while !replica.state().is_responsive() {
                self.reach(address).await?;
            }
            let body = if self.are_refused { String::new() } else { replica.state().answer(request.code) };
            self.travel(&replica).await;
            if !self.are_refused && for_settings > 0 {
                self.told.lock().unwrap().insert(address.to_owned());
                self.record.lock().unanswered_questions -= for_settings;
            }
            Some(RemotingCommand::request(self.are_refused.into(), request.opaque).with_body(body))
        };
        Box::pin(async move { timeout(patience, response).await.ok()? })
    }

    fn until_closed<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(replica) = self.reach(address).await else { return false };
            while replica.state().has_clients() {
                self.travel(&replica).await;
            }
            self.travel(&replica).await;
            true
        })
    }

    fn refuses<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.reach(address).await.is_none() })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<BoxedStream>> {
        Box::pin(default_broker::connect(&self.port, address))
    }
}

impl State {
    /// A graceful shutdown first answers the sends that wait.
    fn has_clients(&self) -> bool {
        self.process.is_listening && !(self.process.is_stopping && self.process.sends.is_empty())
    }

    fn answer(&self, code: i32) -> String {
        let Settings {
            awaits_whole_set, min_in_sync, in_sync_replicas, buffers_log, may_act_as_master, ..
        } = self.settings;
        let slaves = self.process.sets.local.len().saturating_sub(1);
        match code {
            21 => json!({"topicConfigTable": {}}).to_string(),
            GET_BROKER_CONFIG => format!(
                "allAckInSyncStateSet={awaits_whole_set}\nminInSyncReplicas={min_in_sync}\ninSyncReplicas={in_sync_replicas}\nbrokerRole={}\n\
                 transientStorePoolEnable={buffers_log}\nenableSlaveActingMaster={may_act_as_master}\n",
                if self.is_master() { "SYNC_MASTER" } else { "SLAVE" }
            ),
            907 => json!({"master": self.is_master(), "inSyncSlaveNums": slaves}).to_string(),
            1007 => json!({"maxOffset": self.max_offset()}).to_string(),
            _ => panic!("a replica has no answer to code {code}"),
        }
    }
}
