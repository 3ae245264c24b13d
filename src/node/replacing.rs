//! What a node that replaces itself reports until it has taken its place.

use parking_lot::Mutex;
use raft::{Alert, AlertKey, Status};
use std::sync::atomic::{AtomicBool, Ordering};

/// The progress of a node's own replacement.
#[derive(Debug, Default)]
pub(crate) struct Replacing {
    /// Whether it is meant to vote. This outlasts a restart, with or without the setting.
    becomes_voter: AtomicBool,
    /// While the node asks for its changes: what it waits for, which is empty between two steps.
    obstacle: Mutex<Option<String>>,
}

impl Replacing {
    pub(crate) fn new(becomes_voter: bool) -> Self {
        Self { becomes_voter: becomes_voter.into(), ..Self::default() }
    }

    pub(crate) fn becomes_voter(&self) -> bool {
        self.becomes_voter.load(Ordering::Relaxed)
    }

    pub(crate) fn set_role(&self, is_voter: bool) {
        self.becomes_voter.store(is_voter, Ordering::Relaxed);
    }

    /// Takes `None` once the node has stopped asking.
    pub(crate) fn set_obstacle(&self, why: Option<String>) {
        *self.obstacle.lock() = why;
    }

    /// `status` returns the node's status, which only a node that may be replacing itself needs.
    pub(crate) fn alert(&self, status: impl FnOnce() -> Status) -> Option<Alert> {
        let obstacle = self.obstacle.lock().clone();
        if let Some(why) = obstacle.as_ref().filter(|why| !why.is_empty()) {
            let text =
                format!("this node has not taken its place in the cluster yet, and keeps trying: {why}");
            return Some(Alert::new(&AlertKey::Replacement, text));
        }
        let Status { node_id, members, .. } = self.becomes_voter().then(status)?;
        members.iter().find(|known| known.member.id == node_id && !known.voter)?;
        let text = match obstacle {
            Some(_) => "this node is about to become a voter. Stop no other node until then".to_owned(),
            None => format!(
                "this node has replaced a voter, but does not vote yet. Restart it with replaceLostData=true, or remove its \
                 former ID if that is still a member, and run `raft-namesrv members promote {node_id}`"
            ),
        };
        Some(Alert::new(&AlertKey::Replacement, text))
    }
}
