//! Properties that must hold for arbitrary bytes from a disk or a peer. The fuzz targets and the property
//! tests share these functions, and no other build includes them. The first input byte selects how the rest
//! is interpreted.
//!
//! With the `test-kit` feature, the submodules provide test helpers to other crates.

#[cfg(any(test, feature = "test-kit"))]
pub mod edits;
#[cfg(any(test, feature = "test-kit"))]
pub mod memory_log;
#[cfg(any(test, feature = "test-kit"))]
pub mod seeded_runtime;
#[cfg(any(test, feature = "test-kit"))]
pub mod seeds;
#[cfg(any(test, feature = "test-kit"))]
pub mod snapshots;

#[cfg(any(test, fuzzing))]
pub use crate::log::fuzzing::{log, marker};
#[cfg(any(test, fuzzing))]
pub use crate::route_info::fuzzing::{commands, snapshot};
#[cfg(any(test, fuzzing))]
pub use crate::snapshots::sled_store::fuzzing::stored_records;
