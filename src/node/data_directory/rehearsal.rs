//! Tells whether a node could open its data directory. Takes no lock and changes nothing, so a node may be running there.

use super::own_files::Kind;
use super::{access, check_notes, refused};
use crate::node::RunError;
use crate::util::paths;
use rustix::fs::Access;
use std::io::{self, ErrorKind};
use std::path::Path;
use storage::ClusterVersion;
use storage::directory::{Directory, LOCK_FILE, LOG_DIR, SNAPSHOTS_DIR};
use storage::files::SystemFiles;
use storage::marker::Marker;

/// Checks the marker and the permissions, but not what the log and the snapshots contain. Returns the marker, unless
/// the directory is new.
pub(crate) fn rehearse(data: &Path, node_id: u64, known: ClusterVersion) -> Result<Option<Marker>, RunError> {
    Directory::check_version(data, &SystemFiles, known).map_err(|error| refused(data, error))?;
    let unreachable =
        |error| access::explain(data, &error, format!("cannot open {}: {error}", data.display()));
    if !paths::find(data).map_err(unreachable)?.is_some_and(|found| found.is_dir()) {
        // That includes a broken link, which the access then follows.
        let mut parts = data.ancestors().map(|part| part.components().as_path());
        let existing = parts.find(|part| part.symlink_metadata().is_ok()).unwrap_or(Path::new("."));
        let writable =
            rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK).map_err(io::Error::from);
        let unusable = |error| access::explain(data, &error, format!("cannot create it: {error}"));
        return writable.map(|()| None).map_err(unusable);
    }
    let marker = Directory::own_marker(data, node_id, &SystemFiles).map_err(|error| refused(data, error))?;
    if let Some(marker) = &marker
        && paths::exists(&data.join(marker.refused_file())).map_err(unreachable)?
    {
        return Err(RunError::Refused(
            "this node would be a second cluster, because the former one still had a majority at its first start; see \
             `raft-namesrv docs backup`"
                .to_owned(),
        ));
    }
    check_access(data, data, None)?;
    for (name, kind) in
        [(LOCK_FILE, None), (LOG_DIR, Some(Kind::Log)), (SNAPSHOTS_DIR, Some(Kind::Snapshots))]
    {
        check_access(data, &data.join(name), kind)?;
    }
    check_notes(data).map(|()| marker)
}

/// With a `kind`, also checks the node's files in the directory `path`.
fn check_access(data: &Path, path: &Path, kind: Option<Kind>) -> Result<(), RunError> {
    // The access reports a path that cannot be reached.
    let is_directory = path.metadata().is_ok_and(|found| found.is_dir());
    let entering = if is_directory { Access::EXEC_OK } else { Access::empty() };
    let entries = rustix::fs::access(path, Access::READ_OK | Access::WRITE_OK | entering)
        .map_err(io::Error::from)
        .and_then(|()| kind.filter(|_| is_directory).map(|kind| kind.list(path)).transpose());
    match entries {
        Ok(entries) => {
            let own = entries.unwrap_or_default().own;
            own.iter().try_for_each(|(path, kind)| check_access(data, path, Some(*kind)))
        }
        // A running node deletes old files.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(access::explain(data, &error, format!("cannot open {}: {error}", path.display()))),
    }
}
