//! The winner of an election comes from the SyncStateSet, and no acknowledged message is lost: all masters
//! acknowledge prefixes of one log, and every member of the current set has all of them.

use crate::controlled::Message;
use std::collections::BTreeMap;
use storage::command::Name;
use storage::controller::{ControlledGroup, GroupChange};

#[derive(Default)]
pub(crate) struct InSync {
    acknowledged: BTreeMap<Name, Vec<Message>>,
}

/// Checks a change against the group's state before it. Anyone may win the first election.
pub(crate) fn check_winner(
    group: &Name,
    before: &ControlledGroup,
    change: &GroupChange,
) -> Result<(), String> {
    match change {
        GroupChange::MasterElected(election)
            if before.master_epoch > 0 && !before.sync_state_set.contains(&election.id) =>
        {
            Err(format!("the SyncStateSet of {group} was {:?}, but {election}", before.sync_state_set))
        }
        _ => Ok(()),
    }
}

impl InSync {
    /// Records that a master has acknowledged this prefix of its log.
    pub(crate) fn acknowledged(&mut self, group: &Name, prefix: &[Message]) -> Result<(), String> {
        let known = self.acknowledged.entry(group.clone()).or_default();
        if let Some(offset) = known.iter().zip(prefix).position(|(known, new)| known != new) {
            return Err(format!("two messages were acknowledged at offset {offset} of {group}"));
        }
        known.extend(prefix.iter().skip(known.len()));
        Ok(())
    }

    /// Checks the log of a member of the current set.
    pub(crate) fn check_member(&self, group: &Name, id: i64, log: &[Message]) -> Result<(), String> {
        match self.acknowledged.get(group) {
            Some(known) if !log.starts_with(known) => Err(format!(
                "replica {id} of {group} is in the SyncStateSet but lacks some of {} acknowledged messages",
                known.len()
            )),
            _ => Ok(()),
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.acknowledged.values().map(|messages| messages.len() as u64).sum()
    }
}
