//! What a node does on its own, once at its start or for as long as it runs.

pub(super) mod acl_modes;
pub(super) mod adoption;
pub(super) mod broker_probes;
pub(super) mod closed_ports;
pub(crate) mod given_settings;
pub(super) mod host_limits;
pub(super) mod kv_differences;
pub(super) mod kv_import;
pub(super) mod left_behind;
pub(super) mod publication;
mod recorded_settings;
pub(super) mod replacement;
pub(super) mod sole_sessions;
