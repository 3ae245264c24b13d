//! Commands that back up, verify and restore a cluster's data. Only `backup` contacts a running node;
//! the others work on files.

pub(super) mod backup;
mod backup_directory;
mod new_cluster;
pub(super) mod recover;
mod report;
pub(super) mod restore;
pub(super) mod verify;
