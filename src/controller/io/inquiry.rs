//! What a node finds out from the brokers before it fences a master.

use super::brokers::{self, BrokerSettings, Brokers};
use super::topics::{self, Difference};
use crate::controller::Controller;
use crate::controller::decisions::objection::SENDS_WAIT;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::step_down;
use crate::util::advice::shell_word;
use futures_util::future::join;
use std::ops::Range;
use storage::command::Name;
use storage::controller::ControlledGroup;
use storage::directives::Directive;

/// The header versions before 5.1.4. Such a master shows its fence only when it is asked.
const CONFIRMS_ONLY_IF_ASKED: Range<i32> = 1..441;

/// The brokers' answers.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    /// The replica whose topics were awaited.
    pub(in crate::controller) winner: Option<i64>,
    pub(super) topics: Option<Difference>,
    /// The master's.
    pub(in crate::controller) settings: Option<BrokerSettings>,
    /// Whether the master or the winner has `enableSlaveActingMaster=true`.
    pub(super) has_acting_master: bool,
    /// See [`Controller::baseline`].
    pub(super) baseline: Option<i32>,
}

/// What a switchover does if the winner fails to copy the master's topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingTopics {
    Refuse,
    Allow,
}

/// What keeps the old master from acknowledging while the winner catches up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Barrier {
    Fence,
    StepDown,
}

impl Inquiry {
    /// Checks that the winner could serve the topics, and that a fence could end in an election. Otherwise it would
    /// only block sends.
    pub(in crate::controller) fn check(
        &self,
        seen: &Observed<'_>,
        missing: MissingTopics,
    ) -> Result<(), String> {
        let (broker, group) = (seen.broker, &*seen.group);
        let stops_anyway = group.master.is_some_and(|id| seen.is_directed(Directive::Stop(id)));
        if let Some(why) = topics::mapping_risk(self.topics.as_ref()).filter(|_| !stops_anyway) {
            return Err(format!("{why}. `--force` switches over anyway, without a fence"));
        }
        let must_have_topics = !stops_anyway && missing == MissingTopics::Refuse;
        if let Some(why) = topics::copy_failure(self.topics.as_ref()).filter(|_| must_have_topics) {
            return Err(format!(
                "{why}. To switch over without them, and create them again afterward, run `raft-namesrv controller elect \
                 {}{} --allow-missing-topics`",
                shell_word(broker),
                self.winner.map(|id| format!(" --id {id}")).unwrap_or_default()
            ));
        }
        let version = group.master.and_then(|id| seen.sightings_of(id).find_map(|s| s.heartbeat.version));
        let must_be_asked = version.is_some_and(|version| CONFIRMS_ONLY_IF_ASKED.contains(&version));
        if !must_be_asked || self.baseline == Some(group.set_epoch) {
            Ok(())
        } else if self.settings.is_some() {
            Err(format!("the master of {broker} has not shown the current SyncStateSet; try again"))
        } else {
            Err(format!(
                "the master of {broker} cannot confirm a fence: it is older than 5.1.4, and does not answer this node. \
                 Let the nodes reach the brokers, and whitelist them (globalWhiteRemoteAddresses in plain_acl.yml)"
            ))
        }
    }

    /// Returns how the master of a group would be kept from acknowledging.
    pub(super) fn barrier(&self, seen: &Observed<'_>) -> Barrier {
        let ignores_set = self.settings.is_some_and(|master| !master.awaits_whole_set);
        let can_step_down = !self.has_acting_master && step_down::is_possible(seen);
        if ignores_set && can_step_down { Barrier::StepDown } else { Barrier::Fence }
    }

    /// Returns why the switchover is not lossless.
    pub(super) fn risk(&self, barrier: Option<Barrier>) -> Option<String> {
        let to_topics = topics::risk(self.topics.as_ref()).filter(|_| barrier.is_some());
        self.risk_to_messages(barrier).into_iter().chain(to_topics).reduce(|a, b| format!("{a}. Also, {b}"))
    }

    fn risk_to_messages(&self, barrier: Option<Barrier>) -> Option<String> {
        let why = match self.settings {
            _ if barrier.is_none() => "no master is fenced",
            _ if barrier == Some(Barrier::StepDown) => return None,
            None => "the master did not tell whether it has allAckInSyncStateSet=true, which the fence needs",
            Some(master) if master.awaits_whole_set && master.sends_wait > SENDS_WAIT => {
                "the master's slaveTimeout exceeds 3 s, so it must not win again until that has passed"
            }
            Some(master) if master.awaits_whole_set => return None,
            Some(_) if self.has_acting_master => {
                "the master lacks allAckInSyncStateSet=true, and with enableSlaveActingMaster=true the winner would \
                stop copying if the master stepped down first"
            }
            Some(_) => {
                "the master lacks allAckInSyncStateSet=true, and can be made to step down first only with \
                notifyBrokerRoleChanged=true and its registration at these nodes"
            }
        };
        Some(format!("acknowledged messages can be lost: {why}"))
    }
}

impl Controller {
    pub(super) async fn inquire(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        group: &ControlledGroup,
        winner: i64,
    ) -> Inquiry {
        let topics = topics::await_copy(brokers, group, winner).await;
        let of_winner = async { brokers::settings(brokers, group.address(winner)?).await };
        let (settings, of_winner) = join(self.master_settings(brokers, broker), of_winner).await;
        let has_acting_master = settings.iter().chain(&of_winner).any(|told| told.may_act_as_master);
        let baseline = self.baseline(brokers, broker).await;
        Inquiry { winner: Some(winner), topics, settings, has_acting_master, baseline }
    }

    pub(super) async fn master_settings(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
    ) -> Option<BrokerSettings> {
        let group = self.node.table().controlled_group(broker);
        brokers::settings(brokers, group.master_address()?).await
    }
}
