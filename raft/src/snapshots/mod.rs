//! Taking and receiving snapshots.
//!
//! - [`driver`]: schedules snapshots and log purges.
//! - [`receiving`]: receives a snapshot from the leader in chunks.
//! - [`stoppable`]: ends snapshot writes at shutdown.

pub(crate) mod driver;
pub(crate) mod receiving;
pub(crate) mod stoppable;
