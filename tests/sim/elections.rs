//! Follows the controller's decisions in log order, so that each can be checked against the state before it.

use crate::host::Moment;
use crate::invariants::directives::Directives;
use crate::record::Observations;
use raft::AppliedEntry;
use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange, GroupPhase, Replica};
use storage::directives::Directive;
use storage::outcome::Event;

#[derive(Default)]
pub(crate) struct Elections {
    /// The replicas, master, master epoch and set of each group.
    groups: BTreeMap<Name, ControlledGroup>,
    directives: Directives,
    /// The winner's offset at each group's last election.
    pub(crate) won_with: BTreeMap<Name, usize>,
    /// Whether each group's last election was unclean.
    pub(crate) was_unclean: BTreeMap<Name, bool>,
    /// When each replica last entered its group's set.
    pub(crate) joined_at: BTreeMap<(Name, i64), Moment>,
    pub(crate) counts: ElectionCounts,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ElectionCounts {
    pub(crate) by_close: u64,
    pub(crate) by_timeout: u64,
    pub(crate) by_operator: u64,
    /// Elections in groups that had lost their master.
    pub(crate) after_vacancy: u64,
}

impl Elections {
    /// Adopts the tables after the last checked entry, which may have been a snapshot without events.
    pub(crate) fn catch_up(&mut self, table: &RouteInfo) {
        self.directives = Directives::of(table);
        self.groups =
            table.controlled_groups().map(|(name, group)| (name.clone(), (**group).clone())).collect();
    }

    /// Whether the group's state is that of a backup, on which the controller does not act.
    pub(crate) fn is_restored(&self, group: &Name) -> bool {
        self.groups.get(group).is_some_and(|group| matches!(group.phase, GroupPhase::Restored { .. }))
    }

    fn apply(&mut self, now: Moment, name: &Name, change: &GroupChange) {
        let group = self.groups.entry(name.clone()).or_default();
        match change {
            GroupChange::IdAssigned { id, address } => {
                group.replicas.insert(*id, Replica { address: address.clone(), check_code: Name::default() });
            }
            GroupChange::SetChanged { members, .. } => {
                self.joined_at
                    .extend(members.difference(&group.sync_state_set).map(|id| ((name.clone(), *id), now)));
                group.sync_state_set.clone_from(members);
            }
            GroupChange::MasterLost { master_epoch, .. } => {
                group.former_master = group.master;
                (group.master, group.master_epoch) = (None, *master_epoch);
            }
            GroupChange::MasterElected(election) => {
                (group.master, group.master_epoch) = (Some(election.id), election.master_epoch);
                group.sync_state_set = BTreeSet::from([election.id]);
                let winner = election.candidates.iter().find(|candidate| candidate.id == election.id);
                self.won_with
                    .insert(name.clone(), winner.map_or(0, |winner| winner.max_offset.try_into().unwrap()));
                self.was_unclean.insert(name.clone(), election.is_unclean);
                match election.reason {
                    ElectionReason::Disconnected => self.counts.by_close += 1,
                    ElectionReason::TimedOut => self.counts.by_timeout += 1,
                    ElectionReason::Designated => self.counts.by_operator += 1,
                    ElectionReason::NoMaster => self.counts.after_vacancy += 1,
                    ElectionReason::First | ElectionReason::Forced | ElectionReason::Restarted => {}
                }
            }
            _ => {}
        }
    }
}

impl Observations {
    /// Called when the first node applies an entry.
    pub(crate) fn check_group_changes(&mut self, now: Moment, entry: &AppliedEntry) {
        for event in &entry.events {
            let Event::GroupChanged { broker, change } = event else { continue };
            self.log(now, || format!("{broker} at {}: {change}", entry.id));
            let before = self.elections.groups.entry(broker.clone()).or_default();
            let verdict = self.in_sync.check_winner(broker, before, change);
            let verdict = verdict.and(self.healthy.check(broker, before, change));
            let verdict = verdict.and(self.elections.directives.check(broker, before, change));
            self.record_verdict(verdict);
            match &**change {
                GroupChange::FenceConfirmed { .. } => self.occurred("confirmed fence"),
                GroupChange::Imported { .. } => self.occurred("import"),
                GroupChange::MasterElected(election) if election.is_unclean => {
                    self.occurred("unclean election");
                    // A group whose settings are unknown counts as a default one, which does not wait for such a log.
                    let mut directives = self.elections.directives.0.iter();
                    if self.unanswered_questions > 0
                        && directives.any(|(name, it)| name == broker && matches!(it, Directive::Exclude(_)))
                    {
                        self.in_sync.give_up_messages(broker, election.master_epoch);
                    }
                }
                _ => {}
            }
            self.elections.apply(now, broker, change);
        }
    }
}
