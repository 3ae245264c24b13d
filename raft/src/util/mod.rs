//! General utilities that are independent of Raft. The server crate uses them too.

mod clock;
mod eviction_queue;
mod histogram;
mod lookups;
mod niceness;
mod offload;
mod pool;
mod slow_log;
mod supervisor;
mod tasks;
mod threads;
mod warn_limit;

pub use clock::RunningClock;
pub use eviction_queue::{EvictionQueue, Ticket};
pub use histogram::Histogram;
pub use lookups::{Lookup, Lookups};
pub use niceness::{niceness, set_niceness};
pub use offload::{Cost, Priority, Queue, background, blocking, offload, report};
pub use pool::{CROWDED_AFTER, Step};
pub use slow_log::SlowLog;
pub use supervisor::Supervisor;
pub use tasks::{join_all, spawn};
pub use threads::{on_thread, try_thread, try_threads};
pub use warn_limit::{WarnLimit, WarnLimits};
