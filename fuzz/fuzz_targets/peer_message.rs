//! Fuzzes the decoding of peer messages.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft::fuzzing::peer_message(bytes));
