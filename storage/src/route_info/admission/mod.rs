//! What the leader checks before it proposes a command: its `growth`, its `effort`, and whether it changes anything.

pub(super) mod effort;
pub(super) mod growth;
pub(super) mod prepare;
