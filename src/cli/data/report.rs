//! The output of the data commands, as text or as one JSON object.

use crate::cli::{Failure, output};
use serde_json::{Map, Value};
use storage::{RouteInfo, Settings};

/// An ordered list of named values, followed by notes.
#[derive(Default)]
pub(super) struct Report {
    values: Map<String, Value>,
    notes: Vec<String>,
}

impl Report {
    /// Adds a value under a camelCase JSON key. Text output splits the key into words.
    pub(super) fn add(&mut self, key: &str, value: impl Into<Value>) {
        self.values.insert(key.to_owned(), value.into());
    }

    pub(super) fn note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }

    /// Adds a summary of the tables.
    pub(super) fn add_tables(&mut self, table: &RouteInfo) {
        let defaults = Settings::default().properties();
        let mut settings = table.settings().properties();
        settings.retain(|name, text| defaults.get(name) != Some(text));
        let kv_entries = table.kv_namespaces().map(|(_, keys)| keys.values().flatten().count());
        self.add("clusterVersion", table.cluster_version().0);
        self.add("term", table.revision().map(|id| id.term));
        self.add("revision", table.revision().map(|id| id.index));
        self.add("stateHash", format!("{:032x}", table.state_hash().total));
        self.add("topics", table.topics_len());
        self.add("brokers", table.live_brokers().len());
        self.add("kvEntries", kv_entries.sum::<usize>());
        self.add("drains", table.drains().len());
        self.add("addressViews", table.address_views().len());
        self.add("controlledGroups", table.controlled_groups().count());
        self.add("changedSettings", Value::from_iter(settings));
        if let Some(policy) = table.access_policy() {
            self.add("accessSettings", Value::from_iter(policy.properties()));
        }
        self.add("historyRecords", table.history().len());
    }

    pub(super) fn print(mut self, json: bool) -> Result<(), Failure> {
        if json {
            self.values.insert("notes".to_owned(), self.notes.into());
            return Ok(output::json(&self.values)?);
        }
        let values = self.values.iter().map(|(key, value)| format!("{:<21}{}", words(key), text(value)));
        let gap = (!self.notes.is_empty()).then(String::new);
        Ok(output::lines(&values.chain(gap).chain(self.notes).collect::<Vec<_>>())?)
    }
}

fn words(key: &str) -> String {
    let letters =
        key.chars().flat_map(|c| [c.is_ascii_uppercase().then_some(' '), Some(c.to_ascii_lowercase())]);
    letters.flatten().collect()
}

fn text(value: &Value) -> String {
    let parts: Vec<String> = match value {
        Value::String(text) => return text.clone(),
        Value::Number(number) => return number.to_string(),
        Value::Bool(is) => return if *is { "yes" } else { "no" }.to_owned(),
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().map(text).collect(),
        Value::Object(pairs) => pairs.iter().map(|(key, value)| format!("{key}={}", text(value))).collect(),
    };
    if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
}
