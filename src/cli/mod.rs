//! The command line: one file per sub-command. It checks what was typed and turns it into typed options.
//! `serve` hands them to [`crate::run()`]; those of `data` work on files; all others are clients of running nodes.

mod alerts;
mod bench;
mod brokers;
mod cause;
mod chaos;
pub(crate) mod client;
mod data;
mod debug;
mod dev;
mod docs;
mod drain;
mod failure;
mod http;
mod identity;
mod invocation;
mod kv;
mod man;
mod members;
mod output;
mod play;
mod probe;
mod route;
mod serve;
mod settings;
mod status;
mod survey;
pub(crate) mod target;
mod token;
mod topics;
mod transfer;
mod users;
mod watch;
mod why;

use crate::node::logging::{self, LogFormat};
use crate::util::printable::{Keep, printable};
use clap::{CommandFactory, Parser, Subcommand};
pub(crate) use failure::Failure;
use invocation::Refusal;
use std::io::{self, Write};
use std::process::ExitCode;

/// A replicated nameserver for Apache RocketMQ.
#[derive(Debug, Parser)]
#[command(name = "raft-namesrv", version, propagate_version = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    identity: identity::Args,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node; without options a cluster of one node in ./data
    Serve(Box<serve::Args>),
    /// Run a cluster on this machine, each node a process of its own
    Dev(dev::Args),
    /// Simulate brokers: register, send heartbeats, change and leave
    Play(play::Args),
    /// Put load on any nameserver, and show rate and latencies
    Bench(bench::Args),
    /// Inject faults into a cluster under load, and check the history; exit code 6 for a violation, 7 if inconclusive
    Chaos(Box<chaos::Args>),
    /// Show each node of the cluster and all alerts; exit code 5 unless it is healthy
    Status(status::Args),
    /// List the alerts of the cluster, or acknowledge one
    Alerts(alerts::Args),
    /// Show where a topic lives: ask each address and compare the answers
    Route(route::Args),
    /// List the topics: ask each address and compare the answers
    Topics(topics::Args),
    /// List the brokers with their idle time: the seconds since their last sign of life
    Brokers(brokers::Args),
    /// Show what happened to a topic, a broker, a setting, a KV entry or a user, and who asked for it; or the audit log
    Why(why::Args),
    /// Print changes as they happen, of everything or of one topic; with --json one document per line
    Watch(watch::Args),
    /// Read and change the KV configuration
    Kv(kv::Args),
    /// Read and change the settings of the cluster
    Settings(settings::Args),
    /// Show and change the users that sign requests to the RocketMQ port
    Users(users::Args),
    /// Make a token for the HTTP port: print it once, and add its hash to a file
    Token(token::Args),
    /// Show and change the members of the Raft group
    Members(members::Args),
    /// Prepare a node for maintenance: it gives its leadership away and sends its clients to the others
    Drain(drain::Args),
    /// Transfer the leadership to another node
    Transfer(transfer::Args),
    /// Check the health of one node: exit code 0 when it is ready (for containers)
    Probe(probe::Args),
    /// Save routes, KV entries, settings and history of a running cluster to a file, or show such a file
    Backup(data::backup::Args),
    /// Make an empty data directory the first node of a new cluster, from a backup
    Restore(data::restore::Args),
    /// Make a stopped survivor a new cluster when the majority is lost for good; a dry run without --yes
    Recover(data::recover::Args),
    /// Check all of the data directory of a stopped node, and show what it holds
    Verify(data::verify::Args),
    /// Collect what a bug report needs
    Debug(debug::Args),
    /// Print a runbook, or another page under docs/ that a message refers to
    Docs(docs::Args),
    /// Print completions for a shell
    Completions {
        /// bash, zsh, fish, elvish or powershell
        shell: clap_complete::Shell,
    },
    /// Write man pages for all commands to a directory
    Man(man::Args),
}

