//! RocketMQ's remoting protocol: [`wire`] has frames and headers, and [`protocol`] typed requests, replies and bodies.

pub(crate) mod error_code;
pub mod protocol;
pub mod wire;
