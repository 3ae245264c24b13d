//! Taking, receiving and installing snapshots.
//!
//! - [`driver`]: schedules snapshots and log purges.
//! - [`receiving`]: receives a snapshot from the leader in chunks.
//! - [`installer`]: passes a received snapshot to openraft once that is safe.
//! - [`stoppable`]: ends snapshot writes at shutdown.

pub(crate) mod driver;
pub(crate) mod installer;
pub(crate) mod receiving;
pub(crate) mod stoppable;
