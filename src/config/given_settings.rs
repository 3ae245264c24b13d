//! The cluster settings that a node was given. It reports them, and the tables decide what that changes.
//!
//! Below cluster version 10 the tables cannot. The node then finds its edits itself, with a
//! record in its data directory, and keeps what it has inherited under 0.2.0.

use crate::node::data_directory::{GIVEN_SETTINGS_FILE, INHERITED_ACL_FILE};
use crate::security::access::{AccessRules, AclMode};
use serde::Deserialize;
use std::path::Path;
use std::{fs, io};
use storage::command::{Lines, Name};

/// Settings of a node that it reports too, because they should be equal on all.
pub(crate) const COMPARED_KEYS: [&str; 2] = ["configBlackList", "tls.server.mode"];

/// What a node was given at this start.
#[derive(Debug, Clone)]
pub(crate) struct OwnSettings {
    /// The cluster settings, and the [`COMPARED_KEYS`].
    pub(crate) lines: Lines,
    /// The keys with an invalid value, and the error for each.
    pub(crate) invalid: Vec<(Name, String)>,
    pub(crate) news: News,
}

impl OwnSettings {
    /// Refuses an invalid value that differs from the `earlier` one. Java starts with such a value, so a file that
    /// comes from there may have it.
    pub(crate) fn check_edits(&self, earlier: &Lines) -> Result<(), String> {
        let edited = self.invalid.iter().find(|(key, _)| earlier.get(key) != self.lines.get(key));
        edited.map_or(Ok(()), |(_, why)| Err(format!("{why}; correct the value")))
    }

    /// Refuses each invalid value for which only the tables could tell whether it was edited. They cannot be read beside
    /// a running node.
    pub(crate) fn check_without_tables(&self) -> Result<(), String> {
        let unclear = self.invalid.first().filter(|_| matches!(self.news, News::FirstRecord(_)));
        unclear.map_or(Ok(()), |(_, why)| {
            Err(format!(
                "{why}; correct the value. Only a node that had it at its last start would start with it"
            ))
        })
    }
}

/// What a start adds to the record, which is a JSON object with the last value of each key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum News {
    /// The node has no record.
    FirstRecord(Lines),
    Edits {
        earlier: Lines,
        edited: Lines,
    },
}

impl News {
    /// Compares `given` with the record in the directory `data`. Also returns a warning if the record is unusable.
    pub(crate) fn find(data: &Path, mut given: Lines) -> (Self, Option<String>) {
        let path = data.join(GIVEN_SETTINGS_FILE);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<Lines>(&bytes)?)) {
            Ok(earlier) => {
                given.retain(|key, value| earlier.get(key) != Some(value));
                (Self::Edits { earlier, edited: given }, None)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => (Self::FirstRecord(given), None),
            Err(error) => {
                let warning = format!(
                    "cannot read {} ({error}), so edits of cluster settings since the last start are not applied",
                    path.display()
                );
                (Self::FirstRecord(given), Some(warning))
            }
        }
    }
}

/// What a node of 0.2.0 without an `aclMode` enforces because the other voters do.
#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Inherited {
    Changes,
    Everything,
}

/// Makes what the node in the directory `data` has inherited its own.
pub(super) fn keep_inherited(data: &Path, rules: &mut AccessRules) {
    let bytes = fs::read(data.join(INHERITED_ACL_FILE)).unwrap_or_default();
    if let Ok(inherited) = serde_json::from_slice::<Inherited>(&bytes) {
        rules.own.mode = AclMode::Enforce;
        rules.own.open_reads |= inherited == Inherited::Changes;
    }
}
