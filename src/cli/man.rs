//! `man`: writes a man page for each command.

use super::Failure;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Output directory, such as /usr/local/share/man/man1; created if missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(super) fn run(args: &Args, cli: clap::Command) -> Result<(), Failure> {
    let directory = &args.directory;
    std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(cli, directory)).map_err(
        |error| {
            let directory = directory.display();
            Failure::refused(format!(
                "cannot write man pages to {directory}: {error}. Choose a writable directory"
            ))
        },
    )
}
