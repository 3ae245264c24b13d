//! Fuzzes opening a log from its segment files.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| storage::testing::log(bytes));
