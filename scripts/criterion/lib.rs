//! Empty, because only the benchmarks of porcupine-rs use criterion.
