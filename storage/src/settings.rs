//! Replicated settings, which are identical on all nodes and change only through the log.

mod table;

pub use table::{Form, ReplicatedSetting};

use crate::ClusterVersion;
use crate::access::{ACCESS_SETTINGS, AccessPolicy};
use crate::command::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use table::{Storage, TABLE};

/// Settings that affect responses or the meaning of commands. They use Java's property names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// `orderMessageEnable`: routes carry `orderTopicConf`.
    pub order_message_enable: bool,
    /// `returnOrderTopicConfigToBroker`: registration responses include the ORDER_TOPIC_CONFIG namespace.
    pub return_order_topic_config_to_broker: bool,
    /// `supportActingMaster`: a slave stands in for a missing master.
    pub support_acting_master: bool,
    /// `enableTopicList`: enables codes 224, 311, 312 and 313.
    pub enable_topic_list: bool,
    /// `enableAllTopicList`: enables code 206.
    pub enable_all_topic_list: bool,
    /// `notifyMinBrokerIdChanged`: enables sending code 905.
    pub notify_min_broker_id_changed: bool,
    /// `needWaitForService`: a new cluster serves no routes for a while.
    pub need_wait_for_service: bool,
    /// `waitSecondsForService`: the length of the startup delay, in seconds.
    pub wait_seconds_for_service: i32,
    /// `deleteTopicWithBrokerRegistration`: a registration removes the topics that it does not list.
    pub delete_topic_with_broker_registration: bool,
    /// The values of all other settings, unless they are the defaults.
    pub others: BTreeMap<Name, Name>,
}

/// How the replicated settings treat a property name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingKind {
    /// Replicated, and takes effect.
    Replicated,
    /// Replicated and reported, but has no effect.
    WithoutEffect,
    /// Not a replicated setting. Updates to it are ignored, as in Java.
    Unknown,
}

/// The settings that Java keeps in its controller.
pub const CONTROLLER_SETTINGS: [&str; 2] = ["enableElectUncleanMaster", "notifyBrokerRoleChanged"];

/// Returns all settings that have an effect, sorted by name.
pub fn replicated_settings() -> impl Iterator<Item = &'static ReplicatedSetting> {
    TABLE.iter().filter(|setting| setting.help.is_some())
}

/// Returns the default of a cluster setting, which may be an access setting.
#[must_use]
pub fn default_value(name: &str) -> Option<String> {
    let of_access = || AccessPolicy::default().properties().into_iter().find(|(key, _)| *key == name);
    ReplicatedSetting::named(name).map(|row| row.default.to_owned()).or_else(|| Some(of_access()?.1))
}

/// Returns whether a node's line has a cluster setting and a valid value. No node starts with an invalid access setting.
#[must_use]
pub fn is_valid(name: &str, value: &str) -> bool {
    match ReplicatedSetting::named(name) {
        Some(setting) => setting.form.canonical(value).is_some_and(|canonical| canonical == value),
        None => ACCESS_SETTINGS.contains(&name),
    }
}

impl Default for Settings {
    fn default() -> Self {
        let mut settings = Self {
            order_message_enable: false,
            return_order_topic_config_to_broker: false,
            support_acting_master: false,
            enable_topic_list: false,
            enable_all_topic_list: false,
            notify_min_broker_id_changed: false,
            need_wait_for_service: false,
            wait_seconds_for_service: 0,
            delete_topic_with_broker_registration: false,
            others: BTreeMap::new(),
        };
        for setting in TABLE.iter().filter(|setting| !matches!(setting.storage, Storage::Map)) {
            settings.set(setting, setting.default);
        }
        settings
    }
}

/// Reads a flag from the map. Its row is found while compiling, which also fails for a wrong name.
macro_rules! is_on {
    ($settings:ident, $name:literal) => {
        $settings.in_map(const { ReplicatedSetting::named($name).unwrap() }) == "true"
    };
}

impl Settings {
    /// Classifies a property name.
    #[must_use]
    pub fn kind(name: &str) -> SettingKind {
        match ReplicatedSetting::named(name) {
            Some(setting) if setting.help.is_some() => SettingKind::Replicated,
            Some(_) => SettingKind::WithoutEffect,
            None => SettingKind::Unknown,
        }
    }

