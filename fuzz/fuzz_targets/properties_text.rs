//! Fuzzes the parser for Java properties.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::fuzzing::properties_text(bytes));
