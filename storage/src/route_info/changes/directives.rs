//! Applies [`crate::directives`].

use crate::Position;
use crate::command::{Name, Origin};
use crate::controller::{ControlledGroup, GroupChange};
use crate::directives::{ALL_GROUPS, Directive, SetDirective};
use crate::outcome::{Event, Outcome};
use crate::overrides::SetDrain;
use crate::route_info::{DirectiveOrigin, RouteInfo};
use std::sync::Arc;

impl RouteInfo {
    /// Looks up a directive that was given under exactly this broker name.
    #[must_use]
    pub fn directive(&self, broker: &str, directive: Directive) -> Option<&DirectiveOrigin> {
        self.directives.get(&(broker.into(), directive))
    }

    /// Returns the older of a group's own pause and that of all groups.
    #[must_use]
    pub fn pause(&self, broker: &str) -> Option<&DirectiveOrigin> {
        let pauses =
            [broker, ALL_GROUPS].into_iter().filter_map(|name| self.directive(name, Directive::Pause));
        pauses.min_by_key(|given| given.origin.unix_ms)
    }

    /// Returns the outcome if the command changes nothing.
    pub(in crate::route_info) fn check_directive(&self, set: &SetDirective) -> Result<(), Outcome> {
        let group_version = self.controlled_group(&set.broker).version;
        if set.group_version.is_some_and(|expected| expected != group_version) {
            return Err(Outcome::Conflict { group_version });
        }
        if self.directive(&set.broker, set.directive).map(|given| &given.reason) == set.reason.as_ref() {
            return Err(Outcome::Done { changed: false });
        }
        Ok(())
    }

    pub(in crate::route_info) fn set_directive(
        &mut self,
        at: Position,
        set: &SetDirective,
        origin: &Origin,
        events: &mut Vec<Event>,
    ) -> Outcome {
        if let Err(outcome) = self.check_directive(set) {
            return outcome;
        }
        let SetDirective { broker, directive, reason, .. } = set.clone();
        let key = (broker.clone(), directive);
        let first = self.directives.remove(&key).map_or_else(|| origin.clone(), |given| given.origin);
        self.directives.extend(reason.clone().map(|reason| (key, DirectiveOrigin { origin: first, reason })));
        if directive == Directive::Drain {
            self.set_drain(at, &SetDrain { broker, drained: reason.is_some() }, origin, events);
        } else {
            self.void_decisions(at, &broker);
            events.push(Event::GroupChanged {
                broker,
                change: Box::new(GroupChange::Directed { directive, reason }),
            });
        }
        Outcome::Done { changed: true }
    }

    /// Makes the decisions conflict that were made without knowing of a directive.
    fn void_decisions(&mut self, at: Position, broker: &Name) {
        let names = self.controlled_groups().map(|(name, _)| name);
        let names: Vec<Name> =
            names.filter(|name| broker == ALL_GROUPS || *name == broker).cloned().collect();
        for name in names {
            if let Some(group) = self.controlled.get_mut(&name) {
                Arc::make_mut(group).version = at;
            }
        }
    }

    /// Drops the directives for what an update has removed, because names and ids are used again.
    pub(super) fn drop_directives(
        &mut self,
        broker: &Name,
        before: &ControlledGroup,
        after: &ControlledGroup,
    ) {
        let removed = before.replicas.keys().filter(|id| !after.replicas.contains_key(id));
        let of_replicas = removed.flat_map(|id| [Directive::Exclude(*id), Directive::Stop(*id)]);
        for directive in of_replicas.chain(after.is_absent().then_some(Directive::Pause)) {
            self.directives.remove(&(broker.clone(), directive));
        }
    }
}
