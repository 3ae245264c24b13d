//! The parts of a node: its [`config`], its files, its ports, its log, and what a [`RunningNode`] does.
//! [`run`](mod@crate::run) puts them together.

pub(crate) mod acknowledgments;
mod addresses;
pub(crate) mod alert_key;
pub(crate) mod backup_file;
pub(crate) mod cluster_events;
pub(crate) mod config;
pub(crate) mod data_directory;
mod drain;
mod error;
pub(crate) mod given_settings;
pub(crate) mod kv_file;
mod listeners;
#[cfg(feature = "cli")]
pub(crate) mod logging;
mod open_files;
mod options;
pub(crate) mod peer_queries;
pub(crate) mod recent_log;
mod running;
pub(crate) mod status;
pub(crate) mod upstream_source;

pub(crate) use addresses::Advertised;
pub use error::RunError;
pub use listeners::Listeners;
pub(crate) use open_files::{fit_open_files, raise_open_files};
pub(crate) use open_files::{raise_low_open_files, spare_files};
pub(crate) use options::DIRECTORY_ID_KEY;
pub use options::NodeConfig;
pub use running::RunningNode;
