//! The replicated state machine of raft-namesrv, with its log and snapshots.
//!
//! ```text
//! Command ──▶ log (own write-ahead log) ──▶ RouteInfo::apply ──▶ Outcome
//!                                              │
//!                                              └─▶ snapshots (sled)
//! ```
//!
//! - [`command`]: every state change as data; [`Outcome`] is the result of applying one.
//! - [`cluster_version`]: which commands the log may contain; [`entry`]: their encoding as a log entry.
//! - [`user`]: users, roles and secrets; `controller`: the broker groups whose masters this cluster elects.
//! - `overrides`: drains and address views, which an operator puts on top of what brokers register.
//! - [`removed`]: detects registrations that race with a pending removal.
//! - [`route_info`]: the state machine, that is, the nameserver tables, which only `apply` can change.
//! - [`log`]: entries, vote and metadata, synced before they are acknowledged; [`log_place`]: a location in
//!   the log files.
//! - [`snapshots`]: full states, so that the log can be purged; [`backup`]: a full state in a single file.
//! - [`directory`]: a node's data directory, locked and validated against its [`marker`].
//! - [`mod@format`]: serialization; the only module that uses bincode.
//! - [`limits`]: the size limits.
//! - [`runtime`], [`files`]: wall clock, randomness and files behind small traits that a simulation can
//!   replace.
//!
//! This crate contains no networking and no consensus code.

#![forbid(unsafe_code)]

pub mod backup;
mod cluster_event;
pub mod cluster_version;
pub mod command;
#[doc(hidden)]
pub mod controller;
#[doc(hidden)]
pub mod deliberate_bug;
#[doc(hidden)]
pub mod directives;
pub mod directory;
pub mod disk;
pub mod entry;
pub mod files;
pub mod format;
pub mod limits;
pub mod log;
pub mod log_id;
pub mod log_place;
pub mod marker;
mod open_error;
pub mod outcome;
#[doc(hidden)]
pub mod overrides;
pub mod position;
pub mod removed;
pub mod route_info;
pub mod runtime;
pub mod settings;
pub mod snapshots;
pub mod split_mix;
#[cfg(any(test, fuzzing, feature = "test-kit"))]
#[doc(hidden)]
pub mod testing;
pub mod user;

pub use cluster_version::ClusterVersion;
pub use command::{Change, Command};
pub use log_id::{LogId, Vote};
pub use outcome::Outcome;
pub use position::{At, Position};
pub use route_info::RouteInfo;
pub use settings::Settings;

/// The previously released name for [`testing`].
#[cfg(any(test, fuzzing, feature = "test-kit"))]
#[doc(hidden)]
#[deprecated(note = "use `testing`")]
pub use testing as checks;
