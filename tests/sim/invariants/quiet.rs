//! Once nothing happens to it, the cluster falls quiet. It refuses no registration, appends no entry and sends no role
//! notice. No node shows an alert or a mark whose cause is gone, and that includes the mark of a suspension.

use crate::default_broker;
use crate::host::Moment;
use raft::{Alert, AlertKey, AppliedEntry};
use raft_namesrv::test_kit::wire::RemotingCommand;
use std::time::Duration;
use storage::command::Name;
use storage::outcome::Event;

/// The last thing that a quiet cluster would not have done.
#[derive(Default)]
pub(crate) struct Noise {
    last: Option<(Moment, String)>,
    without_slaves: Option<Name>,
}

impl Noise {
    pub(crate) fn listen(&mut self, now: Moment, without_slaves: Option<Name>) {
        *self = Self { last: Some((now, "the last fault".into())), without_slaves };
    }

    pub(crate) fn made(&mut self, now: Moment, what: impl FnOnce() -> String) {
        if let Some(last) = &mut self.last {
            *last = (now, what());
        }
    }

    pub(crate) fn applied(&mut self, now: Moment, entry: &AppliedEntry) {
        // A dead slave stays until its timeout if no node has trusted its close.
        let removes_dead_slave = |event: &Event| matches!(event, Event::BrokerRemoved { broker, id: 1.., .. } if self.without_slaves.as_ref() == Some(broker));
        if entry.events.is_empty() || !entry.events.iter().all(removes_dead_slave) {
            self.made(now, || format!("entry {} with {:?}", entry.id, entry.events));
        }
    }

    /// Notes the response to a registration.
    pub(crate) fn answered(&mut self, now: Moment, address: &str, response: &RemotingCommand) {
        if response.code != 0 {
            self.made(now, || format!("a refused registration of {address}: {:?}", response.remark));
        }
    }

    pub(crate) fn check(&self, now: Moment, silent_for: Duration) -> Result<(), String> {
        let (at, what) = self.last.as_ref().unwrap();
        if now < *at + silent_for { Err(format!("at {at:?} there was {what}")) } else { Ok(()) }
    }
}

/// The reasons that remain for an alert or a mark.
pub(crate) struct Causes {
    pub(crate) drained: Vec<Name>,
    /// The controlled group whose slaves stay down.
    pub(crate) without_slaves: Option<Name>,
    /// Deaths, unclean elections and hidden topics are reported for an hour, and frequent changes of leader for two minutes.
    pub(crate) is_within_the_hour: bool,
}

impl Causes {
    pub(crate) fn check(&self, alerts: &[Alert], marks: &[(Name, &str)]) -> Result<(), String> {
        if let Some(alert) = alerts.iter().find(|alert| !self.explain_alert(alert)) {
            return Err(format!("the alert {}: {}", alert.key, alert.text));
        }
        let unexplained = marks.iter().find(|(broker, mark)| !self.explain_mark(broker, mark));
        unexplained.map_or(Ok(()), |(broker, mark)| Err(format!("the mark {mark} on {broker}")))
    }

    fn explain_alert(&self, alert: &Alert) -> bool {
        match AlertKey::decode(&alert.key) {
            AlertKey::SingleCopy | AlertKey::EvictionGuard => self.without_slaves.is_some(),
            AlertKey::UncleanElection | AlertKey::HiddenTopics | AlertKey::LeaderChanges => {
                self.is_within_the_hour
            }
            _ => false,
        }
    }

    fn explain_mark(&self, broker: &Name, mark: &str) -> bool {
        let has_dead_slaves = self.without_slaves.as_ref() == Some(broker);
        match mark {
            "drained" => self.drained.contains(broker),
            "one copy left, sends may be refused" | "heartbeat overdue" | "held by the eviction guard" => {
                has_dead_slaves
            }
            // They may have died before any restarted node heard them.
            "state unknown" => has_dead_slaves,
            // That broker has stopped for good.
            "lost" | "no master" => self.is_within_the_hour && *broker == default_broker::NAME,
            // A process that returns with another address and id passes for a new one.
            "replica lost" => self.is_within_the_hour || has_dead_slaves,
            _ => false,
        }
    }
}
