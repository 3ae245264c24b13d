//! Invariants for TLS and request signatures.

use super::decode_chunks;
use crate::rocketmq_port::tls_session::TlsSession;
use crate::security::access::{AccessPolicy, AccessRules, AclMode, AuditedRequest, signature};
use crate::security::credentials::tls::{self, ClientCheck, ServerCheck};
use bytes::{Bytes, BytesMut};
use rustls::{ClientConnection, ServerConfig};
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::{Arc, LazyLock};
use storage::command::{Origin, SetUser};
use storage::user::{Role, Secret, User};
use storage::{Change, Command, LogId, RouteInfo};

static SERVER: LazyLock<Arc<ServerConfig>> =
    LazyLock::new(|| tls::server(tls::self_signed().unwrap(), ClientCheck::None).unwrap().into());

/// The server side of a connection that transfers only a few bytes at a time.
struct Socket {
    received: VecDeque<u8>,
    sent: VecDeque<u8>,
    piece_bytes: usize,
}

impl Read for Socket {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let read = (&mut self.received).take(self.piece_bytes as u64).read(bytes)?;
        if read == 0 { Err(ErrorKind::WouldBlock.into()) } else { Ok(read) }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let accepted = bytes.len().min(self.piece_bytes - self.sent.len());
        if accepted == 0 { Err(ErrorKind::WouldBlock.into()) } else { self.sent.write(&bytes[..accepted]) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Checks that frames decode the same over TLS regardless of record and packet boundaries, and arrive intact
/// through a socket that blocks. Also checks that the same bytes yield no plaintext when they are sent
/// instead of a handshake or injected into the session.
pub fn tls_frames(bytes: &[u8]) {
    let piece_bytes = 16 + usize::from(bytes.last().copied().unwrap_or_default());
    let socket = || Socket { received: VecDeque::new(), sent: VecDeque::new(), piece_bytes };
    let mut raw = TlsSession::new(Arc::clone(&SERVER), Bytes::copy_from_slice(bytes)).unwrap();
    assert!(read_all(&mut raw, &mut socket()).is_empty());

    let mut session = TlsSession::new(Arc::clone(&SERVER), Bytes::new()).unwrap();
    let mut socket = socket();
    let mut client = client();
    for record in bytes.chunks(3 * piece_bytes) {
        client.writer().write_all(record).unwrap();
    }
    let mut pieces = Vec::new();
    let mut echoed = Vec::new();
    let mut written = 0;
    while client.is_handshaking() || client.wants_write() || written < bytes.len() {
        while client.write_tls(&mut socket.received).unwrap() > 0 {}
        pieces.extend(read_all(&mut session, &mut socket));
        if !pieces.is_empty() {
            written += session.write(&mut socket, &[io::IoSlice::new(&bytes[written..])]).unwrap_or_default();
        }
        while !socket.sent.is_empty() {
            client.read_tls(&mut socket.sent).unwrap();
            client.process_new_packets().unwrap();
            drop(client.reader().read_to_end(&mut echoed));
        }
    }
    assert_eq!((&*pieces.concat(), &*echoed), (bytes, bytes));
    assert_eq!(decode_chunks(pieces), decode_chunks([bytes]));
    socket.received.extend(bytes);
    assert!(read_all(&mut session, &mut socket).is_empty());
}

pub(super) fn client() -> ClientConnection {
    let config = Arc::new(tls::client(None, ServerCheck::None).unwrap());
    let mut client = ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
    client.set_buffer_limit(None);
    client
}

fn read_all(session: &mut TlsSession, socket: &mut Socket) -> Vec<Vec<u8>> {
    let read = || {
        let mut buffer = BytesMut::with_capacity(2 * socket.piece_bytes);
        let mut read = session.read(socket, &mut buffer);
        while session.has_handshake_step() {
            read = session.process().and_then(|()| session.read(socket, &mut buffer));
        }
        read.ok().filter(|bytes| *bytes > 0).map(|_| buffer.to_vec())
    };
    std::iter::from_fn(read).collect()
}

/// Checks that a request is rejected without the secret, accepted once signed, and rejected again if
/// modified.
pub fn signed_headers(bytes: &[u8]) {
    let secret = Secret::new("not in any seed");
    let mut table = RouteInfo::default();
    let user = Some(User { role: Role::Admin, secrets: vec![secret.clone()] });
    let change = Change::SetUser(SetUser { access_key: "ops".into(), user, force: false });
    table.apply_entry(LogId { term: 1, index: 1 }, &[Command { origin: Origin::default(), change }]);
    let rules = AccessRules {
        own: AccessPolicy { mode: AclMode::Enforce, ..AccessPolicy::default() },
        ..AccessRules::default()
    };
    let passes = |command: &_| rules.check(command, [127, 0, 0, 1].into(), &table).objection.is_none();
    for command in decode_chunks([bytes]).0 {
        assert!(!passes(&command));
        AuditedRequest::of(&command, &"a:1".into(), None);
        let signed = signature::sign(command, "ops", &secret);
        assert_eq!(passes(&signed), signed.ext.as_ref().unwrap().len() <= crate::limits::SIGNED_FIELDS_MAX);
        // Longer than any field that may be left unsigned, because the signature does not cover value
        // boundaries.
        let more = "x".repeat(bytes.len() * 3 + 1);
        assert!(!passes(&signed.clone().with("topic", &more)) && !passes(&signed.with_body(more)));
    }
}
