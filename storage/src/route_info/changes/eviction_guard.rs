//! The replicated state of the mass eviction guard: whether it is active, and which entry activated it.

use crate::Position;
use crate::command::SetEvictionGuard;
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;

impl RouteInfo {
    /// Activates or deactivates the guard. An already active guard keeps its original start position.
    pub(in crate::route_info) fn set_eviction_guard(
        &mut self,
        at: Position,
        command: &SetEvictionGuard,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let active = command.active;
        if active == self.eviction_guard.is_some() {
            return Outcome::Done { changed: false };
        }
        self.eviction_guard = active.then_some(at);
        events.push(Event::EvictionGuardChanged { active });
        Outcome::Done { changed: true }
    }
}
