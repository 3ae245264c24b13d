//! The settings of the cluster and of one node.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The settings as lists.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Settings"))]
pub(crate) struct SettingsView {
    /// The replicated settings.
    pub(crate) cluster: Vec<ClusterSetting>,
    /// This node's settings that have a value.
    pub(crate) node: Vec<NodeSetting>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ClusterSetting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    pub(crate) default: String,
    /// What the setting does.
    pub(crate) help: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct NodeSetting {
    pub(crate) name: String,
    pub(crate) value: String,
}

/// The settings as maps.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Config"))]
pub(crate) struct ConfigView {
    /// This node's settings.
    pub(crate) node: BTreeMap<&'static str, String>,
    /// The replicated settings.
    pub(crate) cluster: BTreeMap<&'static str, String>,
}

/// A setting that controls access.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct AccessSetting {
    #[cfg_attr(test, schemars(extend("enum" = storage::access::ACCESS_SETTINGS)))]
    pub(crate) name: String,
    /// The value as in a settings file.
    pub(crate) value: String,
}
