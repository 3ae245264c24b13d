//! Chooses the ports and the directory of `dev`.

use super::Args;
use crate::cli::{Failure, output};
use crate::node::config::{HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE};
use crate::server::Port;
use crate::util::text;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::path::Path;
use tempfile::TempDir;

/// Above the ports that Linux gives to connections, so that a killed node's ports stay free.
const FREE_PORTS: Range<u16> = 61_000..65_200;
/// The RocketMQ ports of up to nine nodes, and one port that claims the block.
const BLOCK: u16 = 10;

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
            args.data.display(),
            args.nodes
        ));
    }
    Ok((args, place))
}

/// The number of nodes that the data was created with. It is recorded, because a run with more nodes adds
/// directories but no members.
fn former_size(data: &Path) -> Option<u16> {
    let record = data.join("size");
    let Some(directories) = (1..BLOCK).filter(|id| data.join(format!("node-{id}")).exists()).max() else {
        drop(std::fs::remove_file(record));
        return None;
    };
    let recorded =
        text::read(&record, 1024).ok().and_then(|lines| text::trim(&lines.first()?.text()).parse().ok());
    if recorded.is_none() {
        // Only advice depends on it.
        drop(std::fs::write(record, format!("{directories}\n")));
    }
    recorded.or(Some(directories))
}

/// The claim keeps other runs of `dev` away from the block, even while its nodes are down.
fn free_block(nodes: u16) -> Option<(u16, TcpListener)> {
    let period = HTTP_PORT_DISTANCE + PEER_PORT_DISTANCE;
    let is_apart = |first: &u16| (first - FREE_PORTS.start) % period < PEER_PORT_DISTANCE;
    let mut blocks: Vec<u16> = FREE_PORTS.step_by(BLOCK.into()).filter(is_apart).collect();
    // Brokers that an earlier test left behind should not find this cluster.
    let skipped = std::process::id() as usize % blocks.len();
    blocks.rotate_left(skipped);
    blocks.into_iter().find_map(|first| {
        let claim = TcpListener::bind((Ipv4Addr::LOCALHOST, first + BLOCK - 1)).ok()?;
        let mut ports = (first..first + nodes)
            .flat_map(|port| [port, port + PEER_PORT_DISTANCE, port + HTTP_PORT_DISTANCE]);
        ports.all(|port| Port::bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()).then_some((first, claim))
    })
}
