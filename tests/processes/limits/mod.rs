//! Memory, disk, threads and open files: what a node takes, and what it does when they run out.

mod budgets;
pub(crate) mod footprint;
mod full_disk;
mod open_files;
mod queues;
mod registration_load;
#[cfg(target_os = "linux")]
mod shortages;
mod ten_thousand_clients;
