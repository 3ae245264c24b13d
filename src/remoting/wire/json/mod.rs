//! A JSON reader and writer compatible with Java's fastjson, which RocketMQ uses. The reader is a pull
//! parser: it builds no tree, and the caller keeps what it needs.

pub(super) mod compact;
mod reader;
mod writer;

pub use reader::{Event, Reader};
pub use writer::{Charset, put_int, put_text};

#[cfg(test)]
mod tests;
