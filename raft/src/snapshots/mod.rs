//! Taking, receiving and installing snapshots.
//!
//! - [`driver`]: schedules snapshots and log purges.
//! - [`receiving`]: receives a snapshot from the leader in chunks.
//! - [`installer`]: passes a received snapshot to openraft once that is safe.

pub(crate) mod driver;
pub(crate) mod installer;
pub(crate) mod receiving;
