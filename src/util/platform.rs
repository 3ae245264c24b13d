//! How macOS differs from Linux, where that is more than a system call that it lacks (docs/design/build.md).

const IS_LINUX: bool = cfg!(target_os = "linux");

/// Whether a port that is bound but does not listen refuses connections. macOS drops them, so that the client
/// waits for its timeout.
pub(crate) const BOUND_PORT_REFUSES: bool = IS_LINUX;

/// An open-file limit that every release of macOS accepts. Its hard limit is infinite, but that is not a
/// number of files that a process can open.
pub(crate) const OPEN_MAX: u64 = 10_240;

/// Ports that the kernel does not give to connections, so that they stay free while a node is down.
#[cfg(feature = "cli")]
pub(crate) const FREE_PORTS: std::ops::Range<u16> = if IS_LINUX { 61_000..65_200 } else { 44_000..48_200 };
