//! Node configuration, validated once at startup. The order of precedence is flag, environment, file,
//! default.
//!
//! There are three kinds of settings. *Node* settings apply to this process and are listed in [`settings`].
//! *Replicated* settings ([`storage::settings`]) belong to the cluster, which takes them from the file at bootstrap and
//! after an edit. That includes the [access settings](storage::access), although [`settings`] parses them.
//! Java keys *without effect* are accepted and listed in a single warning.

mod address;
mod environment;
mod file;
pub(crate) mod given_settings;
mod help;
mod java_keys;
#[cfg(feature = "cli")]
mod java_launch;
pub(crate) mod kv_file;
mod members;
mod near_miss;
mod options;
mod pod;
mod security;
mod setting;
mod table;
mod tls_file;
pub(crate) mod upstream;
mod value;

#[cfg(feature = "cli")]
pub(crate) use address::check_listen;
pub(crate) use address::parse_nameservers;
pub(crate) use address::{
    DEFAULT_PORT, HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE, parse_advertised, parse_listen,
};
pub(crate) use environment::take_environment;
pub(crate) use file::PropertiesFile;
pub(crate) use file::read_replicated;
pub(crate) use help::settings_help;
#[cfg(feature = "cli")]
pub(crate) use java_launch::{given_home, take_java_options};
pub(crate) use members::parse_member;
pub(crate) use members::{Members, parse_node_id};
#[cfg(feature = "cli")]
pub(crate) use near_miss::near_miss;
pub(crate) use options::DIRECTORY_ID_KEY;
pub use options::NodeConfig;
pub(crate) use security::check_unknown;
pub(crate) use table::settings;
pub(crate) use value::{Parsed, parse_replicated};

use crate::namesrv::handlers::NodeSettings;
use crate::namesrv::service::NO_SOURCE;
use crate::node::data_directory;
use crate::node::{Listeners, RunError};
use crate::remoting::wire::Serialization;
use crate::security::credentials::TlsMode;
use crate::util::address::is_loopback;
use crate::util::text;
use address::{check_distinct, offset_port};
use file::Property;
use given_settings::{COMPARED_KEYS, News, OwnSettings};
use raft::{Member, NodeId};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use storage::access::{ACCESS_SETTINGS, AccessPolicy, MODE_KEY};
use storage::cluster_version::Feature;
use storage::command::{Change, Lines, Name, Origin, UpdateSettings};
use storage::settings::{SettingKind, Settings};
use storage::{ClusterVersion, Command};
use tokio::net::TcpListener;
use upstream::{ENVIRONMENT_KEY, UpstreamSettings};

/// The key under which code 319 reports the HTTP port.
pub(crate) const HTTP_PORT_KEY: &str = "httpListenPort";
/// The key under which code 319 reports the advertised HTTP address, if any.
pub(crate) const HTTP_ADDRESS_KEY: &str = "advertiseHttpAddress";
/// The key under which code 319 reports the node id.
pub(crate) const NODE_ID_KEY: &str = "nodeId";
/// The key that marks a node as a StatefulSet pod.
pub(crate) const POD_NAME_KEY: &str = "podName";
const LOG_FILE_KEY: &str = "logFile";
/// The key under which code 319 reports the peer port.
const PEER_PORT_KEY: &str = "peerListenPort";
/// Brokers register every 30 s, but an operator may first have to point them at the new addresses.
const ADOPT_WAIT: Duration = Duration::from_secs(300);

