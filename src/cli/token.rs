//! `token`: creates a token for the HTTP port.

use super::{Failure, output};
use crate::node::data_directory::give_to_owner_of;
use crate::security::credentials::tokens::{self, Tokens};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use storage::runtime::{Runtime, SystemRuntime};

/// Flags of `token`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the token's holder, as shown in the audit log
    name: String,
    /// Append the token's hash to this file: a node's httpTokenFile, by default http-tokens in its data
    /// directory
    #[arg(long, value_name = "FILE")]
    add_to: String,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Prints a new token and stores only its hash.
///
/// # Errors
/// Fails if the file is not a token file or cannot be written.
pub(crate) fn run(Args { name, add_to, json }: &Args) -> Result<(), Failure> {
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::arguments("a token name must be one word of ASCII characters".to_owned()));
    }
    if crate::util::paths::exists(Path::new(add_to)).unwrap_or(true) {
        Tokens::read(add_to).map_err(Failure::refused)?;
    }
    let token = random_secret();
    append(add_to, &format!("{} {name}\n", tokens::hash(&token)))
        .map_err(|error| Failure::refused(format!("cannot add a token to {add_to}: {error}")))?;
    if *json {
        return Ok(output::json(&serde_json::json!({ "name": name, "token": token }))?);
    }
    Ok(output::line(&token)?)
}

/// Returns 256 random bits in hex.
pub(super) fn random_secret() -> String {
    format!("{:032x}{:032x}", SystemRuntime.random_id(), SystemRuntime.random_id())
}

fn append(path: &str, line: &str) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let before = std::fs::read(&path).ok();
    let mut file = std::fs::File::options().append(true).create_new(before.is_none()).open(&path)?;
    // The node's user must be able to read the file, and hashes are not secret.
    if before.is_none() {
        file.set_permissions(PermissionsExt::from_mode(0o644))?;
        give_to_owner_of(path.parent().unwrap_or(&path), &path)?;
    }
    let before = before.unwrap_or_default();
    if encoding_rs::UTF_8.decode(&before).1 != encoding_rs::UTF_8 {
        return Err(io::Error::other("it is UTF-16; save it as UTF-8"));
    }
    let ending = if before.is_empty() || before.ends_with(b"\n") { "" } else { "\n" };
    file.write_all(format!("{ending}{line}").as_bytes())?;
    file.sync_all()
}
