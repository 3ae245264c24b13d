//! Unknown keys that were probably meant to be one of ours. With such a key ignored, a node may create a cluster of its
//! own or use another directory, and correcting the key later does not undo that.

use super::{environment, table};

/// A shorter key is not taken for a typo, or for the beginning of a longer one.
const LETTERS_MIN: usize = 4;
/// A key of this length may have two typos.
const LETTERS_FOR_TWO_TYPOS: usize = 10;
/// Keys of Java's broker that resemble ours. A broker and a nameserver may share a file.
const JAVA_KEYS: [&str; 1] = ["haListenPort"];

/// Returns a sentence that names the setting that the unknown key or environment variable `given` resembles.
pub(crate) fn near_miss(given: &str) -> Option<String> {
    let variable = given.strip_prefix(environment::PREFIX);
    let typed = letters(variable.unwrap_or(given));
    if typed.len() < LETTERS_MIN || JAVA_KEYS.contains(&given) {
        return None;
    }
    let typos_max = if typed.len() < LETTERS_FOR_TWO_TYPOS { 1 } else { 2 };
    let length = typed.chars().count();
    let similar = table::keys().filter_map(|key| {
        let ours = letters(key);
        let missing = ours.strip_prefix(&typed).map(str::len);
        // The distance costs the product of the lengths, so it is the last resort.
        let typos =
            || (length.abs_diff(ours.len()) <= typos_max).then(|| strsim::osa_distance(&typed, &ours));
        Some((missing.or_else(|| typos().filter(|typos| *typos <= typos_max))?, key))
    });
    let (_, key) = similar.min()?;
    let meant = variable.map_or_else(|| key.to_owned(), |_| environment::variable(key));
    Some(format!("no setting is named {given}; write {meant}, or remove it"))
}

fn letters(key: &str) -> String {
    key.replace(['_', '.', '-'], "").to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, PropertiesFile};

    #[test]
    fn another_case_a_typo_or_a_missing_end_names_the_right_key() {
        for (given, meant) in [
            ("Members", "members"),
            ("member", "members"),
            ("memebrs", "members"),
            ("dataDir", "dataDirectory"),
            ("data-directory", "dataDirectory"),
            ("dataDirectories", ""),
            ("node.id", "nodeId"),
            ("orderMesageEnabled", "orderMessageEnable"),
            ("RAFT_NAMESRV_DATA_DIR", "RAFT_NAMESRV_DATA_DIRECTORY"),
            ("RAFT_NAMESRV_NODEID", "RAFT_NAMESRV_NODE_ID"),
            // Kubernetes sets these for a service that is named like the program.
            ("RAFT_NAMESRV_PORT", ""),
            ("RAFT_NAMESRV_SERVICE_PORT", ""),
            ("owner", ""),
            ("", ""),
        ] {
            let expected = format!("no setting is named {given}; write {meant}, or remove it");
            assert_eq!(near_miss(given), (!meant.is_empty()).then_some(expected));
        }
    }

    #[test]
    fn no_key_of_javas_nameserver_or_broker_is_a_near_miss() {
        let keys = include_str!("../../tests/recordings/java-keys.txt")
            .lines()
            .filter(|line| !line.starts_with('#'));
        let mut refused = Vec::new();
        for key in keys.filter(|key| table::keys().all(|ours| ours != *key)) {
            let mut file = PropertiesFile::default();
            file.put(key, "1", "test".to_owned());
            refused.extend(Config::new(file).map_or_else(|why| vec![why], |new| new.near_misses));
        }
        assert!(refused.is_empty(), "{refused:#?}");
    }
}
