//! Asks the slaves in each SyncStateSet whether they have their master's topics. Every node does, so that each can report it.

use super::brokers::{self, Brokers};
use crate::controller::Controller;
use crate::controller::decisions::uncopied_topics::{MissingTopics, Question};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_secs(5);

impl Controller {
    /// Runs until the future is dropped.
    pub(in crate::controller) async fn watch_slaves(&self, brokers: &dyn Brokers) {
        loop {
            sleep(INTERVAL).await;
            if self.node.is_current() {
                let due = self.troubles.lock().uncopied.due(&self.node.table(), Instant::now());
                brokers::ask_each(due, |question| self.ask_slave(brokers, question)).await;
            }
        }
    }

    /// Returns the broker names with a member that has lacked topics for long.
    pub(crate) fn groups_with_uncopied_topics(&self) -> BTreeSet<Name> {
        self.troubles.lock().uncopied.groups().cloned().collect()
    }

    async fn ask_slave(&self, brokers: &dyn Brokers, question: Question) {
        let now = Instant::now();
        if let Some(findings) = findings(brokers, self.node.table(), question.clone(), now).await {
            self.troubles.lock().uncopied.note(&question, findings, now);
        }
    }
}

/// Returns `None` if a broker does not answer.
async fn findings(
    brokers: &dyn Brokers,
    table: Arc<RouteInfo>,
    question: Question,
    now: Instant,
) -> Option<MissingTopics> {
    let group = table.controlled_group(&question.broker);
    let listed = brokers::topics(brokers, group.address(question.id)?).await?;
    let compared = raft::background(move || {
        let missing = question.missing(&table, &listed);
        (question.needs_master(&missing), missing, question, table)
    });
    let (needs_master, missing, question, table) = compared.await.ok()?;
    let of_master =
        if needs_master { Some(brokers::topics(brokers, group.master_address()?).await?) } else { None };
    raft::background(move || question.findings(&table, missing, of_master.as_ref(), now)).await.ok()
}
