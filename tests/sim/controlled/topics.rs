//! A replica's topics and their data version. A slave copies both from its master.

use super::{Groups, Replica, State, link::Order};
use crate::host::Moment;
use crate::record::Record;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::DataVersion;

/// A slave asks this often, and waits as long for the answer.
const COPY_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Default, Clone, Copy)]
pub(super) struct Topics {
    pub(super) version: DataVersion,
    changes: u64,
}

impl Topics {
    /// Each change gives one topic another queue, and every second one creates a topic too.
    pub(super) fn queues(&self, group: &str) -> BTreeMap<String, u64> {
        let created = (0..self.changes / 2).map(|number| (format!("{group}_{number}"), 4));
        created.chain([(group.to_owned(), 1), (format!("{group}_a"), 4 + self.changes)]).collect()
    }
}

impl State {
    pub(super) fn advance_version(&mut self, now: Moment) {
        self.topics.version = DataVersion {
            counter: self.topics.version.counter + 1,
            state_version: if self.settings.hides_epoch { 0 } else { self.master_epoch().into() },
            timestamp: 1_700_000_000_000 + i64::try_from(now.as_millis()).unwrap(),
        };
        self.order_all(|| Order::Register);
    }

    pub(crate) fn change_topic(&mut self, now: Moment) {
        if self.is_running() && self.is_master() {
            self.topics.changes += 1;
            self.advance_version(now);
        }
    }
}

impl Replica {
    pub(crate) fn queues(&self) -> BTreeMap<String, u64> {
        self.state().topics.queues(&self.shared.group)
    }
}

impl Groups {
    /// A change of role does not cancel a request. So if a hung master wakes just after an election, its answer
    /// overwrites its successor's topics and version.
    pub(super) fn copy_topics(&self, now: Moment, record: &Record) {
        for replica in self.current().filter(|replica| replica.state().is_responsive()) {
            let mut state = replica.state();
            if now >= state.process.next_copy {
                state.process.next_copy = now + COPY_INTERVAL;
                state.process.asked_for_topics = state.process.source.clone().filter(|_| state.is_slave());
            }
            let Some(asked) = &state.process.asked_for_topics else { continue };
            let mut others = self.current().filter(|other| other.shared.address != replica.shared.address);
            let peer = others.find(|other| other.shared.ha_address() == *asked).map(Replica::state);
            match peer.filter(|peer| peer.process.is_listening) {
                Some(peer) if !peer.is_responsive() => continue,
                Some(peer) if peer.topics.version != state.topics.version => {
                    if peer.topics.version.counter < state.topics.version.counter {
                        record.lock().newest.set_back.insert(replica.shared.address.clone());
                    }
                    state.topics = peer.topics;
                    replica.shared.log(|| format!("copies the topics of {:?}", peer.topics.version));
                    if state.is_master() {
                        record.occurred("successor with a copied version");
                    }
                }
                _ => {}
            }
            state.process.asked_for_topics = None;
        }
    }
}
