//! A simulated broker. Like a real one, it keeps a connection to every nameserver, and registers with each.

use super::rhythm::{Due, Rhythm};
use super::{Connection, Identity, within};
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::protocol::remarks;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use imbl::OrdMap;
use raft::util::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::command::DataVersion;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::sync::watch;
use tokio::time::timeout;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// Queue counts by topic. Clones share their memory.
pub(crate) type Topics = OrdMap<String, u64>;

pub(crate) struct Options {
    pub(crate) nameservers: Vec<String>,
    pub(crate) identity: Identity,
    /// For connecting, and for each request.
    pub(crate) timeout: Duration,
    /// The interval between registrations without a change.
    pub(crate) period: Duration,
    /// `heartbeatTimeoutMillis`.
    pub(crate) broker_timeout_ms: Option<u32>,
    /// Is told whether each registration succeeded.
    pub(crate) on_registration: Box<dyn Fn(bool) + Send + Sync>,
}

impl Options {
    /// A short timeout needs more frequent heartbeats.
    fn heartbeat_interval(&self) -> Duration {
        let fitting = self.broker_timeout_ms.map(|ms| Duration::from_millis(ms.max(1_000).into()) / 4);
        fitting.unwrap_or(HEARTBEAT_INTERVAL).min(HEARTBEAT_INTERVAL)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Alive,
    /// The connections are closed without unregistering.
    Dead,
    /// It sends nothing, and its connections stay open.
    Hung,
    /// Final: the broker unregisters.
    Leaving,
}

#[derive(Clone)]
struct State {
    phase: Phase,
    topics: Topics,
    /// The number of topic changes so far.
    change: u64,
    changed_at_ms: u64,
}

/// What has become of a broker's registrations.
#[derive(Default)]
pub(crate) struct Progress {
    /// The latest change that a nameserver has acknowledged. `None` while the broker is dead.
    pub(crate) acknowledged: Option<u64>,
    /// The latest change that each nameserver has acknowledged or failed at.
    tried: BTreeMap<String, u64>,
    pub(crate) last_failure: String,
    /// The nameservers that refused the last request for a reason that does not pass, each with that reason.
    refusals: BTreeMap<String, String>,
}

pub(crate) struct Broker {
    pub(crate) header: BrokerHeader,
    options: Arc<Options>,
    state: watch::Sender<State>,
    progress: watch::Sender<Progress>,
}

impl Broker {
    pub(crate) fn new(header: BrokerHeader, topics: Topics, options: Arc<Options>) -> Self {
        let state = State { phase: Phase::Alive, topics, change: 0, changed_at_ms: SystemRuntime.unix_ms() };
        Self { header, options, state: watch::Sender::new(state), progress: watch::Sender::default() }
    }

    /// Makes every connection register immediately.
    pub(crate) fn change(&self, edit: impl FnOnce(&mut Topics)) {
        self.state.send_modify(|state| {
            edit(&mut state.topics);
            state.change += 1;
            state.changed_at_ms = SystemRuntime.unix_ms();
        });
    }

    pub(crate) fn set_phase(&self, phase: Phase) {
        self.state.send_modify(|state| {
            if state.phase != Phase::Leaving {
                state.phase = phase;
            }
        });
        self.progress.send_modify(|progress| {
            progress.acknowledged = None;
            progress.refusals.clear();
        });
    }

    pub(crate) fn progress(&self) -> watch::Ref<'_, Progress> {
        self.progress.borrow()
    }

    /// Waits until one nameserver has the present topics, and every other has them or has failed. Fails if all have
    /// failed, and one has refused.
    pub(crate) async fn registered(&self) -> Result<(), String> {
        let change = self.state.borrow().change;
        let is_done = |progress: &Progress| {
            let tried = progress.tried.values().filter(|tried| **tried >= change).count();
            (progress.acknowledged >= Some(change) || !progress.refusals.is_empty())
                && tried == self.options.nameservers.len()
        };
        let mut progress = self.progress.subscribe();
        let done = progress.wait_for(is_done).await.map_err(|error| error.to_string())?;
        let refusal = done.refusals.iter().next().filter(|_| done.acknowledged < Some(change));
        refusal.map_or(Ok(()), |(address, why)| Err(format!("{address}: {why}")))
    }

