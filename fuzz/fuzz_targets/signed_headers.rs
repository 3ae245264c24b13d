//! Fuzzes requests to a node that enforces signatures.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::fuzzing::signed_headers(bytes));
