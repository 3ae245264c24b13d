//! Parses the process's arguments and environment into a command.

use super::{Cli, Command, help, serve};
use crate::cli::target::Target;
use crate::cli::{failure, output};
use crate::config::given_home;
use crate::util::paths;
use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Args, CommandFactory, FromArgMatches, value_parser};
use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

/// Invoked under this name, the program runs `serve` and accepts the options of Java's start script.
const DROP_IN_NAME: &str = "mqnamesrv";
const PROGRAM_NAME: &str = "raft-namesrv";
/// The clap ID of Java's `-n` option.
const NAMESRV_ADDR: &str = "namesrv_addr";
/// The clap ID of the arguments that are no options. Java ignores them, so published start lines have some.
const WORDS: &str = "words";

/// Why a command cannot start.
pub(super) enum StartError {
    /// Includes `--help` and `--version`.
    Usage(clap::Error),
    /// The client's credentials cannot be loaded.
    Identity(String),
}

/// Parses the arguments and loads the client credentials.
pub(super) fn parse(arguments: Vec<OsString>) -> Result<Command, StartError> {
    let attempt = |client_variables| {
        let cli = parse_with(arguments.clone(), client_variables).map_err(StartError::Usage)?;
        // `token` may be about to create the file that the environment points to.
        if !matches!(cli.command, Command::Token(_)) {
            cli.identity.load().map_err(StartError::Identity)?;
        }
        Ok(cli.command)
    };
    let start_error = match attempt(true) {
        Ok(command) => return Ok(command),
        Err(start_error) => start_error,
    };
    // Environment files are often shared with client commands. Invalid client variables must not block
    // commands that do not need them.
    let Some(mut command) = attempt(false).ok().filter(|command| !command.is_client()) else {
        return Err(start_error);
    };
    let why = match start_error {
        StartError::Usage(error) => {
            error.to_string().lines().next().unwrap_or_default().replacen("error: ", "", 1)
        }
        StartError::Identity(why) => why,
    };
    let warning = format!("ignoring the environment variables with client credentials: {why}");
    match &mut command {
        Command::Serve(args) => args.warnings.push(warning),
        _ => output::warning(&warning),
    }
    Ok(command)
}

/// Extracts the `serve` options from another process's arguments, skipping an init wrapper if there is one.
pub(super) fn serve_arguments(arguments: &[OsString]) -> Option<serve::Args> {
    let starts = (0..arguments.len()).filter_map(|at| arguments.get(at..));
    let mut programs =
        starts.filter(|rest| [PROGRAM_NAME, DROP_IN_NAME].iter().any(|name| is_named(rest, name)));
    match parse_with(programs.next()?.to_vec(), false).ok()?.command {
        Command::Serve(args) => Some(*args),
        _ => None,
    }
}

/// Returns the `serve` options that result from the environment alone.
pub(super) fn serve_defaults() -> Option<serve::Args> {
    serve_arguments(&[PROGRAM_NAME.into(), "serve".into()])
}

fn is_named(arguments: &[OsString], name: &str) -> bool {
    arguments.first().and_then(|program| Path::new(program).file_name()) == Some(OsStr::new(name))
}

fn parse_with(mut arguments: Vec<OsString>, client_variables: bool) -> Result<Cli, clap::Error> {
    let mut command = without_empty_variables(help::with_examples(help::with_headings(Cli::command())));
    if !client_variables {
        command = command.mut_args(|arg| arg.env(None));
    }
    command = help::groups::with_groups(help::without_unused_credentials(with_expanded_paths(command)));
    let is_drop_in = is_named(&arguments, DROP_IN_NAME);
    if is_drop_in {
        if let Some(home) = given_home() {
            paths::GIVEN_HOME.get_or_init(|| home);
        }
        arguments.insert(1, "serve".into());
        command = command.mut_subcommand("serve", with_java_options);
    }
    let arguments = with_target_flags_last(&command, arguments);
    let matches = command.try_get_matches_from(arguments).map_err(with_tip)?;
    failure::COMMAND.get_or_init(|| matches.subcommand_name().unwrap_or_default().to_owned());
    let mut cli = Cli::from_arg_matches(&matches)?;
    if let (true, Command::Serve(args)) = (is_drop_in, &mut cli.command) {
        args.is_drop_in = true;
        args.warnings.extend(matches.subcommand_matches("serve").into_iter().flat_map(ignored_as_in_java));
    }
    Ok(cli)
}

/// Moves the flags of [`Target`](crate::cli::target::Target) behind the subcommands, the last of which declares them.
fn with_target_flags_last(mut command: &clap::Command, arguments: Vec<OsString>) -> Vec<OsString> {
    let target = Target::augment_args(clap::Command::new(""));
    let (program, mut words) = (command, arguments.into_iter());
    let (mut ordered, mut moved) = (Vec::from_iter(words.next()), Vec::new());
    while command.has_subcommands()
        && let Some(word) = words.next()
    {
        let text = word.to_string_lossy().into_owned();
        if let Some(below) = command.find_subcommand(&text) {
            command = below;
            ordered.push(word);
        } else if let Some(values) = values_after(&target, &text) {
            moved.extend([word].into_iter().chain(words.by_ref().take(values)));
        } else if let Some(values) = values_after(command, &text).or_else(|| values_after(program, &text)) {
            ordered.extend([word].into_iter().chain(words.by_ref().take(values)));
        } else {
            moved.push(word);
            break;
        }
    }
    ordered.into_iter().chain(moved).chain(words).collect()
}

