//! Fuzzes the decoding of snapshot chunks.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| storage::testing::snapshot(bytes));
