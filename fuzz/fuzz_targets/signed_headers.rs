//! Fuzzes requests to a node that enforces signatures.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::checks::signed_headers(bytes));
