use super::*;
use crate::remoting::wire::{FRAME_MAX_BYTES, encode};

fn frame(length: u32, mark: u32, rest: &[u8]) -> BytesMut {
    let mut bytes = BytesMut::from(&length.to_be_bytes()[..]);
    bytes.extend_from_slice(&mark.to_be_bytes());
    bytes.extend_from_slice(rest);
    bytes
}

fn json(text: &str) -> BytesMut {
    let length = u32::try_from(text.len()).unwrap();
    frame(4 + length, length, text.as_bytes())
}

fn decode(mut bytes: BytesMut) -> Result<Option<RemotingCommand>, WireError> {
    Decoder::new(FRAME_MAX_BYTES).next(&mut bytes)
}

const REQUEST: &str = r#"{"code":105,"opaque":3,"extFields":{"topic":"t"}}"#;

#[test]
fn out_of_range_length_is_rejected_immediately() {
    let twelve = [b'{'; 12];
    for length in [0, 1, 3, 16_777_213, 0x7FFF_FFFF, 0x8000_0000, 0xFFFF_FFFF] {
        let refused = decode(frame(length, 0, &twelve));
        assert!(
            matches!(refused, Err(WireError::FrameLength { claimed, .. }) if claimed == length),
            "{length}: {refused:?}"
        );
    }
    // The largest valid frame. The limit includes the length field.
    assert_eq!(decode(frame(16_777_212, 8, &twelve)), Ok(None));
    assert_eq!(
        decode(frame(4, 0, &twelve)),
        Err(WireError::Header { serialization: Serialization::Json, reason: "a value is missing" })
    );
}

#[test]
fn oversized_header_is_rejected_before_the_frame_arrives() {
    for claimed in [97, 4096, 0x00FF_FFFF] {
        let refused = decode(frame(100, claimed, &[b'{'; 12]));
        assert_eq!(refused, Err(WireError::HeaderLength { claimed: claimed as usize, room: 96 }));
    }
}

#[test]
fn unknown_serialization_is_rejected() {
    assert_eq!(decode(frame(27, 7 << 24 | 23, &[b' '; 23])), Err(WireError::Serialization(7)));
}

#[test]
fn invalid_headers_are_rejected() {
    for text in [
        "",
        "hello there",
        r#"{"code":"#,
        r#"{"code":1} x"#,
        "[]",
        "null",
        r#"{"code":"x"}"#,
        r#"{"code":99999999999}"#,
    ] {
        let padded = json(text);
        let refused = Decoder::for_client().next(&mut padded.clone());
        assert!(matches!(refused, Err(WireError::Header { .. })), "{text}: {refused:?}");
    }
    for header in
        [&b"\0\x65\0\x01=\0"[..], b"\0\x65\0\x01=\0\0\0\x01\0\0\0\0\xFF\xFF\xFF\xFF\0\0\0\0", &[0; 16]]
    {
        let length = u32::try_from(header.len()).unwrap();
        let refused = decode(frame(4 + length, 1 << 24 | length, header));
        assert!(
            matches!(
                refused,
                Err(WireError::Header { serialization: Serialization::RocketMq, .. }) | Ok(None)
            ),
            "{refused:?}"
        );
    }
}

#[test]
fn decoding_starts_after_twelve_bytes() {
    let mut decoder = Decoder::new(FRAME_MAX_BYTES);
    let mut buffer = BytesMut::new();
    for byte in [0xFF; 11] {
        buffer.extend_from_slice(&[byte]);
        assert_eq!(decoder.next(&mut buffer), Ok(None));
    }
    buffer.extend_from_slice(&[0xFF]);
    assert!(decoder.next(&mut buffer).is_err());
}

#[test]
fn declared_length_allocates_nothing() {
    let mut decoder = Decoder::new(FRAME_MAX_BYTES);
    let mut buffer = frame(16_777_212, 16_000_000, REQUEST.as_bytes());
    let before = buffer.capacity();
    assert_eq!(decoder.next(&mut buffer), Ok(None));
    assert_eq!(buffer.capacity(), before);
}

#[test]
fn tls_handshake_has_a_distinct_error() {
    let mut hello = BytesMut::from(&b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\x00"[..]);
    assert_eq!(Decoder::new(FRAME_MAX_BYTES).next(&mut hello), Err(WireError::Tls));
}

#[test]
fn proxy_header_is_accepted_once_and_identifies_the_peer() {
    let line = b"PROXY TCP4 10.1.2.3 10.4.5.6 1111 9876\r\n";
    let mut decoder = Decoder::new(FRAME_MAX_BYTES);
    let mut buffer = BytesMut::from(&line[..]);
    assert_eq!(decoder.next(&mut buffer), Ok(None));
    assert_eq!(decoder.proxied(), Some("10.1.2.3:1111".parse().unwrap()));
    buffer.extend_from_slice(&json(REQUEST));
    assert_eq!(decoder.next(&mut buffer).unwrap().unwrap().opaque, 3);
    // A second PROXY header is not a valid frame.
    buffer.extend_from_slice(line);
    assert!(decoder.next(&mut buffer).is_err());
}

#[test]
fn tls_after_a_proxy_header_is_rejected() {
    let mut buffer = BytesMut::from(&b"PROXY UNKNOWN\r\n\x16\x03\x01"[..]);
    assert_eq!(Decoder::new(FRAME_MAX_BYTES).next(&mut buffer), Err(WireError::Tls));
}

#[test]
fn consecutive_frames_decode_with_their_bodies() {
    let mut stream = BytesMut::new();
    for opaque in 0..3 {
        let body = vec![b'x'; i32::unsigned_abs(opaque) as usize];
        let command = RemotingCommand::request(101, opaque).with("key", "k").with_body(body);
        for serialization in [Serialization::Json, Serialization::RocketMq] {
            encode(&command.head(), &command.body, serialization, &mut stream);
        }
    }
    let mut decoder = Decoder::new(FRAME_MAX_BYTES);
    for number in 0..6usize {
        let command = decoder.next(&mut stream).unwrap().unwrap();
        assert_eq!((command.opaque, command.body.len()), (i32::try_from(number / 2).unwrap(), number / 2));
        assert_eq!(command.serialization.byte() as usize, number % 2);
    }
    assert_eq!(decoder.next(&mut stream), Ok(None));
    assert!(stream.is_empty());
}

#[test]
fn header_can_be_peeked_before_the_body_arrives() {
    let command = RemotingCommand::request(103, 7).with("brokerName", "b");
    for serialization in [Serialization::Json, Serialization::RocketMq] {
        let mut head = BytesMut::new();
        crate::remoting::wire::encode_head(&command.head(), 1_000, serialization, &mut head);
        let decoder = Decoder::for_client();
        assert!((0..head.len()).all(|end| decoder.peek_header(&BytesMut::from(&head[..end])).is_none()));
        assert_eq!(decoder.peek_header(&head).unwrap().unwrap().field("brokerName"), Some("b"));
    }
}