/// Parses the command line and runs it.
#[must_use]
pub fn main() -> ExitCode {
    let command = match invocation::parse(std::env::args_os().collect()) {
        Ok(command) => command,
        Err(Refusal::Usage(error)) => {
            if error.use_stderr() {
                output::failure_as_json(&Failure::arguments(error.to_string().trim().to_owned()));
            }
            error.exit()
        }
        Err(Refusal::Identity(why)) => return end(&Failure::arguments(why)),
    };
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return end(&Failure::refused(format!("cannot start the runtime: {error}"))),
    };
    let result = runtime.block_on(run(command));
    // Blocking work that hangs (a resolver, a disk) must not keep the process alive.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => end(&failure),
    }
}

async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Serve(args) => Box::pin(serve::run(*args)).await,
        Command::Dev(args) => dev::run(&args).await,
        Command::Play(args) => play::run(args).await,
        Command::Bench(args) => bench::run(args).await,
        Command::Chaos(args) => Box::pin(chaos::run(&args)).await,
        Command::Status(args) => status::run(&args).await,
        Command::Alerts(args) => alerts::run(&args).await,
        Command::Drain(args) => drain::run(&args).await,
        Command::Route(args) => route::run(&args).await,
        Command::Topics(args) => topics::run(&args).await,
        Command::Brokers(args) => brokers::run(&args).await,
        Command::Why(args) => why::run(&args).await,
        Command::Watch(args) => watch::run(&args).await,
        Command::Kv(args) => kv::run(&args).await,
        Command::Settings(args) => settings::run(&args).await,
        Command::Users(args) => users::run(args).await,
        Command::Token(args) => token::run(&args),
        Command::Members(args) => members::run(&args).await,
        Command::Transfer(args) => transfer::run(&args).await,
        Command::Probe(args) => probe::run(&args).await,
        Command::Backup(args) => data::backup::run(&args).await,
        Command::Restore(args) => data::restore::run(&args),
        Command::Recover(args) => data::recover::run(&args),
        Command::Verify(args) => data::verify::run(&args),
        Command::Debug(args) => debug::run(&args).await,
        Command::Docs(args) => docs::run(&args),
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "raft-namesrv", &mut io::stdout());
            Ok(())
        }
        Command::Man(args) => man::run(&args, Cli::command()),
    }
}

fn end(failure: &Failure) -> ExitCode {
    if failure.exit_code != 0 {
        output::failure_as_json(failure);
        let advice = failure.advice().map_or_else(String::new, |advice| format!("\n  {advice}"));
        let text = format!("raft-namesrv: {}{advice}\n", failure.message);
        let text = match failure.log_format {
            LogFormat::Text => printable(&text, Keep::LineBreaks).into_owned(),
            LogFormat::Json => logging::json_line(tracing::Level::ERROR, text.trim_end()) + "\n",
        };
        // A supervisor starts a node again when it has ended, so that must not wait for a pipe that is not read.
        logging::briefly(move || drop(io::stderr().write_all(text.as_bytes())));
    }
    ExitCode::from(failure.exit_code)
}

/// Resolves at Ctrl-C or SIGTERM.
pub(crate) async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        drop(tokio::signal::ctrl_c().await);
        return;
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => tracing::info!("stopping: SIGINT (Ctrl-C)"),
        _ = terminate.recv() => tracing::info!("stopping: SIGTERM"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definitions_hold() {
        Cli::command().debug_assert();
    }

    /// The reference of the settings names flags and variables as they are.
    #[test]
    fn flags_of_settings_are_flags_of_serve() {
        let cli = Cli::command();
        let serve = cli.find_subcommand("serve").unwrap();
        for (flag, variable) in crate::node::config::settings().filter_map(|setting| setting.flag) {
            let named = serve.get_arguments().find(|argument| {
                argument.get_long().is_some_and(|long| flag.strip_prefix("--") == Some(long))
            });
            let environment = named.and_then(|argument| argument.get_env()).unwrap_or_default();
            assert_eq!(environment, variable, "{flag}");
        }
    }
}
