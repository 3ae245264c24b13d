//! The exchange of starts at both ends, and the check of a process that is new.
//!
//! A new process is checked against the other processes that answer at the addresses of its node. When the process that
//! was known still answers, two run, and the new one is on a copy. A name may stand for several addresses, so all of them
//! are asked; what does not answer proves nothing.

use super::connector::{Connector, HANDSHAKE_MAX, Shaken, Target, broken};
use super::handshake::{ChannelKind, HandshakeError};
use super::node_info::NodeInfo;
use super::start_exchange::{Answer, Decision, Stated, receive, send};
use super::start_rules::{
    both_count, is_checked, refuse, refuse_outdated, refused_by_peer, save_seen, state,
};
use super::stream::BoxedStream;
use crate::api::AlertKey;
use crate::limits::ADDRESSES_PER_NAME_MAX;
use crate::local::{LocalNode, StartRefusal, StatedStart};
use futures_util::FutureExt;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

/// How long the addresses of a node have to say which processes are there.
const ASK_MAX: Duration = Duration::from_millis(500);

/// A process at the other end of a connection that this node talks to.
#[derive(Debug, Clone)]
pub(crate) struct PeerProcess {
    /// `None`: one of the two nodes does not count its starts.
    pub(crate) id: Option<u64>,
    /// Ends its connections: another process is that node now, or this node stops.
    pub(crate) ended: CancellationToken,
}

impl PeerProcess {
    fn not_counted(local: &LocalNode) -> Self {
        Self { id: None, ended: local.lifecycle.stop.clone() }
    }
}

/// Where a process is.
#[derive(Debug, Clone, Copy)]
enum Place<'a> {
    /// It answers at this address of the node.
    At(&'a str),
    /// It calls from here.
    From(&'a str),
}

impl Place<'_> {
    fn text(self) -> String {
        match self {
            Self::At(address) => format!("answers at {address}"),
            Self::From(from) => format!("calls from {from}"),
        }
    }
}

/// The client's part of the exchange.
pub(super) async fn exchange_with_server(
    connector: &Connector,
    shaken: &mut Shaken,
    address: &str,
) -> Result<PeerProcess, HandshakeError> {
    let exchange = async {
        let local = connector.local();
        if !both_count(local, &shaken.info) {
            // A node of an earlier version cannot know that this one may not take part any more.
            return match local.starts.outdated() {
                Some(at) => Err(HandshakeError::OwnStartRefused(StartRefusal::Outdated(at.why))),
                None => Ok(PeerProcess::not_counted(local)),
            };
        }
        let stated: Stated = receive(&mut shaken.stream, &shaken.session).await?;
        let checked = check(connector, shaken, &stated, Place::At(address)).await?;
        let answer = Answer { stated: state(local)?, refused: checked.as_ref().err().copied() };
        send(&mut shaken.stream, &shaken.session, &answer).await?;
        let process = checked.map_err(HandshakeError::StartRefused)?;
        let Decision { refused } = receive(&mut shaken.stream, &shaken.session).await?;
        match refused {
            None => Ok(process),
            Some(refusal) => {
                refused_by_peer(local, shaken.info.node_id, refusal);
                Err(HandshakeError::OwnStartRefused(refusal))
            }
        }
    };
    let in_time = timeout(HANDSHAKE_MAX, exchange).await;
    in_time.map_err(|_| broken("what listens there has not said in time which start it is"))?
}

/// The server's part of the exchange.
pub(super) async fn exchange_with_client(
    connector: &Connector,
    shaken: &mut Shaken,
    from: &str,
) -> Result<PeerProcess, HandshakeError> {
    let local = connector.local();
    if !both_count(local, &shaken.info) {
        return Ok(PeerProcess::not_counted(local));
    }
    send(&mut shaken.stream, &shaken.session, &state(local)?).await?;
    let Answer { stated, refused } = receive(&mut shaken.stream, &shaken.session).await?;
    // What a process that may not take part itself has against this one proves nothing.
    if let Some(refusal) = refused.filter(|_| stated.outdated.is_none()) {
        refused_by_peer(local, shaken.info.node_id, refusal);
        return Err(HandshakeError::OwnStartRefused(refusal));
    }
    let checked = check(connector, shaken, &stated, Place::From(from)).await?;
    let decision = Decision { refused: checked.as_ref().err().copied() };
    send(&mut shaken.stream, &shaken.session, &decision).await?;
    checked.map_err(HandshakeError::StartRefused)
}

