//! Thread niceness, which Linux tracks per thread.

/// Returns the niceness of the calling thread.
#[must_use]
pub fn niceness() -> i32 {
    rustix::process::getpriority_process(None).unwrap_or_default()
}

/// Sets the niceness of the calling thread. Lowering it has no effect without `CAP_SYS_NICE`.
/// Does nothing outside Linux, where it would change the whole process.
pub fn set_niceness(niceness: i32) {
    if cfg!(target_os = "linux")
        && let Err(e) = rustix::process::setpriority_process(None, niceness)
    {
        tracing::debug!("failed to set thread niceness to {niceness}: {e}");
    }
}