    /// Returns all properties and their values, sorted by name. Code 319 reports them along with the node
    /// settings.
    #[must_use]
    pub fn properties(&self) -> BTreeMap<&'static str, String> {
        let mut copy = self.clone();
        let mut text = |setting: &ReplicatedSetting| match setting.storage {
            Storage::Flag(field) => field(&mut copy).to_string(),
            Storage::Number(field) => field(&mut copy).to_string(),
            Storage::Map => self.in_map(setting).to_owned(),
        };
        TABLE.iter().map(|setting| (setting.name, text(setting))).collect()
    }

    fn in_map(&self, setting: &ReplicatedSetting) -> &str {
        self.others.get(setting.name).map_or(setting.default, |text| text)
    }

    /// Returns the properties that the state hash covers. Newer settings count only once they are changed, so
    /// that older builds compute the same hash.
    pub(crate) fn hashed_properties(&self) -> BTreeMap<&'static str, String> {
        let mut all = self.properties();
        all.retain(|name, _| since(name) == ClusterVersion::FIRST || self.others.contains_key(*name));
        all
    }

    /// Returns the lowest cluster version that can hold these settings.
    #[must_use]
    pub fn needs_version(&self) -> ClusterVersion {
        self.others.keys().map(|name| since(name)).max().unwrap_or_default()
    }

    /// `divertFromFrozenMasters`.
    #[must_use]
    pub fn diverts_from_frozen_masters(&self) -> bool {
        is_on!(self, "divertFromFrozenMasters")
    }

    /// `clusterTest`.
    #[must_use]
    pub fn forwards_misses(&self) -> bool {
        is_on!(self, "clusterTest")
    }

    /// `enableControllerInNamesrv`.
    #[must_use]
    pub fn enables_controller(&self) -> bool {
        is_on!(self, "enableControllerInNamesrv")
    }

    /// `enableElectUncleanMaster`.
    #[must_use]
    pub fn allows_unclean_election(&self) -> bool {
        is_on!(self, "enableElectUncleanMaster")
    }

    /// `notifyBrokerRoleChanged`.
    #[must_use]
    pub fn notifies_role_changes(&self) -> bool {
        is_on!(self, "notifyBrokerRoleChanged")
    }

    /// Like [`Settings::updated`], but ignores the names that a cluster of this version does not know.
    pub(crate) fn updated_at(
        &self,
        version: ClusterVersion,
        properties: &[(Name, Name)],
    ) -> (Self, Vec<(Name, Name, Name)>) {
        let mut properties = properties.to_vec();
        properties.retain(|(name, _)| version >= since(name));
        self.updated(&properties)
    }

    /// Returns the updated settings and the changes as (name, old value, new value), sorted by name.
    ///
    /// Parsing follows Java: a number with a trailing space is invalid, only `true` (case-insensitive) is
    /// true, and unknown names and invalid numbers are ignored. If a name is repeated, the last value wins.
    #[must_use]
    pub fn updated(&self, properties: &[(Name, Name)]) -> (Self, Vec<(Name, Name, Name)>) {
        let mut after = self.clone();
        for (name, text) in properties {
            if let Some(setting) = ReplicatedSetting::named(name) {
                after.set(setting, text);
            }
        }
        let (old, new) = (self.properties(), after.properties());
        let changes = old.into_iter().zip(new.into_values()).filter(|((_, old), new)| old != new);
        let changes = changes.map(|((name, old), new)| (name.into(), old.into(), new.into())).collect();
        (after, changes)
    }

    fn set(&mut self, setting: &ReplicatedSetting, text: &str) {
        let Some(text) = setting.form.canonical(text) else { return };
        match setting.storage {
            Storage::Flag(field) => *field(self) = text == "true",
            Storage::Number(field) => *field(self) = text.parse().unwrap_or_default(),
            Storage::Map if text == setting.default => _ = self.others.remove(setting.name),
            Storage::Map => _ = self.others.insert(setting.name.into(), text.into()),
        }
    }
}

