//! Commands for trying and testing a cluster. No production node needs them.

pub(crate) mod bench;
pub(crate) mod chaos;
pub(crate) mod child;
pub(crate) mod dev;
mod free_ports;
pub(crate) mod play;
mod replicas;
