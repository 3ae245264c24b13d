//! Java's `kvConfig.json`.

use crate::api::Namespaces;
use crate::remoting::protocol::check_kv;
use crate::util::text;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::path::{Path, PathBuf};
use storage::limits::{KV_NAMESPACE_BYTES_MAX, KV_NAMESPACES_MAX, kv_entry_bytes};

/// Maximum size of an imported file.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// How much of a name a message shows. RocketMQ's tools allow no longer topic.
const SHOWN_CHARS_MAX: usize = 127;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KvConfigFile {
    #[serde(rename = "configTable", deserialize_with = "without_loss")]
    pub(crate) config_table: Namespaces,
}

impl KvConfigFile {
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let mut json = String::new();
        // A JSON string cannot span lines, so trimming them changes no value.
        for line in text::read(path, FILE_BYTES_MAX)? {
            json.extend([line.check(line.trimmed())?, "\n"]);
        }
        serde_json::from_slice(json.as_bytes())
            .map_err(|error| format!("{} is not a kvConfig.json: {error}", path.display()))
    }

    /// Like [`Self::read`], but also fails if even an empty cluster would refuse a part of the file.
    pub(crate) fn read_for_import(path: &Path) -> Result<Self, String> {
        let file = Self::read(path)?;
        file.check_limits().map_err(|why| format!("{}: {why}", path.display()))?;
        Ok(file)
    }

    fn check_limits(&self) -> Result<(), String> {
        let used = self.config_table.values().filter(|entries| !entries.is_empty()).count();
        if used > KV_NAMESPACES_MAX {
            return Err(format!("it has {used} namespaces; the limit is {KV_NAMESPACES_MAX}"));
        }
        for (namespace, entries) in &self.config_table {
            let mut bytes = 0;
            for (key, value) in entries {
                check_kv(namespace, key, Some(value)).map_err(|refusal| {
                    format!("{}: {}", entry_name(namespace, key), refusal.remark.unwrap_or_default())
                })?;
                bytes += kv_entry_bytes(key, Some(value));
            }
            if bytes > KV_NAMESPACE_BYTES_MAX {
                return Err(format!(
                    "namespace {namespace:?} has {bytes} bytes; the limit is {KV_NAMESPACE_BYTES_MAX}"
                ));
            }
        }
        Ok(())
    }
}

/// Names an entry in a message. Its names may be empty or overlong.
pub(crate) fn entry_name(namespace: &str, key: &str) -> String {
    let [namespace, key] = [namespace, key].map(|name| format!("{name:.SHOWN_CHARS_MAX$}"));
    format!("entry {key:?} in {namespace:?}")
}

/// Merges a namespace that occurs twice, and refuses two values for one key. A map would keep only the last of each.
fn without_loss<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Namespaces, D::Error> {
    let mut namespaces = Namespaces::new();
    for (namespace, Pairs(entries)) in Pairs::<Pairs<serde_json::Value>>::deserialize(deserializer)?.0 {
        let known = namespaces.entry(namespace.clone()).or_default();
        for (key, value) in entries {
            let serde_json::Value::String(value) = value else {
                let entry = entry_name(&namespace, &key);
                return Err(D::Error::custom(format!("the value of {entry} is no string; put it in quotes")));
            };
            if known.get(&key).is_some_and(|earlier| *earlier != value) {
                return Err(D::Error::custom(format!("{namespace}/{key} has two values; remove one")));
            }
            known.insert(key, value);
        }
    }
    Ok(namespaces)
}

/// All fields of a JSON object, also those with equal names.
struct Pairs<V>(Vec<(String, V)>);

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Pairs<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de, V: Deserialize<'de>> Visitor<'de> for Pairs<V> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(pair) = map.next_entry()? {
            self.0.push(pair);
        }
        Ok(self)
    }
}

/// The file of the Java nameserver that this node replaces.
#[derive(Debug)]
pub(crate) struct JavaKvFile {
    pub(crate) path: PathBuf,
    /// `None` once the node has been in a cluster.
    pub(crate) import: Option<KvImport>,
}

/// The entries that a node adds to the cluster if it is one of its founders.
#[derive(Debug)]
pub(crate) struct KvImport {
    pub(crate) entries: Namespaces,
    /// If not, the node was stopped before it had added them all.
    pub(crate) is_first_start: bool,
}