    /// Runs until [`Phase::Leaving`]. Returns whether a nameserver acknowledged the unregistration.
    pub(crate) async fn run(self: Arc<Self>) -> bool {
        join_all(self.options.nameservers.iter().map(|address| self.keep_registered(address)))
            .await
            .contains(&true)
    }

    async fn keep_registered(&self, address: &str) -> bool {
        let mut states = self.state.subscribe();
        loop {
            let State { phase, change, .. } = *states.borrow_and_update();
            match phase {
                // The last connection may have died unnoticed, so a new one gets one attempt.
                Phase::Leaving => return self.run_session(address).await.is_ok(),
                Phase::Dead | Phase::Hung => {}
                Phase::Alive => match self.run_session(address).await {
                    Ok(Phase::Leaving) => return true,
                    Ok(_) => {}
                    Err(why) => self.progress.send_modify(|progress| {
                        let tried = progress.tried.entry(address.to_owned()).or_default();
                        *tried = change.max(*tried);
                        progress.last_failure = format!("{address}: {why}");
                    }),
                },
            }
            drop(timeout(RECONNECT_DELAY, states.changed()).await);
        }
    }

    /// Uses one connection, and returns the phase that ended it.
    async fn run_session(&self, address: &str) -> Result<Phase, String> {
        let Options { identity, timeout: limit, period, .. } = &*self.options;
        let mut connection = Connection::open_within(*limit, address, identity).await?;
        let mut rhythm = Rhythm::new(self.state.subscribe(), *period, self.options.heartbeat_interval());
        loop {
            let (due, state) = rhythm.next().await;
            match (state.phase, due) {
                (Phase::Dead, _) => return Ok(Phase::Dead),
                (Phase::Hung, _) => {}
                (Phase::Leaving, _) => {
                    self.call(&mut connection, address, self.header.unregister()).await?;
                    return Ok(Phase::Leaving);
                }
                (Phase::Alive, Due::Heartbeat) => {
                    within(*limit, async { Ok(connection.send(&self.header.heartbeat()).await?) }).await?;
                }
                (Phase::Alive, Due::Registration) => self.register(&mut connection, address, state).await?,
            }
        }
    }

    async fn register(&self, connection: &mut Connection, address: &str, state: State) -> Result<(), String> {
        let (counter, timestamp) = (state.change.cast_signed(), state.changed_at_ms.cast_signed());
        let version = DataVersion { state_version: 0, counter, timestamp };
        let topics = TopicTable::new(version, state.topics.iter().map(|(name, queues)| (name, *queues)));
        let mut command = self.header.register(&self.header.address, &topics);
        if let Some(ms) = self.options.broker_timeout_ms {
            command = command.with("heartbeatTimeoutMillis", &ms.to_string());
        }
        let result = self.call(connection, address, command).await;
        (self.options.on_registration)(result.is_ok());
        self.progress.send_modify(|progress| {
            progress.tried.insert(address.to_owned(), state.change);
            if result.is_ok() && self.state.borrow().phase == Phase::Alive {
                progress.acknowledged = progress.acknowledged.max(Some(state.change));
            }
        });
        result
    }

    async fn call(
        &self,
        connection: &mut Connection,
        address: &str,
        command: RemotingCommand,
    ) -> Result<(), String> {
        let reply = connection.call_within(self.options.timeout, command).await?;
        let remark = reply.remark.as_deref().unwrap_or_default().trim();
        let why = || format!("code {}: {remark}", reply.code);
        let is_refused = reply.code == result::NO_PERMISSION || remark == remarks::REGISTER_BROKER_FAILED;
        self.progress.send_modify(|progress| {
            progress.refusals.remove(address);
            progress.refusals.extend(is_refused.then(|| (address.to_owned(), why())));
        });
        if reply.code == result::SUCCESS { Ok(()) } else { Err(why()) }
    }
}
