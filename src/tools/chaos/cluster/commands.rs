//! Controls the nodes of a running cluster with the user's shell commands.

use super::Nodes;
use crate::tools::chaos::history::Slot;
use std::process::Stdio;
use std::time::Duration;
use storage::HostPort;
use tokio::process::Command;

const COMMAND_WAIT: Duration = Duration::from_secs(120);

/// The commands that control a node of `--addr`.
#[derive(Debug, Clone, clap::Args)]
pub(in crate::tools::chaos) struct Commands {
    /// Shell command that stops a node of --addr. It gets CHAOS_NODE (1 for the first address), CHAOS_HOST and CHAOS_PORT
    #[arg(long = "stop-command", value_name = "COMMAND", requires_all = ["addr", "start"])]
    pub(in crate::tools::chaos) stop: Option<String>,
    /// Shell command that starts the node again in the background
    #[arg(long = "start-command", value_name = "COMMAND", requires = "stop")]
    pub(in crate::tools::chaos) start: Option<String>,
    /// Shell command that pauses a node of --addr
    #[arg(long = "pause-command", value_name = "COMMAND", requires_all = ["addr", "resume"])]
    pub(in crate::tools::chaos) pause: Option<String>,
    /// Shell command that resumes the node
    #[arg(long = "resume-command", value_name = "COMMAND", requires = "pause")]
    pub(in crate::tools::chaos) resume: Option<String>,
}

impl Commands {
    /// The given commands with their flags.
    pub(in crate::tools::chaos) fn flags(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let flags = ["--stop-command", "--start-command", "--pause-command", "--resume-command"];
        let commands = [&self.stop, &self.start, &self.pause, &self.resume];
        flags.into_iter().zip(commands).filter_map(|(flag, command)| Some((flag, command.as_deref()?)))
    }
}

pub(super) async fn run(command: Option<&str>, nodes: &Nodes, slot: Slot) -> Result<(), String> {
    let command = command.ok_or("no command was given for this fault")?;
    let parts = HostPort::or_host(nodes.address(slot));
    let mut shell = Command::new("sh");
    shell
        .args(["-c", command])
        .env("CHAOS_NODE", (nodes.index(slot) + 1).to_string())
        .env("CHAOS_HOST", parts.bare_host())
        .env("CHAOS_PORT", parts.port)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        // Ctrl-C must not reach a command that heals a fault, or a node that the command starts.
        .process_group(0)
        .kill_on_drop(true);
    let why = match tokio::time::timeout(COMMAND_WAIT, shell.status()).await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => status.to_string(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it did not exit within {} s", COMMAND_WAIT.as_secs()),
    };
    Err(format!("`{command}` failed for node {slot} ({why}); check that node"))
}
