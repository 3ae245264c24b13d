//! The `raft-namesrv` command.

#[cfg(feature = "jemalloc")]
mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    raft_namesrv::program::main()
}
