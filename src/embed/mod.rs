//! The API for programs that embed nodes.

// A program that matches or builds a type in full would break at its next field or variant.
#![deny(clippy::exhaustive_enums, clippy::exhaustive_structs)]

mod access;
mod builder;
mod client;
mod error;
mod local_cluster;
mod log_context;
mod nameservers;
mod node;
mod operations;
mod route;
mod simulated_broker;
mod threads;
mod watch;

pub use crate::http_port::watch::{Changes, Event};
pub use builder::NodeBuilder;
pub use client::{Answer, Client};
pub use error::Error;
pub use local_cluster::LocalCluster;
pub use node::Node;
pub use route::{BrokerGroup, Queues, Route, StaticMapping};
pub use simulated_broker::{SimulatedBroker, SimulatedBrokerBuilder};
pub use watch::Watch;
