//! Fuzzes the seal, pointer and chunks in a snapshot directory.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| storage::testing::stored_records(bytes));
