//! `man`: writes a man page for each command.

use super::help::{self, examples};
use crate::cli::Failure;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Output directory, such as /usr/local/share/man/man1; created if missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(super) fn run(args: &Args, cli: clap::Command) -> Result<(), Failure> {
    let directory = &args.directory;
    let mut program =
        help::with_headings(help::without_unused_credentials(cli)).disable_help_subcommand(true);
    program.build();
    std::fs::create_dir_all(directory).and_then(|()| write_pages(&program, &[], directory)).map_err(|error| {
        let directory = directory.display();
        Failure::refused(format!(
            "cannot write man pages to {directory}: {error}. Choose a writable directory"
        ))
    })
}

/// Writes the pages of the command at `path` and of its subcommands.
fn write_pages(command: &clap::Command, path: &[&str], directory: &Path) -> io::Result<()> {
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        write_pages(subcommand, &[path, &[subcommand.get_name()]].concat(), directory)?;
    }
    // Section by section, because clap_mangen has none for examples.
    let man = Man::new(command.clone());
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(&mut page)?;
    }
    render_examples_section(path, &mut page)?;
    if command.get_after_long_help().or(command.get_after_help()).is_some() {
        man.render_extra_section(&mut page)?;
    }
    man.render_version_section(&mut page)?;
    std::fs::write(directory.join(man.get_filename()), page)
}

fn render_examples_section(path: &[&str], page: &mut dyn Write) -> io::Result<()> {
    let mut roff = Roff::new();
    roff.control("SH", ["EXAMPLES"]);
    for example in examples::of(path) {
        roff.control("TP", []).text([roman(format!("{}:", example.purpose))]).text([bold(example.line)]);
    }
    roff.to_writer(page)
}
