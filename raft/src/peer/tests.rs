//! Tests that both ends report a version mismatch.

use super::callers::shake_hands;
use super::connector::Connector;
use super::dialer::Dialer;
use super::handshake::fuzzing::{client, info, server};
use super::handshake::{self, ChannelKind, Client, HandshakeError, PROTOCOL, Refusal, Server};
use super::node_info::NodeInfo;
use super::stream::{BoxedStream, NetworkFuture, PeerNetwork};
use crate::api::{Directory, Member, Options, SnapshotPolicy, Timing};
use crate::local::LocalNode;
use std::fmt::Debug;
use std::io;
use std::sync::{Arc, Mutex};
use storage::runtime::SystemRuntime;
use storage::testing::memory_log::MemoryLog;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

const SECRET: &[u8] = b"s";
const LATER: u16 = PROTOCOL + 1;

/// The directory of a member of the cluster in [`info`].
struct MemberDirectory;

impl Directory for MemberDirectory {
    fn starts(&self) -> u64 {
        1
    }

    fn cluster_id(&self) -> Option<u128> {
        info(1).cluster_id
    }

    fn save_cluster_id(&self, _cluster_id: u128) -> io::Result<()> {
        Ok(())
    }
}

fn node(id: u64) -> Arc<LocalNode> {
    let options = Options {
        node_id: id,
        members: vec![Member { id: 2, address: "b:9976".into() }],
        listen_address: None,
        timing: Timing::default(),
        credentials: crate::PeerCredentials::unencrypted(SECRET),
        initial_commands: Vec::new(),
        snapshots: SnapshotPolicy::default(),
        batch_commands_max: Options::BATCH_COMMANDS_MAX,
        state_bytes_max: Options::STATE_BYTES_MAX,
        known_version: storage::ClusterVersion::KNOWN,
        upgrade: Default::default(),
    };
    Arc::new(LocalNode::new(
        options,
        info(id).directory_id,
        Arc::new(MemberDirectory),
        Arc::new(MemoryLog::default()),
        Arc::new(SystemRuntime),
    ))
}

/// Captures logged warnings.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Visit for Lines {
    fn record_debug(&mut self, _field: &Field, value: &dyn Debug) {
        self.0.lock().unwrap().push(format!("{value:?}"));
    }
}

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        event.record(&mut self.clone());
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[tokio::test]
async fn newer_caller_is_refused_with_a_rate_limited_warning() {
    let (local, lines) = (node(2), Lines::default());
    let connector = Connector::new(Arc::clone(&local), Arc::new(NewerPeer { gone: Mutex::new(true) }));
    let _logging = tracing::subscriber::set_default(lines.clone());
    for _ in 0..3 {
        let (mut near, far) = tokio::io::duplex(4096);
        let caller = Client { protocol: LATER, ..client(SECRET) };
        let (called, taken) = tokio::join!(
            handshake::connect(&mut near, caller),
            shake_hands(&connector, Box::new(far), "10.0.0.1:40000", Default::default)
        );
        assert!(taken.is_none());
        let Err(HandshakeError::Refused(refusal, _)) = called else { panic!("{called:?}") };
        assert_eq!(refusal, Refusal::OtherVersion(PROTOCOL));
    }
    let lines = lines.0.lock().unwrap();
    let expected = format!(
        "node 1 at 10.0.0.1:40000 speaks version {LATER} of the peer protocol, but this node (2) speaks \
         version {PROTOCOL}. Run a newer release of raft-namesrv on node 2"
    );
    assert_eq!(*lines, [expected]);
    assert!(local.alerts.texts().is_empty(), "a refused caller raises no alert");
}

/// A network in which node 2 speaks a newer version, or is down if `gone` is set.
struct NewerPeer {
    gone: Mutex<bool>,
}

impl PeerNetwork for NewerPeer {
    fn connect<'a>(&'a self, _address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        if *self.gone.lock().unwrap() {
            return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) });
        }
        let (near, mut far) = tokio::io::duplex(4096);
        tokio::spawn(async move {
            let later = Server { protocol: LATER, ..server(SECRET) };
            let refused = |_: &_| (info(2), Some(Refusal::OtherVersion(LATER)));
            handshake::accept(&mut far, later, refused).await
        });
        Box::pin(async move {
            let near: BoxedStream = Box::new(near);
            Ok(near)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test]
async fn version_alert_clears_when_the_peer_goes_down() {
    let (local, network) = (node(1), Arc::new(NewerPeer { gone: Mutex::new(false) }));
    let connector = Connector::new(Arc::clone(&local), Arc::clone(&network) as Arc<dyn PeerNetwork>);
    let dialer = Dialer::new(connector);
    let call = || async { dialer.connect(2, ChannelKind::Control, None).await.err() };
    assert_eq!(
        call().await.unwrap(),
        format!("b:9976: the node speaks version {LATER} of the peer protocol")
    );
    let alert = local.alerts.texts().concat();
    let parts = [format!("node 2 at b:9976 speaks version {LATER}"), format!("version {PROTOCOL}.")];
    assert!(parts.iter().all(|part| alert.contains(part)), "{alert}");
    assert!(alert.contains("Run a newer release of raft-namesrv on node 1"), "{alert}");
    *network.gone.lock().unwrap() = true;
    assert!(call().await.is_some());
    assert!(local.alerts.texts().is_empty());
}

/// A network in which node 2 is a build of cluster version 8, which accepts any caller.
struct OldPeer;

fn of_version_8(id: u64) -> NodeInfo {
    NodeInfo { capabilities: 0x080f, ..info(id) }
}

impl PeerNetwork for OldPeer {
    fn connect<'a>(&'a self, _address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        let (near, mut far) = tokio::io::duplex(4096);
        tokio::spawn(async move {
            handshake::accept(&mut far, server(SECRET), |_| (of_version_8(2), None)).await
        });
        Box::pin(async move { Ok(Box::new(near) as BoxedStream) })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test]
async fn build_below_the_oldest_served_version_is_refused_in_both_directions() {
    let local = node(1);
    let connector = Connector::new(Arc::clone(&local), Arc::new(OldPeer));
    assert!(Dialer::new(connector.clone()).connect(2, ChannelKind::Control, None).await.is_err());
    let alert = local.alerts.texts().concat();
    assert!(alert.contains("node 2 at b:9976 is refused: it knows cluster version 8"), "{alert}");

    let (mut near, far) = tokio::io::duplex(4096);
    let caller = Client { target: 1, target_directory: None, info: of_version_8(2), ..client(SECRET) };
    let (called, taken) = tokio::join!(
        handshake::connect(&mut near, caller),
        shake_hands(&connector, Box::new(far), "b:1", Default::default)
    );
    assert!(taken.is_none());
    assert!(matches!(called, Err(HandshakeError::Refused(Refusal::OtherVersion(LATER), _))), "{called:?}");
}
