//! Settings requests (318, 319).

use super::{Plan, ReplyShape};
use crate::remoting::protocol::{Reply, properties, remarks};
use crate::remoting::wire::codes::result::{NO_PERMISSION, SUCCESS};
use crate::util::printable::{Keep, printable};
use raft::WarnLimit;
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::access::ACCESS_SETTINGS;
use storage::command::{Change, Name, UpdateSettings};
use storage::settings::{SettingKind, Settings};

/// The path settings of Java's nameserver. They have no effect here: code 319 reports them, and no request
/// may change them.
pub(crate) const JAVA_PATHS: [&str; 3] = ["configStorePath", "kvConfigPath", "rocketmqHome"];
/// The key of the cluster's ID in [`NodeSettings::addresses`].
pub(crate) const CLUSTER_ID_KEY: &str = "clusterId";
/// The setting that lists additional keys that no request may change.
const BLACK_LIST_KEY: &str = "configBlackList";
/// The default blacklist that code 319 reports, as in Java.
const BLACK_LIST_DEFAULT: [&str; 3] = [BLACK_LIST_KEY, "configStorePath", "kvConfigPath"];

/// Limits on the number and length of the keys listed in a remark.
const REMARK_KEYS_MAX: usize = 10;
const REMARK_KEY_CHARS_MAX: usize = 64;

/// Node-local settings, which code 319 reports and code 318 cannot change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSettings {
    /// The values that code 319 reports, by Java property name, such as `listenPort` or `bindAddress`.
    pub shown: BTreeMap<Name, Name>,
    /// Keys that `configBlackList` adds to the built-in blacklist.
    pub black_list: Vec<Name>,
}

impl Default for NodeSettings {
    /// Returns Java's defaults.
    fn default() -> Self {
        let shown =
            [("bindAddress", "0.0.0.0"), ("listenPort", "9876"), ("serverChannelMaxIdleTimeSeconds", "120")];
        Self::new(shown.map(|(key, text)| (key, text.to_owned())), "")
    }
}

impl NodeSettings {
    /// Creates the settings from key-value pairs. `black_list` is the value of `configBlackList`: keys
    /// separated by `;`.
    #[must_use]
    pub fn new(shown: impl IntoIterator<Item = (&'static str, String)>, black_list: &str) -> Self {
        let added: Vec<Name> = crate::util::text::list(black_list).into_iter().map(Name::from).collect();
        let mut listed = BLACK_LIST_DEFAULT.to_vec();
        listed.extend(added.iter().map(|key| &**key).filter(|key| !is_always_black_listed(key)));
        let mut node = Self { shown: BTreeMap::new(), black_list: Vec::new() };
        node.show(BLACK_LIST_KEY, &listed.join(";"));
        for path in JAVA_PATHS {
            node.show(path, "");
        }
        for (key, text) in shown {
            node.show(key, &text);
        }
        node.black_list = added;
        node
    }

    /// Adds a setting for code 319 to report.
    pub fn show(&mut self, key: &str, text: &str) {
        self.shown.insert(key.into(), text.into());
    }

    /// Builds a reply to code 319 with only the settings needed to find this node's HTTP port, and its cluster.
    /// Like the full reply, it is sorted by key, which clients may rely on.
    pub(crate) fn addresses(&self, cluster_id: Option<u128>) -> Reply {
        const KEYS: [&str; 5] =
            ["advertiseHttpAddress", "directoryId", "httpListenPort", "listenPort", "nodeId"];
        let shown = self.shown.iter().map(|(key, text)| (&**key, &**text));
        let cluster_id = cluster_id.map(|id| format!("{id:032x}"));
        let cluster = cluster_id.as_deref().map(|id| (CLUSTER_ID_KEY, id));
        let sorted: BTreeMap<_, _> = shown.filter(|(key, _)| KEYS.contains(key)).chain(cluster).collect();
        Reply::with_body(properties::write(sorted).into())
    }

    fn is_black_listed(&self, key: &str) -> bool {
        is_always_black_listed(key) || self.black_list.iter().any(|listed| **listed == *key)
    }
}

fn is_always_black_listed(key: &str) -> bool {
    key == BLACK_LIST_KEY || JAVA_PATHS.contains(&key)
}

/// Handles UPDATE_NAMESRV_CONFIG. The request is proposed as a single entry or not at all. Node-local
/// settings are dropped with a warning, and apply ignores unknown keys and invalid values. As in Java, the
/// request still succeeds; a remark lists the keys that had no effect.
#[must_use]
pub(crate) fn update(properties: Vec<(Name, Name)>, node: &NodeSettings) -> Plan<'static> {
    if properties.iter().any(|(key, _)| node.is_black_listed(key)) {
        return Plan::Reply(Reply::refused(NO_PERMISSION, remarks::BLACK_LISTED));
    }
    if let Some((key, _)) = properties.iter().find(|(key, _)| ACCESS_SETTINGS.contains(&&**key)) {
        return Plan::Reply(Reply::refused(NO_PERMISSION, only_by_command(key)));
    }
    let (of_node, properties): (Vec<_>, Vec<_>) =
        properties.into_iter().partition(|(key, _)| node.shown.contains_key(key));
    if let Some((key, _)) = properties.iter().find(|(_, value)| value.contains(char::is_control)) {
        let remark = format!("the value of {} contains a control character; nothing was changed", shown(key));
        return Plan::Reply(Reply::error(remark));
    }
    static IGNORED: WarnLimit = WarnLimit::new();
    if !of_node.is_empty()
        && let Some(held_back) = IGNORED.allow()
    {
        let keys: Vec<&str> = of_node.iter().map(|(key, _)| &**key).collect();
        tracing::warn!(
            keys = keys.join(","),
            held_back,
            "node-local settings cannot be changed by request; set them on the node itself"
        );
    }
    let ignored = ignored(&of_node, &properties);
    if properties.is_empty() {
        return Plan::Reply(ignored.map_or_else(Reply::success, |remark| Reply::refused(SUCCESS, remark)));
    }
    let shape = ignored.map_or(ReplyShape::Plain, ReplyShape::Remark);
    Plan::Propose(Change::UpdateSettings(UpdateSettings { properties }), shape)
}

