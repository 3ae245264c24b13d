//! What operators see: each group's `status`, and the `alerts`.

pub(super) mod alerts;
pub(super) mod hidden;
pub(super) mod status;
