//! Empty, because nothing is built with it. Cargo.toml says why it exists.