/// The validated configuration of a node.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    /// The node's startup options. [`Config::into_node`] adds the bootstrap commands and the values for code
    /// 319 once the ports are bound.
    pub node: NodeConfig,
    /// Listen address for brokers and clients.
    pub listen: SocketAddr,
    /// Listen address for other nodes.
    pub peer_listen: SocketAddr,
    /// Listen address for HTTP.
    pub http_listen: SocketAddr,
    /// `insecurePeers`.
    pub insecure_peers: bool,
    /// `replaceLostData`.
    pub replaces_lost_data: bool,
    /// `tls.config.file`.
    pub tls_file: String,
    /// `logFile`; empty for none. Only `serve` writes it: an embedded node logs through its program.
    pub log_file: String,
    /// The settings from which `node.upstream` is derived.
    pub upstream: UpstreamSettings,
    /// `adoptFrom`.
    pub adopt_from: Vec<String>,
    /// `adoptWaitSeconds`.
    pub adopt_wait: Duration,
    /// `recoveryWaitSeconds`.
    pub recovery_wait: Duration,
    /// `serveAfterRecoveryWait`.
    pub serve_after_recovery_wait: bool,
    /// `configBlackList` from the file.
    pub black_list: String,
    /// Node-local Java keys that have no effect, with their values unless those may be secret. Code 319 reports them.
    pub unused_java_keys: Vec<(String, String)>,
    /// Replicated settings from the file. They become the first command of a new cluster.
    pub replicated: Vec<(Name, Name)>,
    /// The names of the access settings that are given.
    given_access: Vec<&'static str>,
    /// The replicated settings whose values are invalid, with the text as given and the reason.
    invalid: Vec<(String, String, String)>,
    /// Whether both keys are given whose defaults undo `tls.server.need.client.auth=require`.
    chooses_client_checks: bool,
    /// An error for each unknown key that resembles one of ours.
    near_misses: Vec<String>,
    /// Why the default data directory may not be the one that is meant.
    pub(crate) unclear_directory: Option<String>,
    /// Warnings to log at startup.
    pub warnings: Vec<String>,
}

impl Config {
    /// Merges the properties of all sources over the defaults.
    ///
    /// # Errors
    /// A value is invalid, or values conflict. The message names them.
    pub(crate) fn new(mut file: PropertiesFile) -> Result<Self, String> {
        let id_given = file.has("nodeId");
        let peer_given = file.has("peerListen");
        let http_given = file.has("httpListen");
        let tls_enable_given = file.has("tls.enable");
        let mut config = Self::base_defaults();
        config.given_access = ACCESS_SETTINGS.into_iter().filter(|key| file.has(key)).collect();
        config.chooses_client_checks = file.has("tls.server.authClient") && file.has("tls.server.mode");
        config.warnings = std::mem::take(&mut file.warnings);
        for setting in settings() {
            let Some(Property { text, source }) = file.take(setting.key) else { continue };
            let located = |message| format!("{source}: {message}");
            let warning = setting.set(&mut config, &text).map_err(located)?;
            config.warnings.extend(warning.map(located));
        }
        if let Some(data) = &file.data {
            let (data, warning) = value::parse_path("--data", data)?;
            config.warnings.extend(warning);
            config.node.data = data;
        }
        config.listen = file.listen.unwrap_or(config.listen);
        if !peer_given {
            let is_private = config.node.members.is_empty() && !config.may_open_peer_port();
            let host = if is_private { on_loopback(config.listen) } else { config.listen };
            config.peer_listen = offset_port(host, PEER_PORT_DISTANCE, "peerListen")?;
        }
        if !http_given {
            config.http_listen = offset_port(on_loopback(config.listen), HTTP_PORT_DISTANCE, "httpListen")?;
        }
        config.check_ports()?;
        let given = id_given.then_some(config.node.node_id);
        config.set_node_id(match config.node.pod_name.as_str() {
            "" => local_node_id(given, &config.node.members)?,
            name => pod::first_id(name, given, &config.node.members)?,
        });
        let wait = config.serve_after_recovery_wait.then_some(config.recovery_wait);
        config.node.service.readiness.recovery_wait = wait;
        let java = &mut config.node.credentials.java;
        java.enable |= !tls_enable_given && java.mode == TlsMode::Enforcing;
        check_timing(&config.node.timing)?;
        config.apply_remaining(file)?;
        config.choose_upstream();
        config.warnings.extend(config.hidden_peer_port());
        Ok(config)
    }

    /// Sets the node id in every component's options.
    pub(crate) fn set_node_id(&mut self, id: NodeId) {
        self.node.node_id = id;
        self.node.service.node_id = id;
        self.node.liveness.node_id = id;
    }

    /// Returns the defaults, except those derived from other settings.
    fn base_defaults() -> Self {
        let node = NodeConfig::new(0, PathBuf::from("data"));
        let recovery_wait = node.service.readiness.recovery_wait;
        let listen = SocketAddr::from((Ipv4Addr::UNSPECIFIED, DEFAULT_PORT));
        Self {
            listen,
            peer_listen: listen,
            http_listen: listen,
            insecure_peers: false,
            replaces_lost_data: false,
            tls_file: String::new(),
            log_file: String::new(),
            upstream: UpstreamSettings::default(),
            adopt_from: Vec::new(),
            adopt_wait: ADOPT_WAIT,
            recovery_wait: recovery_wait.unwrap_or_default(),
            serve_after_recovery_wait: recovery_wait.is_some(),
            black_list: String::new(),
            unused_java_keys: Vec::new(),
            replicated: Vec::new(),
            given_access: Vec::new(),
            invalid: Vec::new(),
            chooses_client_checks: false,
            near_misses: Vec::new(),
            unclear_directory: None,
            warnings: Vec::new(),
            node,
        }
    }

