//! The nameserver itself.
//!
//! - [`handlers`]: the request rules, as synchronous functions of the tables. [`route_cache`] holds encoded
//!   routes.
//! - [`service`]: executes requests, which may mean waiting for Raft. It also decides readiness.
//! - [`min_broker_id`]: notifies brokers when the lowest ID of their group changes.
//! - [`event_log`]: logs the changes made by applied entries.

pub mod event_log;
pub mod handlers;
pub mod min_broker_id;
pub mod route_cache;
pub mod service;
