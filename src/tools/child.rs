//! Nodes that `dev` and `chaos` run as child processes. They end with their parent, even after SIGKILL: their
//! stdin is a pipe whose other end only the parent holds.

use crate::cli::Failure;
use crate::config::NodeConfig;
use crate::run::open_files::{fit_open_files, raise_open_files};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::io::{self, PipeReader, PipeWriter};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// Marks a child. Its value is the directory to delete if the parent dies, or empty.
const CHILD_VARIABLE: &str = "_RAFT_NAMESRV_CHILD";
/// A node that has not stopped by then is killed.
const STOP_WAIT: Duration = Duration::from_secs(60);

/// What differs between child nodes.
pub(super) struct ChildNode<'a> {
    pub(super) id: u64,
    pub(super) data: &'a Path,
    pub(super) listen: &'a str,
    pub(super) members: &'a str,
    /// Is deleted if this process is killed.
    pub(super) temporary: Option<&'a Path>,
}

impl ChildNode<'_> {
    /// Returns the command that runs the node.
    pub(super) fn command(&self, program: &Path) -> io::Result<Command> {
        static LIFELINE: LazyLock<io::Result<(PipeReader, PipeWriter)>> = LazyLock::new(io::pipe);
        let (lifeline, _) = LIFELINE.as_ref().map_err(io::Error::other)?;
        let Self { id, data, listen, members, temporary } = self;
        let mut data_flag = OsString::from("--data=");
        data_flag.push(data);
        let mut command = Command::new(program);
        command
            .args(["serve".into(), format!("--node-id={id}").into(), data_flag])
            .args([format!("--listen={listen}"), format!("--members={members}")])
            .args(["-DhttpTrustLoopback=true", "-DenableControllerInNamesrv=true"])
            .args(fitting_connection_limit());
        command.stdin(lifeline.try_clone()?).env(CHILD_VARIABLE, temporary.unwrap_or(Path::new("")));
        // Ctrl-C must reach only the parent, which decides when the nodes stop.
        command.process_group(0).kill_on_drop(true);
        Ok(command)
    }
}

/// Returns the path of this program. Call it once, because it gives no usable path after a build has replaced the file.
pub(super) fn program() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|e| Failure::refused(format!("cannot find this program to start nodes: {e}")))
}

/// Sends a signal, and waits until the node has exited.
pub(super) async fn stop(child: &mut Child, by: Signal) -> Result<(), String> {
    signal(child, by);
    // A paused node cannot handle SIGTERM.
    signal(child, Signal::CONT);
    if timeout(STOP_WAIT, child.wait()).await.is_err() {
        drop(child.kill().await);
        return Err(format!("did not stop within {} s", STOP_WAIT.as_secs()));
    }
    Ok(())
}

/// The `dev` or `chaos` that has started this process as a [`ChildNode`].
pub(crate) struct Parent {
    /// Empty if the data stays.
    temporary: OsString,
}

impl Parent {
    pub(crate) fn of_this_process() -> Option<Self> {
        std::env::var_os(CHILD_VARIABLE).map(|temporary| Self { temporary })
    }

    pub(crate) fn deletes_the_data(&self) -> bool {
        !self.temporary.is_empty()
    }

    /// Starts a thread that ends this process once the parent is gone.
    pub(crate) fn exit_with_it(&self) {
        let temporary = self.temporary.clone();
        // A paused node must run to notice.
        #[cfg(target_os = "linux")]
        let _best_effort = rustix::process::set_parent_process_death_signal(Some(Signal::CONT));
        std::thread::spawn(move || {
            drop(io::copy(&mut io::stdin(), &mut io::sink()));
            // A node that still runs may add a file while the directory is being emptied.
            let is_refilled = |error: io::Error| error.kind() == io::ErrorKind::DirectoryNotEmpty;
            while !temporary.is_empty() && std::fs::remove_dir_all(&temporary).is_err_and(is_refilled) {}
            std::process::exit(1);
        });
    }
}

pub(super) fn signal(child: &Child, signal: Signal) {
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
        let _already_gone = kill_process(pid, signal);
    }
}

/// Returns a flag that lowers `connectionsMax` to fit the open-file limit. Without it, every node would log a
/// warning that is irrelevant here.
fn fitting_connection_limit() -> Option<String> {
    let mut config = NodeConfig::new(1, PathBuf::new());
    fit_open_files(&mut config, raise_open_files()).ok()??;
    let is_unset = std::env::var_os("RAFT_NAMESRV_CONNECTIONS_MAX").is_none();
    is_unset.then(|| format!("-DconnectionsMax={}", config.server.limits.connections))
}
