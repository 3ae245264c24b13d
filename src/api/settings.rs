//! The settings of the cluster and of one node.

use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Debug, Serialize)]
pub(crate) struct SettingsView {
    pub(crate) cluster: Vec<ClusterSetting>,
    pub(crate) node: Vec<NodeSetting>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ClusterSetting {
    pub(crate) name: &'static str,
    pub(crate) value: Option<String>,
    pub(crate) default: &'static str,
    pub(crate) help: Option<&'static str>,
}

#[derive(Debug, Serialize)]
pub(crate) struct NodeSetting {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct ConfigView {
    pub(crate) node: BTreeMap<&'static str, String>,
    pub(crate) cluster: BTreeMap<&'static str, String>,
}
