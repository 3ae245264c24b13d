//! Fuzzes the peer handshake, with and without knowledge of the secret.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft::fuzzing::peer_handshake(bytes));
