//! Checks of durations and paths that several commands share.

use super::{Failure, identity, output};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// Parses a duration such as `90s` or `1h 30m`.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let parsed = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        output::warning(&format!("warning: the M in {text} means months; write m for minutes"));
    }
    Ok(parsed)
}

/// Parses a duration that the cluster stores in seconds.
pub(super) fn whole_seconds(text: &str) -> Result<Duration, String> {
    let parsed = duration(text)?;
    if parsed.as_secs() == 0 && !parsed.is_zero() {
        Err("expected at least 1s".to_owned())
    } else {
        Ok(parsed)
    }
}

/// Refuses an output path that leads to `input`, or to one of the files with this process's credentials.
pub(crate) fn check_output(output: &Path, input: Option<&Path>) -> Result<(), Failure> {
    let id = |path: &Path| path.metadata().ok().filter(|m| m.is_file()).map(|m| (m.dev(), m.ino()));
    let mut inputs = identity::files().iter().map(Path::new).chain(input);
    match inputs.find(|input| id(input).is_some_and(|input| Some(input) == id(output))) {
        Some(input) => Err(Failure::arguments(format!(
            "{} would overwrite {}, which this command reads; choose another path",
            output.display(),
            input.display()
        ))),
        None => Ok(()),
    }
}
