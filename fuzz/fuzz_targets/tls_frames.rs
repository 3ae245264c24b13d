//! Fuzzes frames inside TLS, and raw bytes sent instead of TLS.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raft_namesrv::fuzzing::tls_frames(bytes));
