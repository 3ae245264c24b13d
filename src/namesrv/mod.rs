//! The nameserver itself.
//!
//! - [`handlers`]: the request rules, as synchronous functions of the tables. [`route_cache`] holds encoded
//!   routes. `suspensions` has the rule for routes with a frozen master.
//! - [`service`]: executes requests, which may mean waiting for Raft. It also decides readiness.
//! - `health`: what is wrong with which broker or topic. `operations`: an operator's commands, such as a drain.
//! - [`min_broker_id`]: notifies brokers when the lowest ID of their group changes. `notices` sends those,
//!   and the controller's.
//! - [`event_log`]: logs the changes made by applied entries.

pub(crate) mod event_log;
pub(crate) mod handlers;
pub(crate) mod health;
pub mod min_broker_id;
pub(crate) mod notices;
pub(crate) mod operations;
pub(crate) mod route_cache;
pub mod service;
pub(crate) mod suspensions;
mod view_clashes;
mod zones;
