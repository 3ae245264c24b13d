//! The program's entry point: the table of subcommands, their help, and `serve`. The other commands are in
//! [`cli`](crate::cli) and [`tools`](crate::tools).

mod check;
mod help;
mod invocation;
mod man;
mod probe;
mod serve;
mod signals;

use crate::cli::{
    Failure, alerts, brokers, clients, compare, controller, data, debug, docs, drain, identity, kv, members,
    output, route, settings, status, token, topics, transfer, users, views, watch, why,
};
use crate::node::logging::{self, LogFormat};
use crate::tools::{bench, chaos, dev, play};
use crate::util::printable::{Keep, printable};
use crate::util::{advice, dns};
use clap::{CommandFactory, Parser, Subcommand};
use invocation::StartError;
use std::io::{self, Write};
use std::process::ExitCode;
use tokio::runtime::Runtime;

/// A replicated nameserver for Apache RocketMQ.
#[derive(Debug, Parser)]
#[command(name = "raft-namesrv", version, propagate_version = true, arg_required_else_help = true)]
#[command(long_version = concat!(env!("CARGO_PKG_VERSION"), "\ncommit=", env!("SOURCE_COMMIT")))]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    identity: identity::Args,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node; by default, a single-node cluster in ./data
    Serve(Box<serve::Args>),
    /// Run a local cluster with one process per node
    Dev(dev::Args),
    /// Simulate brokers that register, send heartbeats, change topics and unregister
    Play(play::Args),
    /// Measure the throughput and latency of any nameserver
    Bench(bench::Args),
    /// Inject faults into a cluster under load, and check the history; exit code 6 for a violation, 7 if inconclusive
    Chaos(Box<chaos::Args>),
    /// Show all nodes, alerts and the health of the brokers; exit code 5 if the cluster is unhealthy
    Status(status::Args),
    /// List or acknowledge alerts
    Alerts(alerts::Args),
    /// Show a topic's route and the state of its brokers, and compare it across nodes
    Route(route::Args),
    /// List the topics and check that all addresses agree, or delete a topic's route
    Topics(topics::Args),
    /// Compare all routes, brokers, KV entries and settings with other nameservers; exit code 5 if they differ
    Compare(compare::Args),
    /// List the brokers and their state, or drain, evict or release them
    Brokers(brokers::Args),
    /// List and change address views, which map broker addresses for the clients in given networks
    Views(views::Args),
    /// Show and operate broker failover: masters, SyncStateSets, switchovers and imports
    Controller(controller::Args),
    /// Show who changed a topic, broker, setting, KV entry, user or view and when, or show the audit log
    Why(why::Args),
    /// List who has called the nodes: who uses a topic or a user, and who is or would be refused
    Clients(clients::Args),
    /// Stream all changes, or those of one topic; with --json, one document per line
    Watch(watch::Args),
    /// Read and change the KV configuration
    Kv(kv::Args),
    /// Read and change the cluster's settings
    Settings(settings::Args),
    /// Manage the users that sign requests to the RocketMQ port
    Users(users::Args),
    /// Create a token for the HTTP port, print it once, and append its hash to a file
    Token(token::Args),
    /// Manage the members of the Raft group
    Members(members::Args),
    /// Prepare a node for maintenance by moving leadership and clients to other nodes
    Drain(drain::Args),
    /// Transfer leadership to another node
    Transfer(transfer::Args),
    /// Check one node's health, such as in a container; exit code 0 if it is ready
    Probe(probe::Args),
    /// Back up a running cluster's routes, KV entries, settings and history, or inspect a backup
    Backup(data::backup::Args),
    /// Restore a backup into an empty data directory, as the first node of a new cluster
    Restore(data::restore::Args),
    /// Create a new cluster from a stopped survivor after permanently losing the majority; a dry run without
    /// --yes
    Recover(data::recover::Args),
    /// Verify a stopped node's data directory and summarize its contents
    Verify(data::verify::Args),
    /// Collect diagnostics for a bug report
    Debug(debug::Args),
    /// Print a runbook, or another page under docs/ that a message refers to
    Docs(docs::Args),
    /// Print shell completions
    Completions {
        /// bash, zsh, fish, elvish or powershell
        shell: clap_complete::Shell,
    },
    /// Write man pages for all commands to a directory
    Man(man::Args),
}

