//! A minimal wire-level client or broker, with one connection to one node.

use crate::process::PATIENCE;
use bytes::BytesMut;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use raft_namesrv::test_kit::broker_requests::{BrokerHeader, TopicTable};
use raft_namesrv::test_kit::wire::{Decoder, RemotingCommand, codes::request as code, encode};
use rustls::ClientConnection;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};
use storage::command::DataVersion;

static OPAQUE: AtomicI32 = AtomicI32::new(1);

/// Gives a request a unique `opaque`.
pub(crate) fn numbered(command: RemotingCommand) -> RemotingCommand {
    RemotingCommand { opaque: OPAQUE.fetch_add(1, Ordering::Relaxed), ..command }
}

/// Builds a request with a unique `opaque`.
pub(crate) fn request(code: i32, fields: &[(&str, &str)]) -> RemotingCommand {
    let command = numbered(RemotingCommand::request(code, 0));
    fields.iter().fold(command, |command, (key, value)| command.with(key, value))
}

/// Builds a REGISTER_BROKER request for a broker in cluster `C`.
pub(crate) fn registration(name: &str, id: &str, address: &str, topics: &[&str]) -> RemotingCommand {
    registration_in("C", name, id, address, topics)
}

/// Like [`registration`], for any cluster.
pub(crate) fn registration_in(
    cluster: &str,
    name: &str,
    id: &str,
    address: &str,
    topics: &[&str],
) -> RemotingCommand {
    let version = DataVersion { counter: 1, state_version: 0, timestamp: 1_700_000_000_000 };
    let header = BrokerHeader {
        cluster: cluster.into(),
        name: name.into(),
        address: address.into(),
        id: id.parse().unwrap(),
    };
    let command = header.register(address, &TopicTable::new(version, topics.iter().map(|topic| (*topic, 4))));
    // Without a checksum, so that tests can change the body.
    numbered(command).with("bodyCrc32", "0")
}

/// Gives a registration another data version.
pub(crate) fn with_counter(command: RemotingCommand, counter: u32) -> RemotingCommand {
    let mut body: serde_json::Value = serde_json::from_slice(&command.body).unwrap();
    body["topicConfigSerializeWrapper"]["dataVersion"]["counter"] = counter.into();
    command.with_body(body.to_string().into_bytes())
}

/// Builds the whole registration of a master that creates topics on demand.
pub(crate) fn creating_topics(name: &str, counter: u32, topics: &[&str]) -> RemotingCommand {
    let command = registration(name, "0", "10.0.0.1:1", &[topics, &[name, "TBW102"]].concat());
    let mut body: serde_json::Value = serde_json::from_slice(&command.body).unwrap();
    body["topicConfigSerializeWrapper"]["topicConfigTable"]["TBW102"]["perm"] = 7.into();
    with_counter(command.with_body(body.to_string().into_bytes()), counter)
}

/// Builds a REGISTER_BROKER request for a master, with a compressed body.
pub(crate) fn compressed_registration(
    name: &str,
    topics: impl ExactSizeIterator<Item = String>,
) -> RemotingCommand {
    let mut body = ZlibEncoder::new(Vec::new(), Compression::fast());
    let number = |body: &mut ZlibEncoder<Vec<u8>>, number: usize| {
        body.write_all(&u32::try_from(number).unwrap().to_be_bytes()).unwrap();
    };
    let part = |body: &mut ZlibEncoder<Vec<u8>>, bytes: &[u8]| {
        number(body, bytes.len());
        body.write_all(bytes).unwrap();
    };
    part(&mut body, br#"{"counter":1,"stateVersion":0,"timestamp":1700000000000}"#);
    number(&mut body, topics.len());
    for topic in topics {
        part(&mut body, format!("{topic} 4 4 6 SINGLE_TAG {{}}").as_bytes());
    }
    part(&mut body, b"[]");
    number(&mut body, 0);
    let address = format!("{name}.test:10911");
    let fields = [
        ("brokerName", name),
        ("brokerId", "0"),
        ("brokerAddr", &address),
        ("clusterName", "C"),
        ("haServerAddr", &address),
        ("compressed", "true"),
    ];
    request(code::REGISTER_BROKER, &fields).with_body(body.finish().unwrap())
}

/// A node takes a close within 0.5 s of a response that took 2.5 s for a broker's request timeout, and keeps that broker.
/// Returns how long to wait after the response to a request, so that a close is a disconnect on a busy machine too.
pub(crate) fn wait_before_closing(sent: Instant) -> Duration {
    Duration::from_secs((sent.elapsed() >= Duration::from_secs(2)).into())
}

pub(crate) struct Client {
    stream: TcpStream,
    tls: Option<ClientConnection>,
    decoder: Decoder,
    received: BytesMut,
}

impl Client {
    pub(crate) fn connect(to: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(to)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self { stream, tls: None, decoder: Decoder::for_client(), received: BytesMut::new() })
    }

    /// Switches the connection to TLS.
    pub(crate) fn with_tls(self, config: rustls::ClientConfig) -> Self {
        let connection = ClientConnection::new(config.into(), "127.0.0.1".try_into().unwrap());
        Self { tls: Some(connection.unwrap()), ..self }
    }

    pub(crate) fn send(&mut self, command: &RemotingCommand) -> io::Result<()> {
        let mut out = BytesMut::new();
        encode(&command.head(), &command.body, command.serialization, &mut out);
        self.send_bytes(&out)
    }

    pub(crate) fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.stream).write_all(bytes),
            None => self.stream.write_all(bytes),
        }
    }

    /// Reads the next response.
    pub(crate) fn next(&mut self) -> io::Result<RemotingCommand> {
        loop {
            if let Some(response) = self.decoder.next(&mut self.received).unwrap() {
                return Ok(response);
            }
            let mut buffer = [0; 8192];
            let read = match &mut self.tls {
                Some(tls) => rustls::Stream::new(tls, &mut self.stream).read(&mut buffer),
                None => self.stream.read(&mut buffer),
            };
            match read? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                read => self.received.extend_from_slice(&buffer[..read]),
            }
        }
    }

    /// Sends a request and reads its response.
    pub(crate) fn call(&mut self, command: &RemotingCommand) -> io::Result<RemotingCommand> {
        let sent = Instant::now();
        self.send(command)?;
        let response = self.next()?;
        std::thread::sleep(wait_before_closing(sent));
        assert_eq!(response.opaque, command.opaque, "response to a different request");
        Ok(response)
    }

    /// Like [`Self::call`], but asserts success.
    pub(crate) fn call_ok(&mut self, command: &RemotingCommand) -> RemotingCommand {
        let response = self.call(command).unwrap();
        assert_eq!((response.code, response.remark.as_deref()), (0, None), "code {}", command.code);
        response
    }
}