/// Checks the process at the other end. Only members take part in Raft: others are not checked.
async fn check(
    connector: &Connector,
    shaken: &mut Shaken,
    stated: &Stated,
    place: Place<'_>,
) -> Result<Result<PeerProcess, StartRefusal>, HandshakeError> {
    let (local, info) = (connector.local(), &shaken.info);
    if let Err(refusal) = refuse_outdated(local, info, stated, &place.text()) {
        return Ok(Err(refusal));
    }
    let id = Some(stated.start.process);
    if !is_checked(local, info) {
        return Ok(Ok(PeerProcess { id, ..PeerProcess::not_counted(local) }));
    }
    let stated = stated_start(info, stated);
    if let Some(ended) = local.starts.known(&stated) {
        return Ok(Ok(PeerProcess { id, ended }));
    }
    let there = others(connector, &stated, place).await;
    if has_ended(&mut shaken.stream) {
        return Err(broken("the process is gone"));
    }
    Ok(match local.starts.accept(&stated, &there) {
        Ok(ended) => {
            save_seen(local, stated.node_id);
            // The member was restarted with the right data. If a refused process still runs, it raises them again.
            AlertKey::identity_of(stated.node_id).iter().for_each(|key| local.alerts.clear(key));
            Ok(PeerProcess { id, ended })
        }
        Err(refusal) => Err(refuse(local, stated.node_id, refusal, &place.text())),
    })
}

/// Whether a process is gone that waits for this node, and so has sent nothing. What is left of a process that was killed
/// must not be taken for a second one beside its successor.
fn has_ended(stream: &mut BoxedStream) -> bool {
    stream.read(&mut [0]).now_or_never().is_some()
}

/// The processes that answer at the addresses of a node, with one that is known to be there. What does not answer in time
/// is not among them, nor what may not take part in Raft any more.
async fn others(connector: &Connector, stated: &StatedStart, place: Place<'_>) -> Vec<StatedStart> {
    let directory = Some(stated.directory_id);
    let target = Target { id: stated.node_id, channel: ChannelKind::Call, directory };
    let by = Instant::now() + ASK_MAX;
    let here = match place {
        Place::At(address) => Some(address),
        Place::From(_) => None,
    };
    let names = connector.local().addresses(stated.node_id);
    let asked = names.iter().map(|name| async move {
        let resolved = timeout_at(by, connector.resolve(name)).await;
        let Ok(Ok(mut addresses)) = resolved else { return Vec::new() };
        addresses.truncate(ADDRESSES_PER_NAME_MAX);
        addresses.retain(|address| Some(address.as_str()) != here);
        let asked =
            addresses.iter().map(|address| timeout_at(by, process_at(connector, target, name, address)));
        join_all(asked).await.into_iter().filter_map(Result::ok).flatten().collect()
    });
    let mut there = join_all(asked).await.concat();
    there.extend(here.map(|_| stated.clone()));
    there
}

/// Which process of a node answers at an address, if one does. Says nothing of this node's own start.
async fn process_at(connector: &Connector, target: Target, name: &str, address: &str) -> Option<StatedStart> {
    let Shaken { mut stream, info, session } = connector.shake_hands(target, name, address).await.ok()?;
    if !both_count(connector.local(), &info) {
        return None;
    }
    let stated: Stated = receive(&mut stream, &session).await.ok()?;
    stated.outdated.is_none().then(|| stated_start(&info, &stated))
}

fn stated_start(info: &NodeInfo, stated: &Stated) -> StatedStart {
    let &NodeInfo { node_id, directory_id, vote, last, .. } = info;
    StatedStart { node_id, directory_id, start: stated.start, vote, last }
}

#[cfg(test)]
mod tests;
