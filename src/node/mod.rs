//! The parts of a node: its [`config`], its files, its ports, its log, and the handles to its components.
//! [`run`](crate::run()) puts them together.

pub(crate) mod acknowledgments;
mod addresses;
pub(crate) mod client;
pub mod config;
pub(crate) mod data_directory;
mod error;
mod listeners;
#[cfg(feature = "cli")]
pub(crate) mod logging;
mod open_files;
mod options;
pub(crate) mod recent_log;
mod running;

pub use addresses::Advertised;
pub use error::RunError;
pub use listeners::Listeners;
pub use open_files::{fit_open_files, raise_open_files};
pub use options::{DIRECTORY_ID_KEY, NodeConfig};
pub use running::RunningNode;
pub(crate) use running::guard_alert;