/// Parses the command line and runs it.
pub fn main() -> ExitCode {
    storage::snapshots::sled_store::mute_guarded_panics();
    dns::wait_at_startup(output::warning);
    let command = match invocation::parse(std::env::args_os().collect()) {
        Ok(command) => command,
        Err(StartError::Usage(error)) => {
            if error.use_stderr() {
                output::failure_as_json(&Failure::arguments(error.to_string().trim().to_owned()));
                // The parsers' messages may quote the argument in any way.
                if let Some(argument) = unprintable_arguments().next() {
                    let why = error.kind().as_str().unwrap_or("invalid usage");
                    let message = format!("{why}; {argument:?} has an unprintable character. See --help");
                    return report_failure(&Failure::arguments(message));
                }
            }
            error.exit()
        }
        Err(StartError::Identity(why)) => return report_failure(&Failure::arguments(why)),
    };
    let runtime = match runtime_for(&command) {
        Ok(runtime) => runtime,
        Err(why) => return report_failure(&Failure::refused(why)),
    };
    let result = runtime.block_on(run(command)).inspect(|()| output::say_if_unchanged());
    // Blocking work that hangs (a resolver, a disk) must not keep the process alive.
    runtime.shutdown_background();
    let exit_code = result.map_or_else(|failure| report_failure(&failure), |()| ExitCode::SUCCESS);
    logging::file::flush();
    exit_code
}

fn runtime_for(command: &Command) -> Result<Runtime, String> {
    let no_thread = |error| advice::no_thread(&error);
    raft::util::try_threads(1).map_err(no_thread)?;
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if matches!(command, Command::Serve(_)) {
        builder.max_io_events_per_tick(crate::rocketmq_port::IO_EVENTS_MAX);
    }
    let runtime = builder.enable_all().build().map_err(|error| match error.kind() {
        // Another process of the user may have taken the last thread since the trial.
        std::io::ErrorKind::WouldBlock => no_thread(error),
        _ => format!("cannot start the runtime: {error}"),
    })?;
    if matches!(command, Command::Serve(_)) {
        raft::util::try_threads(serve::THREADS_MIN).map_err(no_thread)?;
    }
    Ok(runtime)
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
        Command::Compare(args) => compare::run(&args).await,
        Command::Brokers(args) => brokers::run(&args).await,
        Command::Views(args) => views::run(&args).await,
        Command::Controller(args) => controller::run(args).await,
        Command::Why(args) => why::run(&args).await,
        Command::Clients(args) => clients::run(&args).await,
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
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "raft-namesrv", &mut script);
            Ok(output::bytes(&[&script])?)
        }
        Command::Man(args) => man::run(&args, Cli::command()),
    }
}

fn report_failure(failure: &Failure) -> ExitCode {
    if failure.exit_code != 0 {
        output::failure_as_json(failure);
        let advice = failure.advice().map_or_else(String::new, |advice| format!("\n  {advice}"));
        let text = format!("raft-namesrv: {}{advice}\n", failure.message);
        let text = match failure.log_format {
            LogFormat::Text => {
                // A message has line breaks of its own, but those of an argument must not start a line.
                let escape = |text: String, raw: String| text.replace(&raw, &printable(&raw, Keep::Nothing));
                let arguments = unprintable_arguments().filter(|raw| !raw.trim().is_empty());
                printable(&arguments.fold(text, escape), Keep::LineBreaks).into_owned()
            }
            LogFormat::Json => logging::json_line(tracing::Level::ERROR, text.trim_end()) + "\n",
        };
        logging::file::copy(logging::Stream::Stderr, &text);
        // Do not block on a full pipe: the supervisor cannot restart a node until it has exited.
        logging::briefly(move || drop(io::stderr().write_all(text.as_bytes())));
    }
    ExitCode::from(failure.exit_code)
}

/// Returns the arguments, or the values of `--flag=value`, that a terminal would not show as they are.
fn unprintable_arguments() -> impl Iterator<Item = String> {
    let values = std::env::args_os().skip(1).map(|argument| {
        let argument = argument.to_string_lossy();
        let value = argument.strip_prefix("--").and_then(|flag| flag.split_once('='));
        value.map_or(&*argument, |(_, value)| value).to_owned()
    });
    values.filter(|value| printable(value, Keep::Nothing) != *value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definitions_are_valid() {
        Cli::command().debug_assert();
    }

    /// The settings reference must name the real flags and environment variables.
    #[test]
    fn settings_reference_matches_serve_flags() {
        let cli = Cli::command();
        let serve = cli.find_subcommand("serve").unwrap();
        for (flag, variable) in crate::config::settings().filter_map(|setting| setting.flag) {
            let named = serve.get_arguments().find(|argument| {
                argument.get_long().is_some_and(|long| flag.strip_prefix("--") == Some(long))
            });
            let environment = named.and_then(|argument| argument.get_env()).unwrap_or_default();
            assert_eq!(environment, variable, "{flag}");
        }
    }
}
