//! What a node finds out from the brokers before it fences a master.

use super::Controller;
use super::brokers::{self, BrokerSettings, Brokers};
use storage::command::Name;

/// The brokers' answers.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    /// The master's.
    pub(super) settings: Option<BrokerSettings>,
    /// See [`Controller::baseline`].
    pub(super) baseline: Option<i32>,
}

impl Inquiry {
    /// Returns why the switchover is not lossless.
    pub(super) fn risk(&self, is_fenced: bool) -> Option<String> {
        let why = match self.settings {
            _ if !is_fenced => "no master is fenced",
            None => "the master did not tell whether it has allAckInSyncStateSet=true, which the fence needs",
            Some(master) if master.awaits_whole_set => return None,
            Some(_) => "the master lacks allAckInSyncStateSet=true, which the fence needs",
        };
        Some(format!("acknowledged messages can be lost: {why}"))
    }
}

impl Controller {
    pub(super) async fn inquire(&self, brokers: &dyn Brokers, broker: &Name) -> Inquiry {
        let settings = self.master_settings(brokers, broker).await;
        Inquiry { settings, baseline: self.baseline(brokers, broker).await }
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
