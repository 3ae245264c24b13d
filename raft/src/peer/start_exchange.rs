//! What follows a handshake between nodes that count their starts: each states its start, and says whether it takes the
//! other.
//!
//! ```text
//! server → client   Stated     the server's start: at once, so that a node that only asks which process is there need not answer
//! client → server   Answer     the client's start, its refusal if any
//! server → client   Decision   the server's refusal if any
//! ```
//! Each message ends with a proof over the handshake and the message.

use super::frame;
use super::handshake::{HandshakeError, Session};
use crate::limits::HANDSHAKE_BYTES_MAX;
use crate::local::{Start, StartRefusal};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use storage::format;
use storage::marker::OutdatedStart;
use tokio::io::{AsyncRead, AsyncWrite};

/// A node's start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stated {
    pub(crate) start: Start,
    /// Its directory may not take part in Raft any more.
    pub(crate) outdated: Option<OutdatedStart>,
}

/// The client's answer to the start of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub(crate) stated: Stated,
    pub(crate) refused: Option<StartRefusal>,
}

/// The server's answer to the start of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Decision {
    pub(crate) refused: Option<StartRefusal>,
}

/// One of the messages.
pub(crate) trait Message: Serialize + DeserializeOwned {
    /// Its name, which its proof covers.
    const NAME: &'static str;
}

impl Message for Stated {
    const NAME: &'static str = "start of the server";
}

impl Message for Answer {
    const NAME: &'static str = "answer of the client";
}

impl Message for Decision {
    const NAME: &'static str = "decision of the server";
}

/// Sends a message.
pub(crate) async fn send<S, M>(stream: &mut S, session: &Session, message: &M) -> io::Result<()>
where
    S: AsyncWrite + Unpin,
    M: Message,
{
    let bytes = format::encode(M::NAME, message).map_err(io::Error::other)?;
    let proof = session.prove(M::NAME, &bytes);
    frame::write_sized(stream, &[bytes.as_slice(), &proof].concat()).await
}

/// Receives a message.
pub(crate) async fn receive<S, M>(stream: &mut S, session: &Session) -> Result<M, HandshakeError>
where
    S: AsyncRead + Unpin,
    M: Message,
{
    let received = frame::read(stream, HANDSHAKE_BYTES_MAX, || ()).await?;
    let bytes = session.verify(M::NAME, &received)?;
    let decoded = format::decode(M::NAME, bytes);
    decoded.map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e).into())
}

/// The bytes as each of the messages. See [`crate::fuzzing`].
#[cfg(any(test, fuzzing))]
pub(crate) fn check(bytes: &[u8]) {
    fn one<M: Message + PartialEq>(bytes: &[u8]) {
        let Ok(message) = format::decode::<M>(M::NAME, bytes) else { return };
        let again = format::encode(M::NAME, &message).and_then(|bytes| format::decode::<M>(M::NAME, &bytes));
        assert!(again.is_ok_and(|again| again == message));
    }
    one::<Stated>(bytes);
    one::<Answer>(bytes);
    one::<Decision>(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::LogId;
    use storage::marker::Outdated;

    const SESSION: Session = Session::of([7; 32]);

    #[test]
    fn bytes_of_the_messages_stay_what_they_are() {
        let outdated = Some(OutdatedStart { why: Outdated::RunsTwice, process: 8 });
        let stated = Stated { start: Start { number: 3, process: 9 }, outdated };
        assert_eq!(format::encode(Stated::NAME, &stated).unwrap(), [1, 3, 9, 1, 1, 8]);
        let refused = Some(StartRefusal::OlderStart { stated: 4, seen: 5 });
        let answer = Answer { stated: Stated { outdated: None, ..stated }, refused };
        assert_eq!(format::encode(Answer::NAME, &answer).unwrap(), [1, 3, 9, 0, 1, 0, 4, 5]);
        let refusals = [
            (StartRefusal::OlderVote { seen: 5 }, vec![1, 5]),
            (StartRefusal::OlderLog { acknowledged: LogId { term: 2, index: 8 } }, vec![2, 2, 8]),
            (StartRefusal::RunsTwice, vec![3]),
            (StartRefusal::Replaced, vec![4]),
            (StartRefusal::Outdated(Outdated::OlderCopy), vec![5, 0]),
        ];
        for (refusal, expected) in refusals {
            let decision = Decision { refused: Some(refusal) };
            assert_eq!(
                format::encode(Decision::NAME, &decision).unwrap(),
                [&[1, 1], expected.as_slice()].concat()
            );
        }
    }

    #[tokio::test]
    async fn a_message_without_the_proof_of_its_handshake_is_refused() {
        let decision = Decision { refused: None };
        let mut sent = Vec::new();
        send(&mut sent, &SESSION, &decision).await.unwrap();
        assert_eq!(receive::<_, Decision>(&mut &*sent, &SESSION).await.unwrap(), decision);
        let other = receive::<_, Decision>(&mut &*sent, &Session::of([8; 32])).await;
        assert!(matches!(other, Err(HandshakeError::Secret)), "{other:?}");
        let as_another = receive::<_, Stated>(&mut &*sent, &SESSION).await;
        assert!(matches!(as_another, Err(HandshakeError::Secret)), "{as_another:?}");
    }
}
