//! Probes of brokers, over real sockets and in real time.

use super::{assert_stays, gone, registered, removals, until};
use crate::client::{Broker, Client, bytes_of};
use crate::nodes::Node;
use raft_namesrv::wire::RemotingCommand;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use storage::command::Cause;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    Running,
    /// It answers with code 1, as with ACL 1.0.
    Failing,
    Frozen,
    /// Old connections are silent, and new ones are closed.
    BehindFirewall,
    /// It accepts nothing, and its answers on the old connection are overdue.
    SlowAndOutOfFiles,
}

/// A broker's port, which refuses every probe as a broker with ACL 2.0 does.
struct Listening {
    broker: Broker,
    state: watch::Sender<State>,
    answers: Arc<AtomicUsize>,
}

impl Listening {
    async fn on(host: &str, name: &str) -> Self {
        let listener = TcpListener::bind((host, 0)).await.unwrap();
        let broker = Broker { address: listener.local_addr().unwrap().to_string(), ..Broker::new(name, 2) };
        let (state, states) = watch::channel(State::Running);
        let answers = Arc::<AtomicUsize>::default();
        let counter = Arc::clone(&answers);
        tokio::spawn(async move {
            let mut backlog = Vec::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                match *states.borrow() {
                    State::BehindFirewall => {}
                    State::SlowAndOutOfFiles => backlog.push(stream),
                    _ => drop(tokio::spawn(answer(stream, states.clone(), Arc::clone(&counter)))),
                }
            }
        });
        Self { broker, state, answers }
    }

    fn answers(&self) -> usize {
        self.answers.load(Ordering::Relaxed)
    }

    /// Registers, and changes to `state` once the node has read an answer.
    async fn register_and_become(&self, connection: &mut Client, state: State) {
        self.state.send_replace(State::Running);
        connection.done(&self.broker.register()).await;
        let before = self.answers();
        // Two answers may be for the probes of an earlier freeze.
        until("the broker is probed", async || self.answers() > before + 3).await;
        self.state.send_replace(state);
    }
}

async fn answer(
    mut stream: TcpStream,
    mut states: watch::Receiver<State>,
    answers: Arc<AtomicUsize>,
) -> Option<()> {
    loop {
        let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
        stream.read_exact(&mut frame).await.ok()?;
        assert!(String::from_utf8_lossy(&frame).contains(r#""code":46"#) && frame.ends_with(b"}{}"));
        let state =
            *states.wait_for(|state| !matches!(state, State::Frozen | State::BehindFirewall)).await.ok()?;
        let code = if state == State::Failing { 1 } else { 16 };
        if state == State::SlowAndOutOfFiles {
            sleep(Duration::from_millis(700)).await;
        }
        stream
            .write_all(&bytes_of(&RemotingCommand { flag: 1, ..RemotingCommand::request(code, 1) }))
            .await
            .ok()?;
        answers.fetch_add(1, Ordering::Relaxed);
    }
}

async fn probing_for(seconds: &str) -> Node {
    Node::alone_with(|config| drop(config.shown_settings.insert("brokerProbeTimeoutSeconds", seconds.into())))
        .await
}

#[tokio::test]
async fn of_the_brokers_on_a_connection_only_the_frozen_one_leaves_and_it_returns() {
    let nodes = [probing_for("3").await];
    let mut connection = Client::connect(nodes[0].address()).await;
    let mut others = Vec::new();
    for state in [State::BehindFirewall, State::SlowAndOutOfFiles] {
        let other = Listening::on("127.0.0.1", &format!("{state:?}")).await;
        other.register_and_become(&mut connection, state).await;
        others.push(other);
    }
    let frozen = Listening::on("127.0.0.1", "frozen").await;
    for _ in 0..2 {
        frozen.register_and_become(&mut connection, State::Frozen).await;
        gone(&nodes, &frozen.broker).await;
    }
    let causes = removals(&nodes[0], &frozen.broker);
    assert!(matches!(causes[..], [Cause::Expired { idle_ms: 3_000.. }, Cause::Expired { .. }]), "{causes:?}");
    for other in others {
        assert_stays(&nodes, &other.broker).await;
    }
}

#[tokio::test]
async fn third_host_is_not_called_and_zero_switches_probing_off() {
    let (on, off) = (probing_for("2").await, probing_for("0").await);
    let (third, unprobed) =
        (Listening::on("127.0.0.2", "third").await, Listening::on("127.0.0.1", "off").await);
    let _open = registered(&off, &unprobed.broker).await;
    let mut connection = registered(&on, &third.broker).await;
    Listening::on("127.0.0.1", "later").await.register_and_become(&mut connection, State::Running).await;
    assert_eq!((third.answers(), unprobed.answers()), (0, 0));
}

#[tokio::test]
async fn broker_that_logs_an_error_for_each_probe_gets_few() {
    let node = probing_for("2").await;
    let (failing, other) =
        (Listening::on("127.0.0.1", "failing").await, Listening::on("127.0.0.1", "other").await);
    failing.state.send_replace(State::Failing);
    let _open = (registered(&node, &failing.broker).await, registered(&node, &other.broker).await);
    until("the other is far ahead", async || {
        failing.answers() > 0 && other.answers() > failing.answers() + 6
    })
    .await;
}
