//! The commands that save, check and bring back the data of a cluster. Only `backup FILE` asks a running node; the others
//! work on files.

pub(super) mod backup;
mod new_cluster;
pub(super) mod recover;
mod report;
pub(super) mod restore;
pub(super) mod verify;
