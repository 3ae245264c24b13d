//! Generates `docs/settings.md` from the settings tables. Update it with
//! `WRITE_DOCS=1 cargo test --lib settings_page`.

use super::config;
use crate::config::setting::{Group, Setting};
use crate::config::{Config, java_keys, settings};
use crate::namesrv::handlers::JAVA_PATHS;
use std::fmt::Write;
use std::path::Path;
use storage::settings::{SettingKind, Settings, replicated_settings};

const INTRODUCTION: &str = "\
# Settings

This page is generated from `src/config/table.rs` and `storage/src/settings/table.rs` by
`WRITE_DOCS=1 cargo test --workspace --lib settings_page`. Do not edit it.

There are three kinds of settings:

- **Settings of a node** apply to one process. The order of precedence is: flag (`-DKEY=VALUE` sets any key), environment variable,
  properties file (`serve -c FILE`), default. `serve -p` prints the effective values in the file's format, followed by
  any settings of the cluster that the node was given.
- **Settings of the cluster** are replicated, so all nodes have the same value. A new cluster takes them from the file.
  `raft-namesrv settings` shows them, and `raft-namesrv settings set KEY VALUE` or `mqadmin updateNamesrvConfig` (code 318)
  changes them. So does [an edit of the file](configuration.md#editing-a-cluster-setting), once a node restarts with it.
  The [access settings](security.md#the-access-settings) `aclMode`, `aclOpenReads` and `writeNetworks` are among them, but code 318 refuses
  those three. They are listed with the other settings about access.
- **Keys of Java without effect** are accepted, so that Java's own file works unchanged. One warning at startup lists them.

Every setting has an environment variable: `RAFT_NAMESRV_` and the key in upper snake case, with `_` for a dot. For example,
`stateBytesMax` has `RAFT_NAMESRV_STATE_BYTES_MAX`. It acts like a line of the file and overrides that line. Empty variables are
ignored, and unknown ones are treated like [unknown keys](configuration.md#unknown-keys). Where a table lists a flag's own variable, that one overrides both.

In a path, a leading `~/` or `${user.home}` means the home directory, also in the options of all commands. Any other variable is refused.
A path that exists as it is written is used as it is, with a warning.
";

/// Formats a table row, escaping `|` so that it does not end a cell.
fn row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

fn code(text: &str) -> String {
    if text.is_empty() { "(empty)".to_owned() } else { format!("`{text}`") }
}

fn values(setting: &Setting) -> String {
    let form = setting.form.describe();
    let unit = setting.form.unit();
    if unit.is_empty() { form } else { format!("{form}, {unit}") }
}

fn node_settings(page: &mut String, defaults: &Config) {
    page.push_str(
        "\n## Settings of a node\n\nCode 319 shows those marked with *, since Java's nameserver has them too, and \
         `configBlackList` with Java's own keys.\n",
    );
    for group in Group::ALL {
        let _ = write!(page, "\n### {}\n\n", group.title());
        page.push_str(&row(&["key", "default", "values", "what it does"]));
        page.push_str(&row(&["---", "---", "---", "---"]));
        for setting in settings().filter(|setting| setting.group == group) {
            let mark = if setting.in_code_319 { " *" } else { "" };
            let flag = setting.flag.map(|(flag, variable)| format!("; `{flag}`, `{variable}`"));
            let help = format!("{}{}", setting.help, flag.unwrap_or_default());
            let key = format!("`{}`{mark}", setting.key);
            page.push_str(&row(&[&key, &code(&setting.get(defaults)), &values(setting), &help]));
        }
    }
}

fn cluster_settings(page: &mut String) {
    page.push_str("\n## Settings of the cluster\n\n");
    page.push_str(&row(&["key", "default", "values", "what it does"]));
    page.push_str(&row(&["---", "---", "---", "---"]));
    for setting in replicated_settings() {
        let key = code(setting.name);
        let form = match setting.form {
            storage::settings::Form::Boolean => "true or false",
            storage::settings::Form::Seconds => "a number, seconds",
            storage::settings::Form::Integer | storage::settings::Form::Long => "a number",
            storage::settings::Form::Text => "text",
        };
        page.push_str(&row(&[&key, &code(setting.default), form, setting.help.unwrap()]));
    }
}

fn without_effect(page: &mut String) {
    page.push_str(
        "\n## Keys of Java without effect\n\nCode 318 sets these for the whole cluster and code 319 shows them, by default as \
         Java does:\n\n",
    );
    let properties = Settings::default().properties();
    let replicated = properties.iter().filter(|(key, _)| Settings::kind(key) == SettingKind::WithoutEffect);
    let replicated: Vec<String> = replicated.map(|(key, text)| format!("`{key}={text}`")).collect();
    let _ = write!(page, "{}.\n\n", replicated.join(", "));
    page.push_str("For the address server of `clusterTest`, a node uses the `productEnvName` that it was started with.\n\n");
    let _ = write!(page, "These are accepted in the file; code 319 shows them as the file has them:\n\n");
    let node_local = JAVA_PATHS.iter().chain(&java_keys::UNUSED_KEYS);
    let node_local: Vec<String> = node_local.map(|key| code(key)).collect();
    let _ = writeln!(page, "{}.", node_local.join(", "));
    let secret = java_keys::SECRET_KEYS.map(code).join(", ");
    let _ = writeln!(page, "\nOf those, {secret} can hold a password, so their values show as `(hidden)`.");
}

#[test]
fn settings_page_is_up_to_date() {
    let defaults = config("").unwrap();
    let mut page = INTRODUCTION.to_owned();
    node_settings(&mut page, &defaults);
    cluster_settings(&mut page);
    without_effect(&mut page);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/settings.md");
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let on_disk = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        on_disk == page,
        "docs/settings.md is out of date; run WRITE_DOCS=1 cargo test --lib settings_page"
    );
}
