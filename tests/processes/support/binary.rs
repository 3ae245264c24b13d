//! Runs the binary named by `$BIN`, or else the one that cargo built. Black-box suites use this module so
//! that they can also check a release build or an installed binary.

use crate::process::{Node, command_for, free_address, until};
use std::path::Path;
use std::process::Command;

/// Long enough that a busy machine causes no election, which would fail an in-flight write.
pub(super) const STABLE_LEADER: [&str; 2] =
    ["-DelectionTimeoutMinMillis=3000", "-DelectionTimeoutMaxMillis=4000"];

pub(crate) fn path() -> String {
    let named = std::env::var("BIN").ok().filter(|path| !path.is_empty());
    named.map_or_else(
        || env!("CARGO_BIN_EXE_raft-namesrv").to_owned(),
        |path| std::path::absolute(path).unwrap().display().to_string(),
    )
}

pub(crate) fn command() -> Command {
    command_for(&path())
}

/// Builds a `serve` command that listens on ephemeral ports.
pub(crate) fn serve(data: &Path) -> Command {
    let mut serve = command();
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(data);
    serve
}

/// Starts a cluster member without waiting for it to serve.
pub(crate) fn member(dir: &Path, id: usize, peer: &str, members: &str, flags: &[&str]) -> Node {
    let mut serve = serve(&dir.join(id.to_string()));
    serve.args(["--node-id", &id.to_string(), "--peer-listen", peer, "--members", members]);
    serve.args(STABLE_LEADER).args(flags);
    Node::spawn(serve)
}

/// Starts a new cluster with node ids 1 to `size`, and waits until it has finished bootstrapping.
pub(crate) fn cluster(dir: &Path, size: usize, flags: &[&str]) -> Vec<Node> {
    let peers: Vec<_> = (1..=size).map(|id| (id, free_address())).collect();
    let members = peers.iter().map(|(id, peer)| format!("{id}={peer}")).collect::<Vec<_>>().join(",");
    let nodes: Vec<_> = peers.iter().map(|(id, peer)| member(dir, *id, peer, &members, flags)).collect();
    for node in &nodes {
        node.boot_line();
        until("all nodes have published their addresses", || {
            let response = node.get("/rocketmq/nsaddr").body;
            nodes.iter().all(|node| response.contains(&node.at()))
        });
    }
    nodes
}
