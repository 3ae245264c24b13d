//! What operators have ordered for a broker name, and why. All types here are stored, from cluster version 7.

use crate::Position;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr as Name;

/// The broker name under which a [`Directive::Pause`] applies to every group, even to later ones.
pub const ALL_GROUPS: &str = "*";
/// Maximum length of a reason.
pub const REASON_BYTES_MAX: usize = 255;

/// An order that lasts until it is withdrawn, or its group or replica is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Directive {
    /// A drain that has a reason.
    Drain,
    /// Only an operator moves the master's role.
    Pause,
    /// The replica with this id is never elected.
    Exclude(i64),
    /// The replica with this id is about to stop, so its group must not count on it.
    Stop(i64),
}

/// Gives or withdraws a directive.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetDirective {
    /// Broker name.
    pub broker: Name,
    /// What is ordered.
    pub directive: Directive,
    /// `None` withdraws the directive.
    pub reason: Option<Name>,
    /// The command conflicts unless the controlled group still has this version.
    pub group_version: Option<Position>,
}

impl Directive {
    /// Returns the id of the replica that it names.
    #[must_use]
    pub fn replica(self) -> Option<i64> {
        match self {
            Self::Drain | Self::Pause => None,
            Self::Exclude(id) | Self::Stop(id) => Some(id),
        }
    }

    /// Says that the directive applies for this reason, or that it no longer does.
    #[must_use]
    pub fn describe(self, reason: Option<&str>) -> String {
        let not = if reason.is_some() { "" } else { "no longer " };
        let why = reason.filter(|text| !text.is_empty()).map(|text| format!(" ({text})")).unwrap_or_default();
        match self {
            Self::Drain => format!("{not}drained{why}"),
            Self::Pause => format!("automatic elections are {not}paused{why}"),
            Self::Exclude(id) => format!("replica {id} is {not}excluded from elections{why}"),
            Self::Stop(id) => format!("replica {id} is {not}about to stop{why}"),
        }
    }
}

/// Checks that a reason fits into a line of a table.
///
/// # Errors
/// Returns a message for the operator.
pub fn check_reason(reason: &str) -> Result<(), String> {
    if reason.len() > REASON_BYTES_MAX || reason.contains(char::is_control) {
        return Err(format!("invalid reason; write one line of at most {REASON_BYTES_MAX} bytes"));
    }
    Ok(())
}
