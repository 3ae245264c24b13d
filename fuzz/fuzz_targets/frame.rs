//! Fuzzes the frame decoder for client connections.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::fuzzing::frames(bytes));
