//! Backups, and recovery from lost files or a lost quorum.

pub(crate) mod backup;
mod deleted_files;
mod recover;
mod scheduled_backups;
mod superseded;
