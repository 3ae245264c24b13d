//! Compatibility with a Java nameserver's launch environment: system properties in `JAVA_OPT`, and the files in
//! its home directory.

use super::LOG_FILE_KEY;
use super::file::uses_default_file;
use super::java_keys::KV_FILE_KEY;
use super::kv_file::{JavaKvFile, KvConfigFile, KvImport};
use super::{Config, PropertiesFile, table};
use crate::node::data_directory::{self, KV_PENDING_FILE, holds_a_node, is_in_use, may_hold_a_node};
use crate::util::advice::{self, shell_word};
use crate::util::{paths, text};
use nix::unistd::{Uid, User};
use rustix::fs::Access;
use rustix::io::Errno;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The variables that `runserver.sh` passes to the JVM, in that order.
const VARIABLES: [&str; 2] = ["JAVA_OPT", "JAVA_OPT_EXT"];
/// System properties whose setting has a different name.
const RENAMED: [(&str, &str); 1] = [("rocketmq.serialize.type", "serializeType")];
/// Java's log, below `user.home`.
const LOG_FILE: &str = "logs/rocketmqlogs/namesrv.log";
/// Java's KV file, below `user.home`.
const KV_FILE: &str = "namesrv/kvConfig.json";
/// With the port, the name of the default data directory, which is beside that file.
const DIRECTORY_PREFIX: &str = "raft-";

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

/// Returns the value of `-Duser.home`.
pub(crate) fn given_home() -> Option<PathBuf> {
    let options = VARIABLES.map(options).concat();
    let given = options.iter().rev().find_map(|option| option.strip_prefix("-Duser.home="));
    given.map(|home| text::undecorated(home).into())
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
        Self {
            given: given_home(),
            variable: std::env::var_os("HOME").filter(|home| !home.is_empty()).map(PathBuf::from),
            account: User::from_uid(Uid::current()).ok().flatten().map(|user| user.dir),
        }
    }

    /// `HOME` comes before the account, as the manual says for the log file.
    fn log_file(&self) -> Option<PathBuf> {
        let [given, variable, account] =
            [&self.given, &self.variable, &self.account].map(|home| Some(home.as_ref()?.join(LOG_FILE)));
        given.or_else(|| variable.clone().filter(|path| can_write(path))).or(account).or(variable)
    }

    /// Returns a path in Java's home. Without an account, newer JVMs use `HOME`.
    fn in_javas(&self, path: &str) -> impl Iterator<Item = PathBuf> {
        let variable = self.variable.as_ref().filter(|home| !is_another_users(home));
        let others = [self.account.as_ref(), variable].into_iter().filter(|_| self.given.is_none());
        [self.given.as_ref()].into_iter().chain(others).flatten().map(move |home| home.join(path))
    }

    /// Returns the data directory of `mqnamesrv`, and why it must not be used. `local` is the default of `serve`.
    fn data_directory(&self, local: &Path, port: u16) -> (PathBuf, Option<String>) {
        let in_homes: Vec<_> = self.in_javas(&format!("namesrv/{DIRECTORY_PREFIX}{port}")).collect();
        let shown = |path: &Path| shell_word(&paths::absolute(path).to_string_lossy());
        let is_taken = |path: &Path| holds_a_node(path).unwrap_or(false);
        match (in_homes.iter().find(|path| is_taken(path)), is_taken(local)) {
            (Some(home), true) if home.canonicalize().ok() != local.canonicalize().ok() => {
                let (local, other) = (shown(local), shown(home));
                let why = format!(
                    "both {local} and {other} hold a node; set dataDirectory to the one to use, or move the other away"
                );
                return (home.clone(), Some(why));
            }
            (_, true) => return (local.to_owned(), None),
            (Some(home), false) => return (home.clone(), None),
            (None, false) => {}
        }
        // As after `sudo -u`, which keeps the working directory.
        let is_local_closed =
            local.is_relative() && std::env::current_dir().is_ok_and(|it| is_another_users(&it));
        for path in in_homes.iter().map(PathBuf::as_path).chain((!is_local_closed).then_some(local)) {
            if let Err(error) = holds_a_node(path) {
                return (path.to_owned(), Some(may_hold_a_node(path, &error)));
            }
        }
        let Some(new) = in_homes.iter().find(|path| can_write(path)) else { return (local.to_owned(), None) };
        let why = self.stopped_node().filter(|_| new.metadata().is_err()).map(|stopped| {
            let (stopped, new) = (shown(&stopped), shown(new));
            format!(
                "port {port} has no data directory yet, but {stopped} holds a stopped node. If only the port has changed, \
                 set dataDirectory to that directory. To start an empty node instead, run `mkdir -p {new}`"
            )
        });
        (new.clone(), why)
    }

    /// Returns the default directory of any port whose node is in a cluster and does not run.
    fn stopped_node(&self) -> Option<PathBuf> {
        let entries = self.in_javas("namesrv").flat_map(fs::read_dir).flatten().flatten();
        let is_default = |entry: &fs::DirEntry| {
            entry
                .file_name()
                .to_string_lossy()
                .strip_prefix(DIRECTORY_PREFIX)
                .is_some_and(|port| port.parse::<u16>().is_ok())
        };
        let paths = entries.filter(is_default).map(|entry| entry.path());
        paths
            .filter(|path| {
                holds_a_node(path).unwrap_or(true) && data_directory::has_cluster(path) && !is_in_use(path)
            })
            .min()
    }
}