    fn check_ports(&self) -> Result<(), String> {
        check_distinct([
            ("the RocketMQ port", self.listen),
            ("the peer port", self.peer_listen),
            ("the HTTP port", self.http_listen),
        ])
    }

    /// Only a warning, because a proxy may forward to loopback, or a name may resolve to it.
    fn hidden_peer_port(&self) -> Option<String> {
        let own = &self.node.members.iter().find(|member| member.id == self.node.node_id)?.address;
        let listen = self.peer_listen;
        (listen.ip().is_loopback() && !is_loopback(own)).then(|| {
            format!(
                "the peer port listens only on loopback ({listen}), but the members connect to {own}; \
                 if they are on other hosts, set peerListen=0.0.0.0:{}",
                listen.port()
            )
        })
    }

    /// Handles what is left after the node settings: replicated settings, keys without effect, and unknown
    /// keys.
    fn apply_remaining(&mut self, file: PropertiesFile) -> Result<(), String> {
        let mut without_effect = Vec::new();
        let mut unknown = Vec::new();
        for (key, Property { text, source }) in file.rest() {
            match Settings::kind(&key) {
                SettingKind::Replicated => self.add_replicated(&key, &text, &source),
                // It selects whom the node calls, so the node uses its own value, which no request can change.
                SettingKind::WithoutEffect if key == ENVIRONMENT_KEY => {
                    self.add_replicated(&key, &text, &source);
                    self.node.shown_settings.insert(ENVIRONMENT_KEY, text.clone());
                    self.upstream.environment = text;
                }
                SettingKind::WithoutEffect => {
                    self.add_replicated(&key, &text, &source);
                    without_effect.push(key);
                }
                SettingKind::Unknown if java_keys::is_known(&key) => {
                    let is_secret = java_keys::SECRET_KEYS.contains(&key.as_str()) && !text.is_empty();
                    self.unused_java_keys
                        .push((key.clone(), if is_secret { setting::HIDDEN.to_owned() } else { text }));
                    without_effect.extend(Some(key).filter(|key| key != java_keys::KV_FILE_KEY));
                }
                SettingKind::Unknown => {
                    check_unknown(&key).map_err(|why| format!("{source}: {why}"))?;
                    self.near_misses.extend(near_miss::near_miss(&key).map(|why| format!("{source}: {why}")));
                    // A line without a value may be the tail of a wrapped secret, so do not print it.
                    unknown.push(if text.is_empty() { source } else { format!("{key} ({source})") });
                }
            }
        }
        for key in without_effect.iter().filter(|key| java_keys::CONTROLLER_PORTS.contains(&key.as_str())) {
            self.warnings.push(format!(
                "the port in {key} is not opened, because the controller uses the nameserver's port. Brokers need \
                 that port in controllerAddr; see `raft-namesrv docs move-controller`"
            ));
        }
        if !without_effect.is_empty() {
            self.warnings.push(format!("these settings have no effect: {}", without_effect.join(", ")));
        }
        if !unknown.is_empty() {
            self.warnings.push(format!("unknown settings are ignored: {}", unknown.join(", ")));
        }
        Ok(())
    }

    /// An invalid value only causes a warning, because Java starts with it too.
    fn choose_upstream(&mut self) {
        let forwards = Settings::default().updated(&self.replicated).0.forwards_misses();
        match self.upstream.source() {
            Err(why) => self.warnings.push(why),
            Ok(None) if forwards => self.warnings.push(NO_SOURCE.to_owned()),
            Ok(source) => self.node.upstream = source,
        }
    }

    /// Adds a replicated setting. Java starts despite an invalid value, so such a value
    /// is interpreted as Java would, with a warning.
    fn add_replicated(&mut self, key: &str, text: &str, source: &str) {
        let (value, warning) = parse_replicated(key, text).unwrap_or_else(|why| {
            let (settings, _) = Settings::default().updated(&[(key.into(), text.into())]);
            let value = settings.properties().remove(key).unwrap_or_default();
            self.invalid.push((key.to_owned(), text.to_owned(), format!("{source}: {why}")));
            let warning = format!("{why}, so a new cluster would use {key}={value}; correct the value");
            (value, Some(warning))
        });
        self.warnings.extend(warning.map(|warning| format!("{source}: {warning}")));
        self.replicated.push((key.into(), value.into()));
    }

