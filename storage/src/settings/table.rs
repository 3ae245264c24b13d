//! One row for each replicated setting.

use super::Settings;
use crate::ClusterVersion;

/// The type that Java parses a property as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Only `true` is true, in any case.
    Boolean,
    /// 32 bits.
    Integer,
    /// An [`Integer`](Self::Integer) with that unit.
    Seconds,
    /// 64 bits.
    Long,
    /// Any text.
    Text,
}

impl Form {
    /// Returns a value as it is stored and reported, or `None` if Java would ignore it.
    #[must_use]
    pub fn canonical(self, text: &str) -> Option<String> {
        match self {
            Self::Boolean => Some(text.eq_ignore_ascii_case("true").to_string()),
            Self::Integer | Self::Seconds => text.parse::<i32>().ok().map(|number| number.to_string()),
            Self::Long => text.parse::<i64>().ok().map(|number| number.to_string()),
            Self::Text => Some(text.to_owned()),
        }
    }
}

/// Where [`Settings`] has a value. Its fields are a stored format, so every new setting is in the map.
#[derive(Clone, Copy)]
pub(super) enum Storage {
    Flag(fn(&mut Settings) -> &mut bool),
    Number(fn(&mut Settings) -> &mut i32),
    Map,
}

/// Describes a replicated setting.
pub struct ReplicatedSetting {
    /// The property name, which is Java's if it has the setting too.
    pub name: &'static str,
    /// The values that it takes.
    pub form: Form,
    /// In its [canonical](Form::canonical) form.
    pub default: &'static str,
    /// Help text for operators. A setting without it has no effect here.
    pub help: Option<&'static str>,
    /// An older cluster ignores the name as unknown.
    pub(super) since: ClusterVersion,
    pub(super) storage: Storage,
}

const fn row(name: &'static str, form: Form, default: &'static str) -> ReplicatedSetting {
    ReplicatedSetting { name, form, default, help: None, since: ClusterVersion::FIRST, storage: Storage::Map }
}

impl ReplicatedSetting {
    const fn since(self, since: ClusterVersion) -> Self {
        Self { since, ..self }
    }

    const fn stored_in(self, storage: Storage) -> Self {
        Self { storage, ..self }
    }

    const fn effect(self, help: &'static str) -> Self {
        Self { help: Some(help), ..self }
    }

    /// Returns the row of a setting, with or without an effect.
    #[must_use]
    pub const fn named(name: &str) -> Option<&'static Self> {
        let mut rest = TABLE;
        while let [setting, later @ ..] = rest {
            if is_same(setting.name.as_bytes(), name.as_bytes()) {
                return Some(setting);
            }
            rest = later;
        }
        None
    }
}

/// `==` is not `const`.
const fn is_same(a: &[u8], b: &[u8]) -> bool {
    match (a, b) {
        ([x, a @ ..], [y, b @ ..]) => *x == *y && is_same(a, b),
        _ => a.is_empty() && b.is_empty(),
    }
}

/// Sorted by name.
pub(super) const TABLE: &[ReplicatedSetting] = &[
    row("clientRequestThreadPoolNums", Form::Integer, "8"),
    row("clientRequestThreadPoolQueueCapacity", Form::Integer, "50000"),
    row("clusterTest", Form::Boolean, "false").effect("answer lookups of unknown topics from the nameservers in rocketmq.namesrv.addr or at rocketmq.namesrv.domain"),
    row("defaultThreadPoolNums", Form::Integer, "16"),
    row("defaultThreadPoolQueueCapacity", Form::Integer, "10000"),
    row("deleteTopicWithBrokerRegistration", Form::Boolean, "false").stored_in(Storage::Flag(|s| &mut s.delete_topic_with_broker_registration)).effect("remove a broker name's topics as soon as one registration does not list them, without waiting for several or keeping those that a send would recreate"),
    row("divertFromFrozenMasters", Form::Boolean, "false").since(ClusterVersion::NINTH).effect("send producers to a topic's other masters while one is frozen; can reorder messages that are sent by key"),
    row("enableAllTopicList", Form::Boolean, "true").stored_in(Storage::Flag(|s| &mut s.enable_all_topic_list)).effect("serve code 206 (list all topics); rejected if false"),
    row("enableControllerInNamesrv", Form::Boolean, "false").effect("act as the controller, which elects the masters of brokers in controller mode"),
    row("enableElectUncleanMaster", Form::Boolean, "false").since(ClusterVersion::FIFTH).effect("elect a master from outside the SyncStateSet if none of its members is alive; loses acknowledged messages"),
    row("enableShutdownGracefully", Form::Boolean, "false"),
    row("enableTopicList", Form::Boolean, "true").stored_in(Storage::Flag(|s| &mut s.enable_topic_list)).effect("serve codes 224, 311, 312 and 313 (cluster and unit topic lists); rejected if false"),
    row("needWaitForService", Form::Boolean, "false").stored_in(Storage::Flag(|s| &mut s.need_wait_for_service)).effect("the nodes that create a cluster serve no routes for waitSecondsForService after their start; a node that restarts or joins has the routes, and does not wait"),
    row("notifyBrokerRoleChanged", Form::Boolean, "true").since(ClusterVersion::FIFTH).effect("send code 1008 to the brokers of a group after an election"),
    row("notifyMinBrokerIdChanged", Form::Boolean, "false").stored_in(Storage::Flag(|s| &mut s.notify_min_broker_id_changed)).effect("send code 905 to the brokers of a broker name when its lowest broker id changes"),
    row("orderMessageEnable", Form::Boolean, "false").stored_in(Storage::Flag(|s| &mut s.order_message_enable)).effect("include orderTopicConf from the KV namespace ORDER_TOPIC_CONFIG in routes"),
    row("productEnvName", Form::Text, "center"),
    row("returnOrderTopicConfigToBroker", Form::Boolean, "true").stored_in(Storage::Flag(|s| &mut s.return_order_topic_config_to_broker)).effect("include the KV namespace ORDER_TOPIC_CONFIG in registration responses"),
    row("scanNotActiveBrokerInterval", Form::Long, "5000"),
    row("serverAsyncSemaphoreValue", Form::Integer, "64"),
    row("serverCallbackExecutorThreads", Form::Integer, "0"),
    row("serverNettyWorkerGroupEnable", Form::Boolean, "true"),
    row("serverOnewaySemaphoreValue", Form::Integer, "256"),
    row("serverPooledByteBufAllocatorEnable", Form::Boolean, "true"),
    row("serverSelectorThreads", Form::Integer, "3"),
    row("serverSocketBacklog", Form::Integer, "1024"),
    row("serverSocketRcvBufSize", Form::Integer, "0"),
    row("serverSocketSndBufSize", Form::Integer, "0"),
    row("serverWorkerThreads", Form::Integer, "8"),
    row("shutdownWaitTimeSeconds", Form::Integer, "30"),
    row("supportActingMaster", Form::Boolean, "false").stored_in(Storage::Flag(|s| &mut s.support_acting_master)).effect("list a slave as the master in routes while its broker name has no master"),
    row("unRegisterBrokerQueueCapacity", Form::Integer, "3000"),
    row("useEpollNativeSelector", Form::Boolean, "false"),
    row("waitSecondsForService", Form::Seconds, "45").stored_in(Storage::Number(|s| &mut s.wait_seconds_for_service)).effect("see needWaitForService"),
    row("writeBufferHighWaterMark", Form::Integer, "0"),
    row("writeBufferLowWaterMark", Form::Integer, "0"),
];