fn since(name: &str) -> ClusterVersion {
    ReplicatedSetting::named(name).map_or(ClusterVersion::FIRST, |setting| setting.since)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(settings: &Settings, pairs: &[(&str, &str)]) -> (Settings, Vec<(Name, Name, Name)>) {
        let pairs: Vec<(Name, Name)> = pairs.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect();
        settings.updated(&pairs)
    }

    /// The defaults that the Java nameserver reports, excluding node settings.
    const JAVA_DEFAULTS: &str = "\
clientRequestThreadPoolNums=8 clientRequestThreadPoolQueueCapacity=50000 clusterTest=false \
defaultThreadPoolNums=16 defaultThreadPoolQueueCapacity=10000 deleteTopicWithBrokerRegistration=false \
enableAllTopicList=true enableControllerInNamesrv=false enableShutdownGracefully=false enableTopicList=true \
needWaitForService=false notifyMinBrokerIdChanged=false orderMessageEnable=false productEnvName=center \
returnOrderTopicConfigToBroker=true scanNotActiveBrokerInterval=5000 serverAsyncSemaphoreValue=64 \
serverCallbackExecutorThreads=0 serverNettyWorkerGroupEnable=true serverOnewaySemaphoreValue=256 \
serverPooledByteBufAllocatorEnable=true serverSelectorThreads=3 serverSocketBacklog=1024 \
serverSocketRcvBufSize=0 serverSocketSndBufSize=0 serverWorkerThreads=8 shutdownWaitTimeSeconds=30 \
supportActingMaster=false unRegisterBrokerQueueCapacity=3000 useEpollNativeSelector=false \
waitSecondsForService=45 writeBufferHighWaterMark=0 writeBufferLowWaterMark=0";

    #[test]
    fn defaults_match_java() {
        let shown: Vec<String> = Settings::default()
            .properties()
            .into_iter()
            .filter(|(name, _)| since(name) == ClusterVersion::FIRST)
            .map(|(name, text)| format!("{name}={text}"))
            .collect();
        assert_eq!(shown.join(" "), JAVA_DEFAULTS);
        assert!(
            !Settings::default().allows_unclean_election() && Settings::default().notifies_role_changes()
        );
    }

    #[test]
    fn every_setting_can_be_changed_and_is_reported() {
        for (name, text) in Settings::default().properties() {
            let other = match text.as_str() {
                "true" => "false",
                "false" => "TRUE",
                "center" => "east",
                _ => "+77",
            };
            let (after, changes) = update(&Settings::default(), &[(name, other)]);
            let shown = after.properties().remove(name).unwrap();
            assert_eq!(changes, [(name.into(), text.as_str().into(), shown.as_str().into())]);
            assert_ne!(Settings::kind(name), SettingKind::Unknown);
            let (back, _) = update(&after, &[(name, &text)]);
            assert_eq!(back, Settings::default(), "{name}: defaults must not be stored");
        }
    }

    #[test]
    fn invalid_values_are_ignored_as_in_java() {
        let (after, changes) = update(
            &Settings::default(),
            &[
                ("noSuchKey", "5"),
                ("waitSecondsForService", "soon"),
                ("waitSecondsForService", "46 "),
                ("waitSecondsForService", "99999999999"),
                ("serverWorkerThreads", ""),
                ("listenPort", "1"),
            ],
        );
        assert_eq!((after, changes), (Settings::default(), vec![]));
        // Anything other than `true` parses as false.
        let (after, _) = update(&Settings::default(), &[("enableTopicList", "yes")]);
        assert!(!after.enable_topic_list);
        let (after, _) =
            update(&Settings::default(), &[("waitSecondsForService", "1"), ("waitSecondsForService", "2")]);
        assert_eq!(after.wait_seconds_for_service, 2, "the last value wins");
    }

    #[test]
    fn kinds_do_not_overlap() {
        assert!(TABLE.is_sorted_by(|a, b| a.name < b.name));
        for ReplicatedSetting { name, form, default, .. } in TABLE {
            assert_eq!(form.canonical(default).as_deref(), Some(*default), "{name}");
        }
        assert_eq!(Settings::kind("orderMessageEnable"), SettingKind::Replicated);
        assert_eq!(Settings::kind("clusterTest"), SettingKind::Replicated);
        assert_eq!(Settings::kind("serverWorkerThreads"), SettingKind::WithoutEffect);
        assert_eq!(Settings::kind("clientWorkerThreads"), SettingKind::Unknown);
        assert_eq!(Settings::kind("listenPort"), SettingKind::Unknown, "a node setting");
    }
}
