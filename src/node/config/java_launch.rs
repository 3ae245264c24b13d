//! Compatibility with a Java nameserver's launch environment: system properties in `JAVA_OPT`, its log file
//! and its KV file.

use super::{Config, PropertiesFile, environment};
use crate::node::added_settings::LOG_FILE_KEY;
use crate::util::text;
use nix::unistd::{Uid, User};
use rustix::fs::Access;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The variables that `runserver.sh` passes to the JVM, in that order.
const VARIABLES: [&str; 2] = ["JAVA_OPT", "JAVA_OPT_EXT"];
/// System properties whose setting has a different name.
const RENAMED: [(&str, &str); 1] = [("rocketmq.serialize.type", "serializeType")];
/// Java's log, below `user.home`.
const LOG_FILE: &str = "logs/rocketmqlogs/namesrv.log";
/// Java's KV file, below `user.home`.
const KV_FILE: &str = "namesrv/kvConfig.json";

/// If `is_drop_in`, applies the settings found in the `-D` options of [`VARIABLES`], and makes Java's log file the
/// default. Otherwise warns that those options are ignored.
pub(crate) fn take_java_options(file: &mut PropertiesFile, is_drop_in: bool) {
    for variable in VARIABLES {
        let options = options(variable);
        let settings: Vec<_> = options.iter().filter_map(|option| setting(option)).collect();
        if is_drop_in {
            for (key, text) in settings {
                file.put(key, text, variable.to_owned());
            }
        } else if !settings.is_empty() {
            let keys = settings.iter().map(|(key, _)| *key).collect::<Vec<_>>().join(", ");
            file.warnings.push(format!(
                "{variable} is ignored, but sets {keys}; pass these options to `serve`, or start it through a \
                 symlink named mqnamesrv"
            ));
        }
    }
    if is_drop_in
        && !file.has(LOG_FILE_KEY)
        && let Some(path) = Homes::find().log_file()
    {
        file.put(LOG_FILE_KEY, &path.to_string_lossy(), "the home directory".to_owned());
    }
}

fn options(variable: &str) -> Vec<String> {
    let options = std::env::var_os(variable).unwrap_or_default();
    text::undecorated(&options.to_string_lossy()).split_whitespace().map(str::to_owned).collect()
}

/// The directories that may be meant by "home".
struct Homes {
    /// `-Duser.home`, which Java prefers.
    given: Option<PathBuf>,
    /// `HOME`, which Java ignores. A supervisor that changes the user may leave root's.
    variable: Option<PathBuf>,
    /// The user's entry in `passwd`.
    account: Option<PathBuf>,
}

impl Homes {
    fn find() -> Self {
        let options = VARIABLES.map(options).concat();
        let given = options.iter().rev().find_map(|option| option.strip_prefix("-Duser.home="));
        Self {
            given: given.map(|home| text::undecorated(home).into()),
            variable: std::env::var_os("HOME").filter(|home| !home.is_empty()).map(PathBuf::from),
            account: User::from_uid(Uid::current()).ok().flatten().map(|user| user.dir),
        }
    }

    /// `HOME` comes before the account, because earlier releases log there.
    fn log_file(&self) -> Option<PathBuf> {
        let [given, variable, account] =
            [&self.given, &self.variable, &self.account].map(|home| Some(home.as_ref()?.join(LOG_FILE)));
        given.or_else(|| variable.clone().filter(|path| can_write(path))).or(account).or(variable)
    }

    fn kv_files(self) -> Vec<PathBuf> {
        [self.given, self.account, self.variable]
            .into_iter()
            .flatten()
            .map(|home| home.join(KV_FILE))
            .collect()
    }
}

/// Returns whether a file can be written, or be created with its directories.
fn can_write(path: &Path) -> bool {
    let existing = path.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."));
    (existing == path || existing.is_dir()) && rustix::fs::access(existing, Access::WRITE_OK).is_ok()
}

/// Returns the key and value of a JVM option if it is one of our settings.
fn setting(option: &str) -> Option<(&str, &str)> {
    let (name, text) = option.strip_prefix("-D")?.split_once('=')?;
    let key = RENAMED.iter().find(|(java, _)| *java == name).map_or(name, |(_, key)| key);
    // Pass unknown tls.* keys through, so that typos are reported.
    (key.starts_with("tls.") || environment::keys().any(|known| known == key)).then_some((key, text))
}

impl Config {
    /// Warns if Java's KV file exists. The default paths are checked only when this node replaces a Java
    /// nameserver.
    pub(crate) fn warn_of_java_kv_file(&mut self, is_drop_in: bool) {
        let named = self.unused_java_keys.iter().find(|(key, _)| key == "kvConfigPath");
        let replaces_java = is_drop_in || !self.adopt_from.is_empty();
        let paths = match named {
            Some((_, path)) => vec![PathBuf::from(path)],
            None if replaces_java => Homes::find().kv_files(),
            None => Vec::new(),
        };
        let mut seen = BTreeSet::new();
        for path in paths.iter().filter(|path| path.is_file() && seen.insert(path.canonicalize().ok())) {
            self.warnings.push(format!(
                "Java's KV file is not loaded; run `raft-namesrv kv import {}` once, then move the file away",
                path.display()
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_leaves_home_only_if_it_cannot_be_written_there() {
        let dir = tempfile::tempdir().unwrap();
        let [new, blocked, account, given] =
            ["new", "blocked", "account", "given"].map(|name| dir.path().join(name));
        // Unlike a permission, this also stops root.
        std::fs::write(&blocked, "").unwrap();
        for (given, variable, account, expected) in [
            (None, Some(&new), Some(&account), &new),
            (None, Some(&blocked), Some(&account), &account),
            (None, None, Some(&account), &account),
            (None, Some(&blocked), None, &blocked),
            (Some(&given), Some(&new), Some(&account), &given),
        ] {
            let homes =
                Homes { given: given.cloned(), variable: variable.cloned(), account: account.cloned() };
            assert_eq!(homes.log_file(), Some(expected.join(LOG_FILE)));
        }
    }
}
