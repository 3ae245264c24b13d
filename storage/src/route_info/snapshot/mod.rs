//! Writes a state as `chunks`, and `load`s it again. Its `hash` shows whether two states are equal.

pub(super) mod chunks;
pub(super) mod hash;
pub(super) mod load;
pub(super) mod topic_records;
