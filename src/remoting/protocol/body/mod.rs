//! Response bodies, encoded from the tables exactly as Java encodes them. Lists are sorted by name.

mod brokers;
mod listed_brokers;
mod listed_topics;
mod lists;
mod route;
mod writer;

pub use brokers::member_group;
pub(crate) use brokers::{address_in, cluster_info};
pub use listed_brokers::brokers_of_cluster_info;
pub(crate) use listed_brokers::each_entry;
pub(crate) use listed_brokers::{clusters_of_cluster_info, read_groups};
pub(crate) use listed_topics::{GET_ALL_TOPIC_CONFIG, ListedTopic, listed_topics};
pub use lists::{data_version, kv_table, topic_list};
pub(crate) use route::{RouteEntry, RouteExtras, RouteFragment, encode_route};

/// The KV namespace that configures ordered topics. It is included in routes and in registration responses.
pub const ORDER_TOPIC_NAMESPACE: &str = "ORDER_TOPIC_CONFIG";

#[cfg(test)]
mod tests;
