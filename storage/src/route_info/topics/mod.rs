//! How topics are stored: a `table` of leaves, whose rows refer to interned `queue_data`.

pub(super) mod leaf;
pub(super) mod queue_data;
pub(super) mod recent_changes;
pub(super) mod sorted_names;
pub(super) mod table;
pub(super) mod topic;
