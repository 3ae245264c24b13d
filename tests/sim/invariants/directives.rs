//! During a pause only an operator moves the master's role, and an excluded replica wins only by force.

use std::collections::BTreeSet;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange};
use storage::directives::{ALL_GROUPS, Directive};

#[derive(Default)]
pub(crate) struct Directives(pub(crate) BTreeSet<(Name, Directive)>);

impl Directives {
    pub(crate) fn of(table: &RouteInfo) -> Self {
        let mut all = BTreeSet::from([(Name::from(ALL_GROUPS), Directive::Pause)]);
        for (name, group) in table.controlled_groups() {
            let of_replicas =
                group.replicas.keys().flat_map(|id| [Directive::Exclude(*id), Directive::Stop(*id)]);
            all.extend(of_replicas.chain([Directive::Pause]).map(|directive| (name.clone(), directive)));
        }
        all.retain(|(name, directive)| table.directive(name, *directive).is_some());
        Self(all)
    }

    /// Checks a change against the group's state before it.
    pub(crate) fn check(
        &mut self,
        group: &Name,
        before: &ControlledGroup,
        change: &GroupChange,
    ) -> Result<(), String> {
        match change {
            GroupChange::Directed { directive, reason: Some(_) } => {
                _ = self.0.insert((group.clone(), *directive))
            }
            GroupChange::Directed { directive, .. } => _ = self.0.remove(&(group.clone(), *directive)),
            GroupChange::MasterElected(won)
                if won.reason != ElectionReason::Forced && Some(won.id) != before.master =>
            {
                let has = |name: &str, directive| self.0.contains(&(name.into(), directive));
                let is_automatic = !matches!(won.reason, ElectionReason::First | ElectionReason::Designated);
                let moves = Some(won.id) != before.master.or(before.former_master);
                let is_paused = has(group, Directive::Pause) || has(ALL_GROUPS, Directive::Pause);
                if has(group, Directive::Exclude(won.id)) || is_paused && is_automatic && moves {
                    return Err(format!("{group}: {won}, despite {:?}", self.0));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
