//! Applies commands. Each file has one kind of change, with the accessors of its table.

pub(super) mod cluster_events;
pub(super) mod cluster_version;
pub(super) mod controller;
pub(super) mod deletions;
pub(super) mod directives;
pub(super) mod eviction_guard;
mod given_settings;
pub(super) mod kv;
pub(super) mod operations;
pub(super) mod overrides;
pub(super) mod permissions;
pub(super) mod registration;
pub(super) mod remove;
mod settings;
pub(super) mod stale_entries;
pub(super) mod suspensions;
pub(super) mod tenures;
pub(super) mod topics;
pub(super) mod users;
