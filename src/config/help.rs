//! The settings section of `serve --help`.

use super::setting::{Group, Setting};
use super::{Config, PropertiesFile, settings};
use std::fmt::Write;

/// A single line, because clap wraps it to the terminal width.
const INTRODUCTION: &str = "\
    The properties file (-c) accepts Java's keys and the following, as key=value lines. They are listed here with their \
    defaults; -p prints the effective values for this node. Replicated settings (such as orderMessageEnable) apply to \
    the whole cluster, when it is created or a node starts with an edited value; `raft-namesrv settings` shows and changes them. Each key also has an environment variable \
    that overrides the file, such as RAFT_NAMESRV_STATE_BYTES_MAX for stateBytesMax. `raft-namesrv docs settings` lists all keys.";

/// Lists all node settings by group, with their defaults, ranges and units.
pub(crate) fn settings_help() -> String {
    let mut text = INTRODUCTION.to_owned();
    // Cannot fail without flags or a file.
    let Ok(defaults) = Config::new(PropertiesFile::default()) else { return text };
    for group in Group::ALL {
        text += &format!("\n\n{}:", group.title());
        for setting in settings().filter(|setting| setting.group == group) {
            // Writing to a `String` cannot fail.
            let _ = write!(
                text,
                "\n  {}={}\n      {}",
                setting.key,
                setting.get(&defaults),
                explanation(setting)
            );
        }
    }
    text
}

fn explanation(setting: &Setting) -> String {
    let unit = setting.form.unit();
    let unit = if unit.is_empty() { String::new() } else { format!(", {unit}") };
    format!("{} [{}{unit}]", setting.help, setting.form.describe())
}
