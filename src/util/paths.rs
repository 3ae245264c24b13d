//! Paths as the user gives them.

use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Java's `-Duser.home`, if the process runs as `mqnamesrv` with that option.
pub(crate) static GIVEN_HOME: OnceLock<PathBuf> = OnceLock::new();

/// Returns whether an error shows that nothing is at a path. After any other error, a file may be there.
pub(crate) fn is_absence(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Returns what is at a path, following links.
pub(crate) fn find(path: &Path) -> io::Result<Option<Metadata>> {
    match path.metadata() {
        Err(error) if is_absence(&error) => Ok(None),
        found => found.map(Some),
    }
}

pub(crate) fn exists(path: &Path) -> io::Result<bool> {
    Ok(find(path)?.is_some())
}

/// Replaces a leading `~` or `${user.home}` with the home directory. `what` names the setting or the option.
///
/// A path that exists as it is written may hold data, so it stays, with a warning.
///
/// # Errors
/// The path has another variable, or there is no home directory.
pub(crate) fn expand(what: &str, path: &Path) -> Result<(PathBuf, Option<String>), String> {
    let looks_expandable = |path: &Path| {
        let text = path.to_string_lossy();
        let is_variable =
            |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || "{(_".contains(c));
        text.starts_with('~') || text.split('$').skip(1).any(is_variable)
    };
    if !looks_expandable(path) {
        return Ok((path.to_owned(), None));
    }
    if path.symlink_metadata().is_ok() {
        let literal = absolute(path);
        let warning = format!(
            "~ and variables are not expanded in {what}, because {} exists; move its files, or write its full path",
            literal.display()
        );
        return Ok((path.to_owned(), Some(warning)));
    }
    let below_home = ["~", "${user.home}"].iter().find_map(|home| path.strip_prefix(home).ok());
    let Some(rest) = below_home.filter(|rest| !looks_expandable(&Path::new("/").join(rest))) else {
        return Err(format!(
            "{what} is {}, but only a leading ~/ or ${{user.home}} is expanded; write the full path",
            path.display()
        ));
    };
    let home = GIVEN_HOME.get().cloned().or_else(std::env::home_dir);
    let home = home.ok_or_else(|| {
        format!("{what} is in the home directory, but this user has none; write the full path")
    })?;
    Ok((home.join(rest), None))
}

/// Returns the absolute form of a path, since a relative one in a message hides a wrong working directory. The path
/// stays as it is if only that form works, as after `sudo -u` in a private directory.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    let is_reachable = std::env::current_dir().is_ok_and(|directory| directory.metadata().is_ok());
    std::path::absolute(path).ok().filter(|_| is_reachable).unwrap_or_else(|| path.to_owned())
}
