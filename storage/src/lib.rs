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
//! This crate contains no networking and no consensus code. It is internal to raft-namesrv, and its items can
//! change in any release.
//!
//! # Example
//!
//! Three brokers register, one unregisters and one expires. A snapshot then brings back the same state. In a
//! cluster, Raft gives every node these entries in this order.
//!
//! ```
//! use storage::command::{Cause, Origin, QueueConfig, Registration, Removal, RemoveBrokers, TopicConfig};
//! use storage::route_info::Loader;
//! use storage::snapshots::{SledSnapshots, SnapshotMeta, Snapshots};
//! use storage::{Change, Command, LogId, RouteInfo};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! const TERM: u64 = 1;
//!
//! fn apply(table: &mut RouteInfo, change: Change) {
//!     let index = table.revision().map_or(1, |last| last.index + 1);
//!     table.apply_entry(LogId { term: TERM, index }, &[Command { origin: Origin::default(), change }]);
//! }
//!
//! // A removal names the registration that it removes, so a broker that has registered anew stays.
//! fn removal(table: &RouteInfo, broker: &str, cause: Cause) -> Vec<Removal> {
//!     let brokers = table.live_brokers().filter(|(_, live)| live.broker == broker);
//!     let removals = brokers.map(|(key, live)| Removal {
//!         cluster: key.cluster.clone(),
//!         broker: live.broker.clone(),
//!         address: key.address.clone(),
//!         incarnation: Some(live.incarnation),
//!         cause,
//!     });
//!     removals.collect()
//! }
//!
//! let mut table = RouteInfo::default();
//! for (broker, address) in [("a", "10.0.0.1:10911"), ("b", "10.0.0.2:10911"), ("c", "10.0.0.3:10911")] {
//!     let mut registration = Registration::of_master("shop".into(), broker.into(), address.into());
//!     let queues = QueueConfig { read: 8, write: 8, perm: 6, sys_flag: 0 };
//!     // A broker also has a topic with its own name.
//!     registration.topics = [broker, "orders"].map(|topic| TopicConfig { topic: topic.into(), queues }).into();
//!     apply(&mut table, Change::RegisterBroker(Box::new(registration)));
//! }
//!
//! // Broker a unregisters.
//! let brokers = removal(&table, "a", Cause::Asked);
//! apply(&mut table, Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: None }));
//!
//! // Broker b expires. Apply reads no clock, so the leader decides that, for its own term.
//! let brokers = removal(&table, "b", Cause::Expired { idle_ms: 120_000 });
//! apply(&mut table, Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: Some(TERM) }));
//! assert_eq!(["a", "b", "c"].map(|broker| table.queue("orders", broker).is_some()), [false, false, true]);
//!
//! // Write a snapshot to sled.
//! let directory = tempfile::tempdir()?;
//! let last = table.revision().ok_or("nothing was applied")?;
//! let state_hash = table.state_hash().total;
//! let store = SledSnapshots::open(directory.path())?;
//! let mut writer = store.begin(SnapshotMeta { last, membership: Default::default(), state_hash, unix_ms: 0 })?;
//! for chunk in table.chunks() {
//!     writer.chunk(&chunk?)?;
//! }
//! writer.commit()?;
//! drop(store);
//!
//! // Load it, as a node does when it starts.
//! let store = SledSnapshots::open(directory.path())?;
//! let reader = store.open(last)?;
//! let mut loader = Loader::new();
//! for number in 0.. {
//!     let Some(chunk) = reader.chunk(number)? else { break };
//!     loader.chunk(&chunk)?;
//! }
//! assert_eq!(loader.finish()?.state_hash(), table.state_hash());
//! # Ok(())
//! # }
//! ```

#![forbid(unsafe_code)]

pub mod access;
pub mod backup;
mod cluster_event;
pub mod cluster_version;
pub mod command;
pub mod controller;
pub mod deliberate_bug;
pub mod directives;
pub mod directory;
pub mod disk;
pub mod entry;
pub mod files;
pub mod format;
mod host_port;
pub mod limits;
pub mod log;
pub mod log_id;
pub mod log_place;
pub mod marker;
mod name_order;
mod open_error;
pub mod outcome;
pub mod overrides;
pub mod position;
pub mod removed;
pub mod route_info;
pub mod runtime;
pub mod settings;
pub mod snapshots;
pub mod split_mix;
#[cfg(any(test, fuzzing, feature = "test-kit"))]
pub mod testing;
pub mod user;

pub use cluster_version::ClusterVersion;
pub use command::{Change, Command};
pub use host_port::HostPort;
pub use log_id::{LogId, Vote};
pub use name_order::sorted_by_name;
pub use outcome::Outcome;
pub use position::{At, Position};
pub use route_info::RouteInfo;
pub use settings::Settings;