    /// Makes the checks that precede a start, and records their warnings.
    ///
    /// # Errors
    /// The node must not start. The message says what to change.
    pub(crate) fn check_start(&mut self) -> Result<(), String> {
        self.unclear_directory.clone().map_or(Ok(()), Err)?;
        self.compare_with_last_start()?;
        self.check_security()?;
        self.check_single_node()
    }

    /// Refuses to create a cluster of one node with settings that suggest a forgotten `members` line.
    fn check_single_node(&self) -> Result<(), String> {
        let (id, listen) = (self.node.node_id, self.peer_listen);
        let sign = match id {
            1 if self.authenticates_peers() => "a peer secret or certificate",
            1 => return Ok(()),
            _ => "an ID other than 1",
        };
        // No member list can name a port that is chosen at the start.
        if !self.node.members.is_empty() || listen.port() == 0 || data_directory::has_cluster(&self.node.data)
        {
            return Ok(());
        }
        let own =
            if listen.ip().is_unspecified() { format!("HOST:{}", listen.port()) } else { listen.to_string() };
        Err(format!(
            "node {id} has {sign}, but neither data nor members, so it would become a cluster of its own. For a node of a \
             cluster, set members=1=HOST:PEERPORT,2=HOST:PEERPORT,… as on the other nodes. For a single node, set \
             members={id}={own}"
        ))
    }

    /// Collects the cluster settings that the node was given, and what its data directory knows of earlier ones.
    ///
    /// # Errors
    /// The node would start without something that its settings ask for: it has no data and a key is misspelled, or an
    /// edited value is invalid.
    fn compare_with_last_start(&mut self) -> Result<(), String> {
        if !self.near_misses.is_empty() && !data_directory::has_cluster(&self.node.data) {
            return Err(self.near_misses.join("\n"));
        }
        let mut lines: Lines = self.replicated.iter().cloned().collect();
        let mut invalid = Vec::new();
        for (key, text, why) in
            self.invalid.iter().filter(|(key, ..)| Settings::kind(key) == SettingKind::Replicated)
        {
            // Recorded as written, so that only an edit to an invalid value is refused.
            lines.insert(key.into(), text.into());
            invalid.push((key.into(), why.clone()));
        }
        let (news, warning) = News::find(&self.node.data, lines.clone());
        self.warnings.extend(warning);
        let is_reported = |key| self.given_access.contains(&key) || COMPARED_KEYS.contains(&key);
        let reported = settings().filter(|setting| is_reported(setting.key));
        lines.extend(reported.map(|setting| (setting.key.into(), setting.get(self).into())));
        let given = OwnSettings { lines, invalid, news };
        if let News::Edits { earlier, .. } = &given.news {
            given.check_edits(earlier)?;
        }
        self.node.given_settings = Some(given);
        Ok(())
    }

    /// Builds the node's startup options once its ports are bound.
    ///
    /// # Errors
    /// The local address of a listener cannot be determined.
    pub(crate) fn into_node(mut self, listeners: &Listeners) -> Result<NodeConfig, RunError> {
        let port = |listener: &TcpListener| {
            listener.local_addr().map(|a| a.port()).map_err(|e| RunError::Listen(e.to_string()))
        };
        // The configured port may be 0. Code 319 reports the port that was actually bound.
        self.listen.set_port(listeners.clients.address().port());
        let in_code_319 = settings().filter(|setting| setting.in_code_319);
        let shown = in_code_319.map(|setting| (setting.key, setting.get(&self)));
        let mut settings = NodeSettings::new(shown, &self.black_list);
        settings.show(PEER_PORT_KEY, &port(&listeners.peers)?.to_string());
        if let Some(http) = &listeners.http {
            settings.show(HTTP_PORT_KEY, &port(http)?.to_string());
        }
        settings.show(NODE_ID_KEY, &self.node.node_id.to_string());
        if !self.node.advertised.http.is_empty() {
            settings.show(HTTP_ADDRESS_KEY, &self.node.advertised.http);
        }
        for (key, text) in &self.unused_java_keys {
            settings.show(key, text);
        }
        let has_effect = |key: &str| Settings::kind(key) == SettingKind::Replicated;
        for (key, text) in self.replicated.iter().filter(|(key, _)| has_effect(key)) {
            settings.show(&format!("configFile.{key}"), text);
        }
        self.node.settings = settings;
        let shown = self.shown();
        self.node.shown_settings.extend(shown);
        let has_policy = self.node.version_max.is_none_or(|max| max.has(Feature::OnePolicy));
        let access =
            Some(&self.node.server.access.own).filter(|own| has_policy && **own != AccessPolicy::default());
        self.node.bootstrap = initial_commands(self.replicated, access);
        if !self.given_access.contains(&MODE_KEY) {
            given_settings::keep_inherited(&self.node.data, &mut self.node.server.access);
        }
        Ok(self.node)
    }

