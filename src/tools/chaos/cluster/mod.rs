//! The cluster under test: how its nodes are stopped, paused and cut off.

mod children;
mod commands;
mod network;
mod ports;

pub(super) use children::Children;
pub(super) use commands::Commands;
pub(super) use network::{Link, Links};

use super::history::Slot;
use crate::api::{MemberChangeRequest, routes};
use crate::cli::{http, identity};
use crate::client::http::call;
use crate::config::HTTP_PORT_DISTANCE;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const REPLACE_WAIT: Duration = Duration::from_secs(60);

pub(super) enum Target {
    /// Child processes that this command starts.
    Own(Children),
    /// An existing cluster.
    Attached { nodes: Nodes, commands: Commands },
}

/// The slots and RocketMQ addresses of the nodes, in the order of `--addr`.
#[derive(Debug, Clone)]
pub(super) struct Nodes {
    pub(super) slots: Vec<Slot>,
    pub(super) addresses: Vec<String>,
}

impl Nodes {
    /// Numbers the addresses from 1.
    pub(super) fn counted(addresses: Vec<String>) -> Self {
        Self { slots: (1..=addresses.len()).collect(), addresses }
    }

    pub(super) fn index(&self, slot: Slot) -> usize {
        self.slots.iter().take_while(|other| **other != slot).count()
    }

    pub(super) fn address(&self, slot: Slot) -> &str {
        &self.addresses[self.index(slot)]
    }
}

/// An action on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Kill,
    /// Stops the node gracefully.
    Stop,
    Start,
    Pause,
    Resume,
}

impl Target {
    pub(super) fn nodes(&self) -> Nodes {
        match self {
            Self::Own(children) => Nodes::counted(children.addresses(0)),
            Self::Attached { nodes, .. } => nodes.clone(),
        }
    }

    /// The HTTP address of a node, if it has one that responds.
    pub(super) async fn http_address(&self, slot: Slot, timeout: Duration) -> Option<String> {
        match self {
            Self::Own(children) => Some(children.addresses(HTTP_PORT_DISTANCE).swap_remove(slot - 1)),
            Self::Attached { nodes, .. } => Some(http::locate(nodes.address(slot), timeout).await.ok()?.http),
        }
    }

    pub(super) async fn apply(&self, action: Action, slot: Slot) -> Result<(), String> {
        match self {
            Self::Own(children) => match action {
                Action::Kill => children.stop(slot, Signal::KILL).await,
                Action::Stop => children.stop(slot, Signal::TERM).await,
                Action::Start => children.start(slot),
                Action::Pause | Action::Resume => {
                    children.signal(slot, if action == Action::Pause { Signal::STOP } else { Signal::CONT });
                    Ok(())
                }
            },
            Self::Attached { nodes, commands } => {
                let command = match action {
                    Action::Kill | Action::Stop => &commands.stop,
                    Action::Start => &commands.start,
                    Action::Pause => &commands.pause,
                    Action::Resume => &commands.resume,
                };
                commands::run(command.as_deref(), nodes, slot).await
            }
        }
    }

    /// Replaces all link faults. Only child nodes have proxies.
    pub(super) fn set_links(&self, links: Links) {
        if let Self::Own(children) = self {
            children.network.set(links);
        }
    }

    /// Starts an empty node in the slot of a stopped one, and makes it a member in its place.
    pub(super) async fn replace(&self, slot: Slot) -> Result<(), String> {
        let Self::Own(children) = self else {
            return Err("only nodes started by this command can be replaced".to_owned());
        };
        let (old, id, address) = children.renumber(slot);
        children.start(slot)?;
        let request = routes::CHANGE_MEMBERS.request(&MemberChangeRequest::Replace {
            old,
            id,
            address,
            force: false,
            dry_run: false,
        });
        let members = children.addresses(HTTP_PORT_DISTANCE);
        let member = &members[slot % members.len()];
        let deadline = Instant::now() + REPLACE_WAIT;
        loop {
            // The request resumes an interrupted replacement, and fails until the new node is listening.
            match call(member, identity::get(), &request, REPLACE_WAIT).await {
                Ok(_) => {
                    // Each node reserves disk space, so a long run would fill the disk with the data of
                    // former members.
                    drop(std::fs::remove_dir_all(children.data_of(old)));
                    return Ok(());
                }
                Err(failure) if Instant::now() > deadline => {
                    return Err(format!("cannot replace node {old}: {}", failure.message));
                }
                Err(_) => sleep(Duration::from_millis(200)).await,
            }
        }
    }

    /// Records the child nodes that exited unexpectedly, and returns whether any child node is down.
    pub(super) fn reap(&self) -> bool {
        matches!(self, Self::Own(children) if children.reap())
    }

    /// Kills the child nodes.
    pub(super) async fn shut_down(&self) {
        let Self::Own(children) = self else { return };
        for slot in self.nodes().slots {
            drop(children.stop(slot, Signal::KILL).await);
        }
    }

    /// Deletes the data directories of the child nodes.
    pub(super) fn remove_data(&self) {
        if let Self::Own(children) = self {
            children.remove_data();
        }
    }
}
