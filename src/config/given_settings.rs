//! The cluster settings that a node was given, compared with those of its earlier starts. Only a value that has changed
//! counts, so that an untouched file never undoes `settings set`.

use crate::node::data_directory::GIVEN_SETTINGS_FILE;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// By key, the last value that a node was given. Its file has this as a JSON object.
pub(crate) type Record = BTreeMap<String, String>;

/// What a start adds to the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum News {
    /// The node is new, or has run a release that kept no record.
    FirstRecord(Record),
    Edits {
        earlier: Record,
        edited: Record,
    },
}

impl News {
    /// Compares `given` with the record in the directory `data`. Also returns a warning if the record is unusable.
    pub(crate) fn find(data: &Path, mut given: Record) -> (Self, Option<String>) {
        let path = data.join(GIVEN_SETTINGS_FILE);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<Record>(&bytes)?)) {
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

    pub(crate) fn is_edited(&self, key: &str) -> bool {
        matches!(self, Self::Edits { edited, .. } if edited.contains_key(key))
    }
}
