//! Fuzzes the frames on a peer connection after the handshake.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft::fuzzing::peer_frames(bytes));
