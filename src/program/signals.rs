//! How a node reacts to signals. It survives those that Java's nameserver survives, and SIGHUP too.

use raft::util::spawn;
use rustix::process::Signal as Number;
use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Ignores these signals from now on.
pub(super) fn ignore_harmless() -> io::Result<()> {
    for (kind, text) in [
        (SignalKind::hangup(), "SIGHUP is ignored: settings are read only at startup"),
        (SignalKind::quit(), "SIGQUIT is ignored: instead of a thread dump, use `raft-namesrv debug bundle`"),
        (SignalKind::user_defined2(), "SIGUSR2 is ignored"),
    ] {
        let mut received = signal(kind)?;
        spawn(async move {
            while received.recv().await.is_some() {
                tracing::info!("{text}");
            }
        });
    }
    // A write beyond `ulimit -f` then fails with an error. A log line here could cause the next signal.
    signal(SignalKind::from_raw(Number::XFSZ.as_raw())).map(drop)
}

/// The signals that stop a node.
pub(super) struct Stop {
    terminate: Signal,
    interrupt: Option<Signal>,
}

impl Stop {
    pub(super) fn listen() -> io::Result<Self> {
        // A shell starts a script's background jobs with SIGINT ignored, so that Ctrl-C ends only the script.
        let interrupt = (!is_ignored(Number::INT)).then(|| signal(SignalKind::interrupt())).transpose()?;
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt })
    }

    pub(super) async fn received(&mut self) {
        let interrupt = async { self.interrupt.as_mut()?.recv().await };
        tokio::select! {
            biased;
            _ = self.terminate.recv() => tracing::info!("stopping: SIGTERM"),
            Some(()) = interrupt => tracing::info!("stopping: SIGINT (Ctrl-C)"),
        }
    }
}

/// Only Linux tells that without `unsafe` code.
fn is_ignored(signal: Number) -> bool {
    let status = std::fs::read("/proc/self/status").unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let mask =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}
