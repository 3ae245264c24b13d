//! Java's `kvConfig.json`.

use crate::api::Namespaces;
use crate::limits::{KV_FILE_BYTES_MAX, KV_FILE_ENTRIES_MAX};
use crate::remoting::protocol::check_kv;
use crate::util::text;
use serde::de::{DeserializeSeed, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use storage::limits::{KV_NAMESPACE_BYTES_MAX, KV_NAMESPACES_MAX, kv_entry_bytes};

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
        text::read_each(path, KV_FILE_BYTES_MAX, |line| {
            json.extend([line.check(line.trimmed())?, "\n"]);
            Ok(())
        })?;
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
    deserializer.deserialize_map(Table { left: KV_FILE_ENTRIES_MAX })
}

/// Reads all namespaces. No value but a string is built in memory, so a hostile file costs no more than its entries.
struct Table {
    /// How many more namespaces and entries the file may have.
    left: usize,
}

impl Table {
    fn count<E: Error>(&mut self) -> Result<(), E> {
        let too_many = || E::custom(format!("it has more than {KV_FILE_ENTRIES_MAX} entries; split it"));
        self.left = self.left.checked_sub(1).ok_or_else(too_many)?;
        Ok(())
    }
}

impl<'de> Visitor<'de> for Table {
    type Value = Namespaces;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Namespaces, A::Error> {
        let mut namespaces = Namespaces::new();
        while let Some(namespace) = map.next_key::<String>()? {
            self.count()?;
            let known = namespaces.entry(namespace.clone()).or_default();
            map.next_value_seed(Entries { table: &mut self, namespace: &namespace, known })?;
        }
        Ok(namespaces)
    }
}

/// Adds the entries of one namespace to those that are `known`.
struct Entries<'a> {
    table: &'a mut Table,
    namespace: &'a str,
    known: &'a mut BTreeMap<String, String>,
}

impl<'de> DeserializeSeed<'de> for Entries<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Entries<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Self { table, namespace, known } = self;
        while let Some(key) = map.next_key::<String>()? {
            table.count()?;
            let value: String = map.next_value().map_err(|error| {
                let entry = entry_name(namespace, &key);
                A::Error::custom(format!("the value of {entry} is no string; put it in quotes: {error}"))
            })?;
            if known.get(&key).is_some_and(|earlier| *earlier != value) {
                return Err(A::Error::custom(format!(
                    "{namespace:.SHOWN_CHARS_MAX$}/{key:.SHOWN_CHARS_MAX$} has two values; remove one"
                )));
            }
            known.insert(key, value);
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_and_namespaces_count_toward_one_limit() {
        let text = r#"{"a": {"k": "v", "l": "v"}, "b": {}, "a": {"k": "v"}}"#;
        let read = |left| serde_json::Deserializer::from_str(text).deserialize_map(Table { left });
        assert_eq!(read(6).unwrap()["a"].len(), 2);
        assert!(read(5).unwrap_err().to_string().contains("entries; split it"));
    }
}
