//! Turns the arguments and the environment of a process into a command.

use super::{Cli, Command, output, serve};
use clap::{Arg, CommandFactory, FromArgMatches};
use std::ffi::{OsStr, OsString};
use std::path::Path;

/// Under this name the program is `serve`, with the options of Java's start script.
const DROP_IN_NAME: &str = "mqnamesrv";
const PROGRAM_NAME: &str = "raft-namesrv";
/// The id of Java's `-n`.
const NAMESRV_ADDR: &str = "namesrv_addr";

/// Why a command cannot start.
pub(super) enum Refusal {
    /// Also `--help` and `--version`.
    Usage(clap::Error),
    /// The client's credentials cannot be loaded.
    Identity(String),
}

/// Parses the arguments of this process, and loads the credentials that it has as a client.
pub(super) fn parse(arguments: Vec<OsString>) -> Result<Command, Refusal> {
    let attempt = |client_variables| {
        let cli = parse_with(arguments.clone(), client_variables).map_err(Refusal::Usage)?;
        // `token` may be about to fill the very file that the environment names.
        if !matches!(cli.command, Command::Token(_)) {
            cli.identity.load().map_err(Refusal::Identity)?;
        }
        Ok(cli.command)
    };
    let refusal = match attempt(true) {
        Ok(command) => return Ok(command),
        Err(refusal) => refusal,
    };
    // A profile or an environment file is often shared with the client commands. Its variables must not stop the others.
    let Some(mut command) = attempt(false).ok().filter(|command| !command.is_client()) else {
        return Err(refusal);
    };
    let why = match refusal {
        Refusal::Usage(error) => {
            error.to_string().lines().next().unwrap_or_default().replacen("error: ", "", 1)
        }
        Refusal::Identity(why) => why,
    };
    let warning = format!("ignoring the environment variables with client credentials: {why}");
    match &mut command {
        Command::Serve(args) => args.warnings.push(warning),
        _ => output::warning(&warning),
    }
    Ok(command)
}

/// The options of `serve` in the arguments of another process, if it is a node. An init process may precede them.
pub(super) fn serve_arguments(arguments: &[OsString]) -> Option<serve::Args> {
    let starts = (0..arguments.len()).filter_map(|at| arguments.get(at..));
    let mut programs =
        starts.filter(|rest| [PROGRAM_NAME, DROP_IN_NAME].iter().any(|name| is_named(rest, name)));
    match parse_with(programs.next()?.to_vec(), false).ok()?.command {
        Command::Serve(args) => Some(*args),
        _ => None,
    }
}

/// The options of a `serve` that has only the environment.
pub(super) fn serve_defaults() -> Option<serve::Args> {
    serve_arguments(&[PROGRAM_NAME.into(), "serve".into()])
}

fn is_named(arguments: &[OsString], name: &str) -> bool {
    arguments.first().and_then(|program| Path::new(program).file_name()) == Some(OsStr::new(name))
}

fn parse_with(mut arguments: Vec<OsString>, client_variables: bool) -> Result<Cli, clap::Error> {
    let mut command = without_empty_variables(Cli::command());
    if !client_variables {
        command = command.mut_args(|arg| arg.env(None));
    }
    let is_drop_in = is_named(&arguments, DROP_IN_NAME);
    if is_drop_in {
        arguments.insert(1, "serve".into());
        command = command.mut_subcommand("serve", with_java_options);
    }
    let matches = command.try_get_matches_from(arguments)?;
    let mut cli = Cli::from_arg_matches(&matches)?;
    if let (true, Command::Serve(args)) = (is_drop_in, &mut cli.command) {
        args.is_drop_in = true;
        if matches.subcommand_matches("serve").is_some_and(|serve| serve.contains_id(NAMESRV_ADDR)) {
            args.warnings.push("-n has no effect, as in Java; to form a cluster, set members".to_owned());
        }
    }
    Ok(cli)
}

fn with_java_options(serve: clap::Command) -> clap::Command {
    let addresses = Arg::new(NAMESRV_ADDR).short('n').long("namesrvAddr").value_name("ADDRESSES");
    serve
        .override_usage(format!("{DROP_IN_NAME} [OPTIONS]"))
        .mut_arg("config", |arg| arg.visible_alias("configFile"))
        .mut_arg("print", |arg| arg.visible_alias("printConfigItem"))
        .arg(addresses.help("Accepted and ignored, as in Java"))
}

/// An environment variable that is empty counts as none: a compose file or a unit cannot leave one out.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let is_empty = |arg: &Arg| arg.get_env().and_then(std::env::var_os).is_some_and(|text| text.is_empty());
    let command = command.mut_args(|arg| if is_empty(&arg) { arg.env(None) } else { arg });
    command.mut_subcommands(without_empty_variables)
}

impl Command {
    /// Whether the command may need a client's credentials.
    fn is_client(&self) -> bool {
        !matches!(
            self,
            Self::Serve(_)
                | Self::Dev(_)
                | Self::Probe(_)
                | Self::Token(_)
                | Self::Restore(_)
                | Self::Recover(_)
                | Self::Verify(_)
                | Self::Docs(_)
                | Self::Completions { .. }
                | Self::Man(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_a_node_are_found_behind_an_init_process() {
        let port = |line: &str| {
            let args = serve_arguments(&line.split(' ').map(OsString::from).collect::<Vec<_>>())?;
            Some(args.config().unwrap().0.http_listen.port())
        };
        assert_eq!(port("raft-namesrv serve --http-listen 0.0.0.0:80"), Some(80));
        assert_eq!(port("/sbin/docker-init -- /bin/raft-namesrv serve -DlistenPort=1000"), Some(1200));
        assert_eq!(port("/opt/bin/mqnamesrv -n a:1 -DhttpListen=127.0.0.1:81"), Some(81));
        assert_eq!([port("/sbin/init"), port("raft-namesrv status"), port("hugo serve")], [None; 3]);
    }
}
