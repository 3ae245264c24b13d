//! Which brokers stay in the routes, and in which role, when brokers or nodes fail.

mod acting_master;
mod conflicts;
mod joining_nodes;
mod leader_changes;
mod lost_broker_connections;
mod mass_eviction_guard;
mod paused_nodes;
