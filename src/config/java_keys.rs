//! Keys that Java's nameserver reads but that have no effect here: its paths, its client-side networking and
//! its controller's own Raft group. They are accepted in the file, and code 319 reports them.

use crate::namesrv::handlers::JAVA_PATHS;

/// The one exception: it names the KV file that a new cluster imports.
pub(super) const KV_FILE_KEY: &str = "kvConfigPath";

/// Java's client-side and controller keys, sorted.
pub(super) const UNUSED_KEYS: [&str; 50] = [
    "channelNotActiveInterval",
    "circuitBreakerDegradeRuleCount",
    "circuitBreakerDegradeRuleSecond",
    "circuitBreakerEnable",
    "circuitBreakerRecoverSecond",
    "clientAsyncSemaphoreValue",
    "clientCallbackExecutorThreads",
    "clientChannelMaxIdleTimeSeconds",
    "clientCloseSocketIfTimeout",
    "clientOnewaySemaphoreValue",
    "clientPooledByteBufAllocatorEnable",
    "clientSocketRcvBufSize",
    "clientSocketSndBufSize",
    "clientWorkerThreads",
    "connectTimeoutMillis",
    "controllerDLegerGroup",
    "controllerDLegerPeers",
    "controllerDLegerSelfId",
    "controllerRequestThreadPoolQueueCapacity",
    "controllerStorePath",
    "controllerThreadPoolNums",
    "controllerType",
    "disableCallbackExecutor",
    "disableNettyWorkerGroup",
    "electMasterMaxRetryCount",
    "enableReconnectForGoAway",
    "enableTransparentRetry",
    "jRaftControllerRPCAddr",
    "jRaftElectionTimeoutMs",
    "jRaftGroupId",
    "jRaftInitConf",
    "jRaftServerId",
    "jRaftSnapshotIntervalSecs",
    "mappedFileSize",
    "maxReconnectIntervalTimeSeconds",
    "metricGrpcExporterIntervalInMills",
    "metricGrpcExporterTimeOutInMills",
    "metricLoggingExporterIntervalInMills",
    "metricsExporterType",
    "metricsGrpcExporterHeader",
    "metricsGrpcExporterTarget",
    "metricsInDelta",
    "metricsLabel",
    "metricsPromExporterHost",
    "metricsPromExporterPort",
    "processReadEvent",
    "scanAvailableNameSrv",
    "scanInactiveMasterInterval",
    "socksProxyConfig",
    "useTLS",
];

/// The keys whose values can hold a password, which no reply shows.
pub(super) const SECRET_KEYS: [&str; 3] =
    ["metricsGrpcExporterHeader", "metricsGrpcExporterTarget", "socksProxyConfig"];

/// Returns whether `key` is a Java key that is accepted but ignored.
pub(super) fn is_known(key: &str) -> bool {
    JAVA_PATHS.contains(&key) || UNUSED_KEYS.contains(&key)
}

/// The keys that name the port at which brokers reach Java's controller.
pub(super) const CONTROLLER_PORTS: [&str; 2] = ["controllerDLegerPeers", "jRaftControllerRPCAddr"];

#[cfg(test)]
mod tests {
    use super::*;
    use storage::settings::{SettingKind, Settings};

    #[test]
    fn unused_keys_do_not_collide_with_settings() {
        assert!(UNUSED_KEYS.is_sorted());
        for key in UNUSED_KEYS.iter().chain(&JAVA_PATHS) {
            assert_eq!(Settings::kind(key), SettingKind::Unknown, "{key}");
            assert!(super::super::settings().all(|setting| setting.key != *key), "{key}");
        }
    }
}
