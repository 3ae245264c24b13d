//! Fuzzes registration bodies in the plain, legacy and compressed formats.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::fuzzing::registration(bytes));
