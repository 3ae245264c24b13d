//! Registrations. `plan` computes the effect, which `register` applies and `difference` reduces to what is new.

pub(in crate::route_info) mod body_digests;
pub(in crate::route_info) mod conflicts;
pub(in crate::route_info) mod difference;
pub(in crate::route_info) mod plan;
pub(in crate::route_info) mod register;
