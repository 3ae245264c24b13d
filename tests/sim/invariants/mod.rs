//! The properties that must hold in every run, one per file.

pub(crate) mod acknowledged;
pub(crate) mod dead_leave;
pub(crate) mod directives;
pub(crate) mod epochs;
pub(crate) mod failover;
pub(crate) mod former_leader;
pub(crate) mod guard_keeps;
pub(crate) mod healthy_master;
pub(crate) mod in_sync;
pub(crate) mod living_stay;
pub(crate) mod losses;
pub(crate) mod master_route;
pub(crate) mod members;
pub(crate) mod newest_wins;
pub(crate) mod notices;
pub(crate) mod one_history;
pub(crate) mod one_process;
pub(crate) mod overrides;
pub(crate) mod progress;
pub(crate) mod quiet;
pub(crate) mod registered_is_known;
pub(crate) mod routes;
pub(crate) mod topics;
pub(crate) mod writable;
