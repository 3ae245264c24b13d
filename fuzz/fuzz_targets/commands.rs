//! Fuzzes the decoding of the commands in a log entry.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| storage::testing::commands(bytes));
