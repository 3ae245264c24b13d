//! The HTTP API, as far as nodes and their clients share it: the table of [`routes`], and the types of their requests and
//! responses. Field names are stable; new fields may be added.

mod access;
mod alerts;
mod backup;
mod brokers;
mod clients;
mod cluster;
mod controller;
mod history;
mod lockouts;
mod members;
pub(crate) mod openapi;
mod request;
pub(crate) mod routes;
mod settings;
mod status;
mod tables;
mod users;
mod watch;

pub(crate) use access::{Access, PROGRAM_HEADER};
pub(crate) use alerts::*;
pub(crate) use backup::*;
pub(crate) use brokers::*;
pub(crate) use clients::*;
pub(crate) use cluster::*;
pub(crate) use controller::*;
pub use history::HistoryView;
pub(crate) use history::*;
pub(crate) use lockouts::*;
pub(crate) use members::*;
pub(crate) use request::{CHANGED_HEADER, Endpoint, Raw, Request, Route};
pub(crate) use settings::*;
pub use status::StatusView;
pub(crate) use status::*;
pub(crate) use tables::*;
pub(crate) use users::*;
pub(crate) use watch::*;
