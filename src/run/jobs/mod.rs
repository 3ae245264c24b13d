//! What a node does on its own, once at its start or for as long as it runs.

pub(super) mod acl_modes;
pub(super) mod adoption;
pub(super) mod broker_probes;
pub(super) mod closed_ports;
pub(super) mod first_writes;
pub(crate) mod given_settings;
pub(super) mod host_limits;
mod kv_differences;
mod kv_import;
pub(super) mod left_behind;
pub(super) mod publication;
mod recorded_settings;
pub(super) mod replacement;
pub(super) mod sole_sessions;