/// Says why an access setting is refused here.
pub(crate) fn only_by_command(key: &str) -> String {
    format!(
        "{key} controls access, so only `raft-namesrv settings set {key} VALUE` with the role operator changes it"
    )
}

/// Truncates a key and makes it safe to print on a terminal.
fn shown(key: &str) -> String {
    let key: String = key.chars().take(REMARK_KEY_CHARS_MAX).collect();
    printable(&key, Keep::Nothing).into_owned()
}

/// Lists the first few keys, followed by the reason they have no effect.
fn named<'a>(mut properties: impl Iterator<Item = &'a (Name, Name)>, why: &str) -> Option<String> {
    let mut names: Vec<String> =
        properties.by_ref().take(REMARK_KEYS_MAX).map(|(key, _)| shown(key)).collect();
    if let more @ 1.. = properties.count() {
        names.push(format!("{more} more"));
    }
    (!names.is_empty()).then(|| format!("{} ({why})", names.join(", ")))
}

/// Describes the properties in a request that have no effect, if any.
fn ignored(of_node: &[(Name, Name)], others: &[(Name, Name)]) -> Option<String> {
    let unknown = others.iter().filter(|(key, _)| Settings::kind(key) == SettingKind::Unknown);
    let of_node = named(of_node.iter(), "set on the node itself: its flags, environment or file");
    let unknown = named(unknown, "no such setting");
    let all: Vec<String> = of_node.into_iter().chain(unknown).collect();
    (!all.is_empty()).then(|| format!("not changed: {}", all.join("; ")))
}

/// Handles GET_NAMESRV_CONFIG. Returns the replicated and node-local settings, sorted by key.
#[must_use]
pub(crate) fn get(table: &RouteInfo, node: &NodeSettings) -> Reply {
    let mut all: BTreeMap<&str, &str> = BTreeMap::new();
    let replicated = table.setting_values();
    all.extend(replicated.iter().map(|(key, text)| (*key, text.as_str())));
    all.extend(node.shown.iter().map(|(key, text)| (&**key, &**text)));
    Reply::with_body(properties::write(all).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update_of(keys: &[&str]) -> Plan<'static> {
        let properties = keys.iter().map(|key| (Name::from(*key), Name::from("1"))).collect();
        update(properties, &NodeSettings::default())
    }

    #[test]
    fn remark_lists_only_the_ignored_keys() {
        let Plan::Propose(_, shape) = update_of(&["orderMessageEnable", "clusterTest"]) else { panic!() };
        assert_eq!(shape, ReplyShape::Plain);
        let Plan::Propose(_, ReplyShape::Remark(remark)) =
            update_of(&["orderMessageEnable", "noSuchKey", "listenPort"])
        else {
            panic!()
        };
        let expected = "not changed: listenPort (set on the node itself: its flags, environment or file); \
                        noSuchKey (no such setting)";
        assert_eq!(remark, expected);
        let Plan::Reply(reply) = update_of(&["listenPort"]) else { panic!() };
        assert_eq!((reply.code, reply.remark.is_some()), (SUCCESS, true));
        let Plan::Reply(reply) = update_of(&[]) else { panic!() };
        assert_eq!(reply, Reply::success());
    }

    #[test]
    fn remark_length_is_bounded() {
        let keys: Vec<String> = (0..5_000).map(|n| format!("{n}{}", "k".repeat(500))).collect();
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let Plan::Propose(_, ReplyShape::Remark(remark)) = update_of(&keys) else { panic!() };
        assert!(remark.len() < 1_000 && remark.ends_with("4990 more (no such setting)"), "{remark}");
    }
}