    /// Returns all node settings as key-value pairs, in the order of [`settings`]. Secrets are redacted.
    #[must_use]
    pub(crate) fn shown(&self) -> Vec<(&'static str, String)> {
        settings().map(|setting| (setting.key, setting.get(self))).collect()
    }
}

/// Parses the value of an access setting, and returns it in canonical form.
///
/// # Errors
/// The value is invalid, or `key` is no access setting.
pub(crate) fn parse_access(key: &str, text: &str) -> Result<Parsed<String>, String> {
    let setting = settings().find(|setting| setting.key == key && ACCESS_SETTINGS.contains(&key));
    let setting = setting.ok_or_else(|| format!("the name must be one of {}", ACCESS_SETTINGS.join(", ")))?;
    let mut config = Config::base_defaults();
    let warning = setting.set(&mut config, text)?;
    Ok((setting.get(&config), warning))
}

/// Returns the commands that give a new cluster the cluster settings from the file.
fn initial_commands(properties: Vec<(Name, Name)>, access: Option<&AccessPolicy>) -> Vec<Command> {
    let access = access.map(|own| Change::UpdateAccess(UpdateSettings { properties: own.to_update() }));
    // The founding members must agree on these commands, so all of them support the version.
    let of_settings = Settings::default().updated(&properties).0.needs_version();
    let version = access.iter().map(Change::needs_version).fold(of_settings, Ord::max);
    let raise = (version > ClusterVersion::FIRST).then_some(Change::RaiseClusterVersion(version));
    let settings = (!properties.is_empty()).then_some(Change::UpdateSettings(UpdateSettings { properties }));
    let changes = [raise, settings, access].into_iter().flatten();
    // No node or time in the origin, so that the commands are identical on all nodes.
    changes.map(|change| Command { origin: Origin::default(), change }).collect()
}

fn local_node_id(id: Option<NodeId>, members: &[Member]) -> Result<NodeId, String> {
    let ids: Vec<String> = members.iter().map(|m| m.id.to_string()).collect();
    match (id, members) {
        (Some(0), _) => Err("node id 0 is not allowed; ids start at 1".to_owned()),
        // A node that is not in the member list waits until a member adds it.
        (Some(id), _) => Ok(id),
        (None, []) => Ok(1),
        (None, [only]) => Ok(only.id),
        (None, _) => {
            Err(format!("cannot tell which of the members {} is this node; set --node-id", ids.join(", ")))
        }
    }
}

fn on_loopback(address: SocketAddr) -> SocketAddr {
    if address.ip().is_loopback() { address } else { (Ipv4Addr::LOCALHOST, address.port()).into() }
}

fn check_timing(timing: &raft::Timing) -> Result<(), String> {
    let heartbeat = timing.heartbeat_ms;
    let (min, max) = (timing.election_min_ms, timing.election_max_ms);
    if min < heartbeat * 2 || max <= min {
        return Err(format!(
            "heartbeatIntervalMillis={heartbeat}, electionTimeoutMinMillis={min}, electionTimeoutMaxMillis={max} conflict: \
             the minimum election timeout must be at least twice the heartbeat interval and less than the maximum"
        ));
    }
    Ok(())
}

/// Parses `JSON` or `ROCKETMQ`, ignoring case.
///
/// # Errors
/// The input is neither of the two.
pub(crate) fn parse_serialization(text: &str) -> Result<Serialization, String> {
    match text::trim(text).to_ascii_uppercase().as_str() {
        "JSON" => Ok(Serialization::Json),
        "ROCKETMQ" => Ok(Serialization::RocketMq),
        _ => Err(format!("serialize type '{text}' is neither json nor rocketmq")),
    }
}

#[cfg(test)]
mod tests;
