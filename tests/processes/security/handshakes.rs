//! TLS handshakes of many clients at once. On a busy machine, a test can be too late to see their order, and tries again.

use super::{Authority, Files, connect, server_flags};
use crate::client::{Client, request};
use crate::process::{Node, until};
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

const CROWD: usize = 300;

/// A node with a certificate, and a client's first message to it.
struct Trial {
    node: Node,
    ca: Authority,
    hello: Vec<u8>,
    _dir: tempfile::TempDir,
}

impl Trial {
    fn start() -> Self {
        let (dir, ca, mut hello) = (tempfile::tempdir().unwrap(), Authority::new(), Vec::new());
        let files = Files(dir.path());
        let node = files.node(&server_flags(&files.write("server", &ca.issue("127.0.0.1"))));
        let client = rustls::ClientConnection::new(ca.client("").into(), "127.0.0.1".try_into().unwrap());
        client.unwrap().write_tls(&mut hello).unwrap();
        Self { node, ca, hello, _dir: dir }
    }

    /// Returns connections that the node has accepted.
    fn connections(&self, count: usize) -> Vec<TcpStream> {
        let streams = (0..count).map(|_| TcpStream::connect(self.node.address).unwrap()).collect();
        assert!(is_served(&mut connect(&self.node)));
        streams
    }

    /// Lets the node receive all hellos at once.
    fn greet(&self, crowd: &[TcpStream]) {
        self.node.pause(true);
        for mut stream in crowd {
            stream.write_all(&self.hello).unwrap();
            stream.set_nonblocking(true).unwrap();
        }
        self.node.pause(false);
    }
}

fn is_served(client: &mut Client) -> bool {
    client.call(&request(106, &[])).is_ok_and(|response| response.code == 0)
}

fn waiting(crowd: &[TcpStream]) -> usize {
    crowd.iter().rev().filter(|stream| stream.peek(&mut [0]).is_err()).count()
}

fn await_answers(crowd: &[TcpStream]) {
    for stream in crowd {
        stream.set_nonblocking(false).unwrap();
        assert_eq!(stream.peek(&mut [0]).unwrap(), 1, "each handshake is answered");
    }
}

#[test]
fn connected_client_does_not_wait_for_the_handshakes_of_others() {
    let trial = Trial::start();
    let mut connected = connect(&trial.node).with_tls(trial.ca.client(""));
    until("ten lookups overtake most handshakes", || {
        let crowd = trial.connections(CROWD);
        assert!(is_served(&mut connected));
        trial.greet(&crowd);
        // A single one may be first by chance.
        assert!((0..10).all(|_| is_served(&mut connected)));
        let overtaken = waiting(&crowd);
        await_answers(&crowd);
        overtaken > CROWD / 2
    });
}

#[test]
fn newest_handshake_overtakes_a_crowd_that_has_waited_for_a_second() {
    let trial = Trial::start();
    let mut connected = connect(&trial.node);
    until("a newcomer overtakes a third of the crowd", || {
        let (crowd, newcomer) = (trial.connections(CROWD), trial.connections(1));
        trial.greet(&crowd);
        assert!((0..3).all(|_| is_served(&mut connected)));
        trial.node.pause(true);
        let paused = Instant::now();
        until("the crowd has waited", || paused.elapsed() > Duration::from_secs(1));
        trial.greet(&newcomer);
        await_answers(&newcomer);
        let overtaken = waiting(&crowd);
        await_answers(&crowd);
        overtaken > CROWD / 3
    });
    trial.node.logged_until("the newest are served first");
}
