//! Commands that back up, verify and restore a cluster's data. Only `backup` contacts a running node;
//! the others work on files.

pub(crate) mod backup;
mod backup_directory;
mod new_cluster;
pub(crate) mod recover;
mod report;
pub(crate) mod restore;
pub(crate) mod verify;
