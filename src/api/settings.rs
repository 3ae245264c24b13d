//! The settings of the cluster and of one node.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SettingsView {
    pub(crate) cluster: Vec<ClusterSetting>,
    pub(crate) node: Vec<NodeSetting>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClusterSetting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    pub(crate) default: String,
    pub(crate) help: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeSetting {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct ConfigView {
    pub(crate) node: BTreeMap<&'static str, String>,
    pub(crate) cluster: BTreeMap<&'static str, String>,
}
