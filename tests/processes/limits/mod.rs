//! Memory, disk, threads and open files: what a node takes, and what it does when they run out.

mod budgets;
pub(crate) mod footprint;
mod full_disk;
mod open_files;
mod registration_load;
mod shortages;
mod ten_thousand_clients;
