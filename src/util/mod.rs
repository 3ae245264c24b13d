//! General utilities that know nothing of RocketMQ or Raft.

pub(crate) mod address;
pub(crate) mod advice;
pub(crate) mod budget;
pub(crate) mod counter;
pub(crate) mod dns;
pub(crate) mod manual;
pub(crate) mod near_miss;
pub(crate) mod order;
pub(crate) mod paths;
pub(crate) mod phrases;
pub(crate) mod platform;
pub(crate) mod printable;
pub(crate) mod text;
