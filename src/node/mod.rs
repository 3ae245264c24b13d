//! The parts of a node that the ports and the background jobs share: its files, its log, its status, and what a
//! [`RunningNode`] does. [`run`](mod@crate::run) puts them together.

pub(crate) mod acknowledgments;
mod addresses;
pub(crate) mod backup_file;
pub(crate) mod cluster_events;
pub(crate) mod cluster_view;
pub(crate) mod data_directory;
mod drain;
mod error;
mod listeners;
#[cfg(feature = "cli")]
pub(crate) mod logging;
pub(crate) mod peer_queries;
pub(crate) mod recent_log;
pub(crate) mod replacing;
mod running;
pub(crate) mod status;

pub(crate) use addresses::Advertised;
pub use error::RunError;
pub use listeners::Listeners;
pub(crate) use running::Reported;
pub use running::RunningNode;
