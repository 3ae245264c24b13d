//! Sends clients away from a node that has no leader, while it keeps serving.
//!
//! A Java client changes its nameserver only when it finds its connection closed. The node cannot tell whether the
//! others are a healthy majority or dead, so it closes connections between lookups and lets the clients find out.

mod reconnects;

use super::Server;
use super::drain::QUIET;
use crate::liveness::SessionId;
use crate::namesrv::service::Ready;
use parking_lot::Mutex;
use reconnects::Host;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A shorter time without a leader may be just an election.
const LEADERLESS_MIN: Duration = Duration::from_secs(5);
/// A client keeps a connection for this long, which is less than its poll interval of 30 s.
const STAY: Duration = Duration::from_secs(20);
/// A client that makes no pause for this much longer is disconnected as soon as it has all its responses.
const PAUSE_WITHIN: Duration = Duration::from_secs(5);
const HOSTS_MAX: usize = 100_000;

/// How often new connections are checked.
const TICK: Duration = Duration::from_millis(100);
/// All others are checked once in this many ticks.
const TICKS_PER_ROUND: usize = 10;

/// What a connection has carried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Nothing,
    /// Lookups without a read mode. With one, the reply tells the client that it is stale.
    PlainLookups,
    Other,
}

/// One period without a leader.
#[derive(Debug)]
pub(super) struct Shedding {
    since: Instant,
    hosts: Mutex<BTreeMap<IpAddr, Host>>,
}

impl Shedding {
    /// Decides whether to close a client's connection that has all its responses.
    pub(super) fn closes(&self, host: IpAddr, usage: Usage, opened: Instant, idle: Duration) -> bool {
        match usage {
            Usage::Other => false,
            Usage::Nothing => {
                self.hosts.lock().get_mut(&host).is_some_and(|host| host.closes_unused(opened, idle))
            }
            Usage::PlainLookups => {
                let (due, now) = (self.since.max(opened + STAY), Instant::now());
                if now < if idle >= QUIET { due } else { due + PAUSE_WITHIN } {
                    return false;
                }
                let mut hosts = self.hosts.lock();
                if hosts.len() < HOSTS_MAX {
                    hosts.entry(host).or_insert_with(Host::new).record_close(opened);
                }
                true
            }
        }
    }
}

impl Server {
    /// Runs until it is dropped.
    pub(super) async fn shed_while_leaderless(&self) {
        let mut ready = self.context.service.ready();
        // The channel never closes, because this server keeps the service alive. A node that has a leader and is not
        // ready closes its port, which drops this future.
        while ready.wait_for(|ready| *ready != Ready::Yes).await.is_ok() {
            tokio::select! {
                biased;
                _ = ready.wait_for(|ready| *ready == Ready::Yes) => {}
                () = self.shed() => {}
            }
        }
    }

    async fn shed(&self) {
        sleep(LEADERLESS_MIN).await;
        tracing::info!("no leader: clients are disconnected between lookups, so that they try another node");
        let shedding = Arc::new(Shedding { since: Instant::now(), hosts: Mutex::default() });
        let next_session = || SessionId(self.context.next_session.load(Ordering::Relaxed));
        let mut first_of_round = next_session();
        loop {
            let first_new = std::mem::replace(&mut first_of_round, next_session());
            shedding.hosts.lock().retain(|_, host| !host.is_expired());
            for tick in 0..TICKS_PER_ROUND {
                self.context.registry.shed(if tick == 0 { SessionId(0) } else { first_new }, &shedding);
                sleep(TICK).await;
            }
        }
    }
}
