//! Chooses the ports and the directory of `dev`.

use super::Args;
use crate::cli::{Failure, output};
use crate::tools::free_ports::{BLOCK, free_block};
use crate::util::platform::FREE_PORTS;
use crate::util::{paths, text};
use std::net::TcpListener;
use std::path::Path;
use tempfile::TempDir;

/// What must be kept while the nodes run.
#[derive(Default)]
pub(super) struct Place {
    claim: Option<TcpListener>,
    directory: Option<TempDir>,
}

/// Returns the arguments with their final port and directory.
pub(super) fn choose(args: &Args) -> Result<(Args, Place), Failure> {
    let (mut args, mut place) = (args.clone(), Place::default());
    if args.port == 0 {
        if !args.temporary {
            return Err(Failure::arguments(
                "--port 0 needs --temporary, because the data records the ports".to_owned(),
            ));
        }
        let none = || Failure::listen(format!("no ports are free from {} up; pass --port", FREE_PORTS.start));
        let (port, claim) = free_block(args.nodes).ok_or_else(none)?;
        (args.port, place.claim) = (port, Some(claim));
    }
    if args.temporary {
        let directory = TempDir::with_prefix("raft-namesrv-").map_err(|e| {
            Failure::refused(format!("cannot create a temporary directory: {e}; check TMPDIR"))
        })?;
        args.data = place.directory.insert(directory).path().to_owned();
    }
    if let Some(before) = former_size(&args.data).filter(|before| *before != args.nodes) {
        output::warning(&format!(
            "{} has the data of {before} nodes, and --nodes {} does not change that cluster's members. \
             Pass --nodes {before}, or start a new cluster with --temporary or another --data.",
            paths::absolute(&args.data).display(),
            args.nodes
        ));
    }
    Ok((args, place))
}

/// The number of nodes that the data was created with. It is recorded, because a run with more nodes adds
/// directories but no members.
fn former_size(data: &Path) -> Option<u16> {
    let record = data.join("size");
    // A file with any other content is the user's.
    let recorded = text::read(&record, 1024).ok().and_then(|lines| lines.first()?.trimmed().parse().ok());
    let recorded = recorded.filter(|size| (1..BLOCK).contains(size));
    // A directory that cannot be reached stops its node.
    let Some(directories) = (1..BLOCK).filter(|id| data.join(format!("node-{id}")).metadata().is_ok()).max()
    else {
        if recorded.is_some() {
            drop(std::fs::remove_file(record));
        }
        return None;
    };
    if matches!(record.try_exists(), Ok(false)) {
        // Only advice depends on it.
        drop(std::fs::write(record, format!("{directories}\n")));
    }
    recorded.or(Some(directories))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_file_with_the_name_of_the_record_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("size"), "XL").unwrap();
        assert_eq!(former_size(dir.path()), None);
        std::fs::create_dir(dir.path().join("node-3")).unwrap();
        assert_eq!(former_size(dir.path()), Some(3));
        assert_eq!(std::fs::read(dir.path().join("size")).unwrap(), b"XL");
    }
}