/// If `word` is a flag of `command`, returns how many of the next words are its value.
fn values_after(command: &clap::Command, word: &str) -> Option<usize> {
    command.get_arguments().find_map(|arg| {
        let long = arg.get_long().and_then(|long| word.strip_prefix("--")?.strip_prefix(long));
        let short = || word.strip_prefix('-')?.strip_prefix(arg.get_short()?);
        let rest = long.filter(|rest| rest.is_empty() || rest.starts_with('=')).or_else(short)?;
        Some(usize::from(rest.is_empty() && arg.get_action().takes_values()))
    })
}

fn ignored_as_in_java(serve: &ArgMatches) -> Vec<String> {
    let mut warnings = Vec::new();
    if serve.contains_id(NAMESRV_ADDR) {
        warnings.push("-n has no effect, as in Java; to form a cluster, set members".to_owned());
    }
    if let Some(words) = serve.get_many::<OsString>(WORDS) {
        // A value may be a secret.
        let shown = |word: &OsString| {
            let word = word.to_string_lossy();
            word.split_once('=').map_or_else(|| word.to_string(), |(key, _)| format!("{key}=…"))
        };
        let words = words.map(shown).collect::<Vec<_>>().join(", ");
        warnings.push(format!(
            "these arguments have no effect, as in Java: {words}; to change a setting, use -DKEY=VALUE"
        ));
    }
    warnings
}

/// Nodes and brokers are both drained, by different commands.
fn with_tip(mut error: clap::Error) -> clap::Error {
    const TIP: &str = "`drain` is for a node; for a broker, use `raft-namesrv brokers drain NAME`";
    let usage = error.get(ContextKind::Usage).map(ToString::to_string).unwrap_or_default();
    // "Usage: PROGRAM COMMAND"
    if error.kind() == ErrorKind::UnknownArgument && usage.split(' ').nth(2) == Some("drain") {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![TIP.into()]));
    }
    error
}

fn with_java_options(serve: clap::Command) -> clap::Command {
    let addresses = Arg::new(NAMESRV_ADDR).short('n').long("namesrvAddr").value_name("ADDRESSES");
    serve
        .override_usage(format!("{DROP_IN_NAME} [OPTIONS]"))
        .mut_arg("config", |arg| arg.visible_alias("configFile"))
        .mut_arg("print", |arg| arg.visible_alias("printConfigItem"))
        .arg(addresses.help("Accepted and ignored, as in Java"))
        .arg(Arg::new(WORDS).action(ArgAction::Append).value_parser(value_parser!(OsString)).hide(true))
}

/// Treats empty environment variables as unset, because compose files and systemd units cannot omit one.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let is_empty = |arg: &Arg| arg.get_env().and_then(std::env::var_os).is_some_and(|text| text.is_empty());
    let command = command.mut_args(|arg| if is_empty(&arg) { arg.env(None) } else { arg });
    command.mut_subcommands(without_empty_variables)
}

/// Expands the home directory in every argument that is a path. A shell does not do that after `=`, nor for a variable
/// in a unit file.
fn with_expanded_paths(command: clap::Command) -> clap::Command {
    let expand = |path: PathBuf| {
        let (path, warning) = paths::expand("the path", &path)?;
        warning.inspect(|warning| output::warning(warning));
        Ok::<_, String>(path)
    };
    let command = command.mut_args(|arg| {
        let is_file = arg.get_value_names().is_some_and(|names| names == ["FILE"]);
        // A node expands its data directory itself, and logs the warning.
        if arg.get_env() == Some(OsStr::new(serve::DATA_VARIABLE)) {
            arg
        } else if arg.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            arg.value_parser(PathBufValueParser::new().try_map(expand))
        } else if is_file {
            let as_text = move |text: String| expand(text.into()).map(|path| path.display().to_string());
            arg.value_parser(StringValueParser::new().try_map(as_text))
        } else {
            arg
        }
    });
    command.mut_subcommands(with_expanded_paths)
}

impl Command {
    /// Whether the command may need client credentials.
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
    fn target_flags_are_valid_before_each_subcommand() {
        for (typed, meant) in [
            ("-n a:1 --json status --hash", "status -n a:1 --json --hash"),
            (
                "--tls --addr=a:1 kv --access-key put --json put n k -- -n",
                "--tls kv --access-key put put --addr=a:1 --json n k -- -n",
            ),
            ("settings -na:1 set k v", "settings set -na:1 k v"),
            ("topics --cluster delete --http a:1 delete t", "topics --cluster delete delete --http a:1 t"),
            ("--json backup file", "backup --json file"),
            ("kv put n k --json", "kv put n k --json"),
        ] {
            let words = |line: &str| format!("p {line}").split(' ').map(OsString::from).collect::<Vec<_>>();
            assert_eq!(with_target_flags_last(&Cli::command(), words(typed)), words(meant));
        }
    }

    #[test]
    fn serve_options_are_found_behind_an_init_process() {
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
