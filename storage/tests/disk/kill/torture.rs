//! Writes to a data directory until it is killed, or checks what a killed writer left behind.
//!
//! ```text
//! torture writer DIR [--seed N] [--only snapshots|log]   prints one event per line until killed
//! torture checker DIR HISTORY [--only snapshots|log]       exits with 1 if acknowledged data is missing
//! ```
//!
//! The test in `mod.rs` drives the same code with kill -9, and `scripts/power-cut.sh` drives it with power
//! cuts.

#![allow(unreachable_pub, reason = "the harness is shared with a test")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod harness;

use harness::Stores;
use harness::check::check;
use harness::write::write;
use std::error::Error;
use std::path::Path;
use std::process::ExitCode;

const USAGE: &str = "usage: torture writer DIR [--seed N] [--only snapshots|log]
       torture checker DIR HISTORY [--only snapshots|log]";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let mut seed = 1;
    let mut stores = Stores::default();
    let mut positional = Vec::new();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match argument.as_str() {
            "--seed" => seed = rest.next().ok_or(USAGE)?.parse()?,
            "--only" => stores = Stores::only(rest.next().ok_or(USAGE)?).ok_or(USAGE)?,
            other => positional.push(other),
        }
    }
    match positional.as_slice() {
        ["writer", directory] => {
            write(Path::new(directory), stores, seed, Box::new(std::io::stdout()))?;
        }
        ["checker", directory, history] => {
            let history = std::fs::read_to_string(history)?;
            let summary = check(Path::new(directory), stores, &history, None)?;
            println!("{summary}");
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}
