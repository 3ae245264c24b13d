//! The reply to a request for the settings of a nameserver or a broker.

use crate::remoting::protocol::properties;
use crate::remoting::wire::RemotingCommand;

pub(crate) fn settings_of(response: &RemotingCommand) -> Vec<(String, String)> {
    String::from_utf8_lossy(&response.body).lines().filter_map(setting).collect()
}

/// Parses one line of a code 319 response. Java does not escape values, so a Windows path may contain invalid
/// escape sequences.
fn setting(line: &str) -> Option<(String, String)> {
    let (key, raw) = line.split_once('=')?;
    let parsed = properties::parse(line.as_bytes()).ok().and_then(|mut pairs| pairs.pop());
    Some((key.to_owned(), parsed.map_or_else(|| raw.to_owned(), |(_, value)| value.to_string())))
}
