//! Disk health monitoring. [`DiskGuard`] tracks free space and manages a [`ReserveFile`]; [`Watchdog`]
//! detects stalled writes. The consensus crate decides how to react.
//!
//! The limits trigger before the log fails, because either `ENOSPC` or a hung write is fatal to the process
//! once it reaches consensus.

mod guard;
mod reserve;
mod space;
mod watchdog;

pub use guard::{DiskGuard, SpaceLevel, SpaceLimits, SpaceStatus};
pub use reserve::ReserveFile;
pub use space::{FileSystemSpace, Space, SpaceSource};
pub use watchdog::{Watchdog, WriteGauge, WriteLevel, WriteLimits};
