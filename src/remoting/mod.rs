//! RocketMQ's remoting protocol: [`wire`] handles frames and headers, and [`protocol`] defines typed
//! requests, replies and bodies.

pub mod broker_requests;
pub(crate) mod error_code;
pub mod protocol;
pub(crate) mod request_kinds;
pub mod wire;