/// Returns whether a file can be written, or be created with its directories.
fn can_write(path: &Path) -> bool {
    let existing = path.ancestors().find(|part| part.metadata().is_ok()).unwrap_or(Path::new("."));
    let access = match existing.metadata() {
        _ if existing == path => Access::WRITE_OK,
        Ok(found) if found.is_dir() => Access::WRITE_OK | Access::EXEC_OK,
        _ => return false,
    };
    rustix::fs::access(existing, access).is_ok()
}

/// Returns whether a directory is closed to this process, and does not belong to its user.
fn is_another_users(directory: &Path) -> bool {
    rustix::fs::access(directory, Access::EXEC_OK) == Err(Errno::ACCESS)
        && !directory.metadata().is_ok_and(|found| found.uid() == Uid::effective().as_raw())
}

/// Returns the key and value of a JVM option if it is one of our settings.
fn setting(option: &str) -> Option<(&str, &str)> {
    let (name, text) = option.strip_prefix("-D")?.split_once('=')?;
    let key = RENAMED.iter().find(|(java, _)| *java == name).map_or(name, |(_, key)| key);
    // Pass unknown tls.* keys through, so that typos are reported.
    (key.starts_with("tls.") || table::keys().any(|known| known == key)).then_some((key, text))
}

impl Config {
    /// Moves the default data directory to Java's home. Java's state does not depend on the working directory, so start
    /// scripts change that freely.
    pub(crate) fn use_javas_home(&mut self) {
        (self.node.data, self.unclear_directory) =
            Homes::find().data_directory(&self.node.data, self.listen.port());
    }

    /// Looks for Java's KV file. A node without data takes the entries along for a new cluster. The default path counts
    /// only if this node replaces a Java nameserver.
    ///
    /// # Errors
    /// The file is needed, and cannot be read.
    pub(crate) fn take_java_kv_file(&mut self, is_drop_in: bool) -> Result<(), String> {
        let found = match self.unused_java_keys.iter().find(|(key, _)| key == KV_FILE_KEY) {
            // Java does not expand it, so it may be a path that Java could use and we refuse.
            Some((_, path)) => paths::expand(KV_FILE_KEY, path.as_ref()).ok().map(|(path, _)| path),
            None if is_drop_in || !self.adopt_from.is_empty() => {
                let homes = Homes::find();
                let mut paths: Vec<_> = homes.in_javas(KV_FILE).collect();
                paths.dedup();
                paths.into_iter().find(|path| uses_default_file(path, &mut self.warnings))
            }
            None => None,
        };
        let (Some(path), data) = (found, &self.node.data) else { return Ok(()) };
        let unreachable = match paths::find(&path) {
            Ok(Some(file)) if file.is_file() && file.len() > 0 => None,
            Ok(_) => return Ok(()),
            Err(error) => Some(advice::unreadable(&path, &error)),
        };
        let is_first_start = !data_directory::has_cluster(data);
        let read = || {
            let file = KvConfigFile::read_for_import(&path).map_err(|why| {
                format!("{why}. A new cluster needs Java's KV entries: repair the file, or set {KV_FILE_KEY}= to start without them")
            })?;
            Ok::<_, String>(KvImport { entries: file.config_table, is_first_start })
        };
        // A data directory that cannot be entered is reported when it is opened.
        let import =
            (is_first_start || data.join(KV_PENDING_FILE).metadata().is_ok()).then(read).transpose()?;
        self.warnings.extend(
            unreachable
                .map(|why| format!("Java's KV file is not compared with the cluster's entries: {why}")),
        );
        self.node.java_kv_file = Some(Arc::new(JavaKvFile { path, import }));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_stays_where_it_is_and_is_new_in_javas_home() {
        for (files, expected) in [
            ("", "account/namesrv/raft-1"),
            ("data/", "account/namesrv/raft-1"),
            ("data/log/ data/other", "account/namesrv/raft-1"),
            ("data/marker", "data"),
            ("data/lock data/snapshots/", "data"),
            ("data/marker account/namesrv/raft-2/marker", "data"),
            ("account/namesrv/raft-2/marker", "refused"),
            ("variable/namesrv/raft-2/marker", "refused"),
            ("account/namesrv/raft-2/marker account/namesrv/raft-1/", "account/namesrv/raft-1"),
            ("account/namesrv/raft-2/ account/namesrv/raft-2.old/marker", "account/namesrv/raft-1"),
            ("account", "variable/namesrv/raft-1"),
            ("account variable", "data"),
            ("data/marker account/namesrv/raft-1/marker", "refused"),
            ("data/ account/namesrv/raft-1/marker", "account/namesrv/raft-1"),
            ("variable/namesrv/raft-1/marker", "variable/namesrv/raft-1"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let at = |name: &str| dir.path().join(name);
            for file in files.split_whitespace() {
                let (directory, name) = file.rsplit_once('/').unwrap_or(("", file));
                std::fs::create_dir_all(at(directory)).unwrap();
                if !name.is_empty() {
                    std::fs::write(at(file), "").unwrap();
                }
            }
            let homes = Homes { given: None, variable: Some(at("variable")), account: Some(at("account")) };
            let (chosen, refusal) = homes.data_directory(&at("data"), 1);
            assert_eq!(refusal.map_or(chosen, |_| at("refused")), at(expected), "with {files}");
        }
    }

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
