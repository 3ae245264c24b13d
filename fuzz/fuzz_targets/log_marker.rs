//! Fuzzes the marker file of a data directory.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| storage::testing::marker(bytes));
