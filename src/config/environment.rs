//! Settings from environment variables. Every key in the properties file has a corresponding variable.

use super::PropertiesFile;
use super::table::keys;
use std::collections::BTreeMap;
use std::ffi::OsString;

pub(super) const PREFIX: &str = "RAFT_NAMESRV_";

/// Returns the variable name for a key: `stateBytesMax` maps to `RAFT_NAMESRV_STATE_BYTES_MAX`.
pub(super) fn variable(key: &str) -> String {
    let mut name = PREFIX.to_owned();
    for letter in key.chars() {
        if letter.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(if letter == '.' { '_' } else { letter.to_ascii_uppercase() });
    }
    name
}

/// Overrides the values in `file` with environment variables, ignoring empty ones. Returns the variables that
/// have our prefix but match no key.
///
/// # Errors
/// The value of a setting is not UTF-8.
pub(crate) fn take_environment(
    file: &mut PropertiesFile,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Vec<String>, String> {
    let named = variables.into_iter().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let mut ours: BTreeMap<_, _> =
        named.filter(|(name, value)| name.starts_with(PREFIX) && !value.is_empty()).collect();
    for key in keys() {
        let Some((name, value)) = ours.remove_entry(&variable(key)) else { continue };
        let text = value.to_str().ok_or_else(|| format!("the value of {name} is not UTF-8"))?;
        file.put(key, text, name);
    }
    Ok(ours.into_keys().collect())
}
