//! `serve`: runs a node.

use super::check::ServeInput;
use super::signals;
use crate::cli::target::Addresses;
use crate::cli::{Failure, output};
use crate::config::{
    Config, Members, PropertiesFile, check_listen, parse_advertised, parse_listen, parse_node_id,
    parse_serialization, settings_help, take_environment, take_java_options,
};
use crate::node::RunError;
use crate::node::data_directory::image;
use crate::node::logging::{self, LogFormat, Stream};
use crate::remoting::wire::Serialization;
use crate::rocketmq_port::Listening;
use crate::run::open_files::raise_open_files;
use crate::tools::child::Parent;
use crate::util::paths::absolute;
use crate::util::text;
use raft::util::{on_thread, spawn};
use rustix::fs::Mode;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use tokio::sync::watch;

pub(super) const DATA_VARIABLE: &str = "RAFT_NAMESRV_DATA";
/// What a node needs beside the runtime's workers: a thread each for stderr, consensus, the Raft log and the disk
/// watchdog, and one for the blocking work of each runtime.
pub(super) const THREADS_MIN: usize = 6;

/// Flags of `serve`. They override the `-c` file.
#[derive(Debug, clap::Args)]
#[command(after_long_help = settings_help())]
pub(crate) struct Args {
    /// Properties file with Java and raft-namesrv settings, which are listed at the end of --help
    #[arg(short = 'c', long = "config", env = "RAFT_NAMESRV_CONFIG", value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// Set a property as in Java, such as -Dtls.config.file=FILE; overrides the file and the environment
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    properties: Vec<String>,
    /// Secret shared by all nodes; other users of this host can see flags, so prefer -DpeerSecretFile=FILE
    #[arg(long, env = "RAFT_NAMESRV_PEER_SECRET", hide_env_values = true, value_name = "SECRET")]
    peer_secret: Option<String>,
    /// Print this node's settings, and the cluster settings that it was given, in properties format and exit
    #[arg(short = 'p', long = "print-config")]
    print: bool,
    /// Check whether the node would start, also while it runs, and exit with the code of that start; run it as the node's user
    #[arg(long, conflicts_with = "print")]
    check: bool,
    /// ID of this node, 1 or higher [default: 1, or the ID of the only member]
    #[arg(long, env = "RAFT_NAMESRV_NODE_ID", value_name = "N", value_parser = checked(parse_node_id))]
    node_id: Option<String>,
    /// Data directory for the log, the snapshots and the node's identity [default: ./data]
    #[arg(long, env = DATA_VARIABLE, value_name = "DIR")]
    data: Option<PathBuf>,
    /// RocketMQ listen address, for brokers and clients; port 0 picks a free port [default: 0.0.0.0:9876]
    #[arg(long, env = "RAFT_NAMESRV_LISTEN", value_name = "HOST:PORT", value_parser = checked(check_listen))]
    listen: Option<String>,
    /// Peer listen address, for the other nodes [default: the RocketMQ port + 100]
    #[arg(long, env = "RAFT_NAMESRV_PEER_LISTEN", value_name = "HOST:PORT", value_parser = checked(check_listen))]
    peer_listen: Option<String>,
    /// HTTP listen address, for health checks, metrics and the API [default: the RocketMQ port + 200 on
    /// loopback]
    #[arg(long, env = "RAFT_NAMESRV_HTTP_LISTEN", value_name = "HOST:PORT", value_parser = checked(check_listen))]
    http_listen: Option<String>,
    /// Address at which clients reach this node, such as a published container port [default: the listen
    /// address]
    #[arg(long, env = "RAFT_NAMESRV_ADVERTISE_ADDRESS", value_name = "HOST:PORT", value_parser = checked(parse_advertised))]
    advertise_address: Option<String>,
    /// Address at which operators reach the HTTP port [default: the HTTP listen address]
    #[arg(long, env = "RAFT_NAMESRV_ADVERTISE_HTTP_ADDRESS", value_name = "HOST:PORT", value_parser = checked(parse_advertised))]
    advertise_http_address: Option<String>,
    /// Members of a new cluster, identical on every node: 1=HOST:PEERPORT,2=… [default: only this node]
    #[arg(long, env = "RAFT_NAMESRV_MEMBERS", value_name = "LIST", value_parser = checked(Members::from_str))]
    members: Option<String>,
    /// Nameservers that this cluster replaces, HOST:PORT;…: a new node is not ready until all their brokers have registered
    #[arg(long, env = "RAFT_NAMESRV_ADOPT_FROM", value_name = "ADDRESSES", value_parser = checked(Addresses::from_str))]
    adopt_from: Option<String>,
    /// Header format of responses: json, or rocketmq for binary [default: json]
    #[arg(long, env = "ROCKETMQ_SERIALIZE_TYPE", value_parser = checked(parse_serialization), value_name = "TYPE")]
    serialize_type: Option<String>,
    /// Log format; RAFT_NAMESRV_LOG sets the level: warn, info (the default) or debug, or
    /// info,openraft=warn to include the Raft library
    #[arg(long, env = "RAFT_NAMESRV_LOG_FORMAT", value_enum, default_value = "text")]
    log_format: LogFormat,
    /// Whether the program was started as `mqnamesrv`.
    #[arg(skip)]
    pub(super) is_drop_in: bool,
    /// Warnings about the arguments and the environment, held until logging has started.
    #[arg(skip)]
    pub(super) warnings: Vec<String>,
}

/// Makes a malformed value a usage error, and removes quotes, which Docker's `--env-file` passes on.
fn checked<T>(parse: fn(&str) -> Result<T, String>) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |value| {
        let value = text::undecorated(value);
        parse(value).map(|_| value.to_owned())
    }
}

/// Runs a node until SIGTERM or Ctrl-C.
///
/// # Errors
/// Fails if the data or settings are invalid, a port cannot be bound, or Raft or the disk fails. Each case
/// has its own exit code.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let parent = Parent::of_this_process();
    parent.iter().for_each(Parent::exit_with_it);
    let log_format = args.log_format;
    Box::pin(serve(args, parent)).await.map_err(|failure| Failure { log_format, ..failure })
}

async fn serve(args: Args, parent: Option<Parent>) -> Result<(), Failure> {
    let Args { print, check, log_format, is_drop_in, .. } = args;
    signals::ignore_harmless().map_err(no_signals)?;
    let is_default_command = args.is_default_of_image();
    let (mut config, variables) = args.config()?;
    // `dev` and `chaos` know where their nodes' files are.
    if parent.is_none()
        && let Some(placed) = image::place_data(&config.node.data, is_default_command)
    {
        (config.node.data, config.unclear_directory) = (placed.data, placed.refusal);
        config.warnings.extend(placed.warning);
    }
    let input = ServeInput { config, variables, is_drop_in };
    match (print, check) {
        (true, _) => input.print(),
        (_, true) => input.report(),
        _ => start(input, log_format, parent).await,
    }
}

async fn start(mut input: ServeInput, log_format: LogFormat, parent: Option<Parent>) -> Result<(), Failure> {
    let Config { node, log_file, .. } = &input.config;
    let _logging = logging::start(log_format, node.node_id).map_err(Failure::arguments)?;
    // Make new files private: the log contains everything that brokers and operators have written.
    let umask = rustix::process::umask(Mode::RWXG | Mode::RWXO);
    // The nodes of `dev` and `chaos` may have inherited the setting of a real one.
    if !log_file.is_empty() && parent.is_none() {
        #[allow(clippy::useless_conversion, reason = "a mode has 16 bits on macOS")]
        logging::file::start(
            log_file.as_ref(),
            &absolute(&node.data),
            umask.as_raw_mode().into(),
            log_format,
        );
    }
    let mut stop = signals::Stop::listen().map_err(no_signals)?;
    // A pod has a supervisor, which reports the restart.
    let is_pod = !input.config.node.pod_name.is_empty();
    loop {
        let checked = input.check();
        input.config.warnings.drain(..).for_each(|warning| tracing::warn!("{warning}"));
        let mut launch = checked?;
        launch.host.is_temporary = parent.as_ref().is_some_and(Parent::deletes_the_data);
        let binding = async {
            launch.choose_id().await;
            logging::set_node(launch.config.node.node_id);
            log_settings(&launch.config)?;
            Ok::<_, Failure>(launch.bind_when_free().await?)
        };
        let listeners = tokio::select! {
            biased;
            () = stop.received() => return Ok(()),
            bound = binding => bound?,
        };
        let serialization = launch.config.node.server.serialization;
        let running = launch.run(listeners, raise_open_files(), stop.received(), |running| {
            spawn(print_boot_line(running.server.listening(), serialization, log_format));
        });
        match running.await {
            Err(RunError::NeedsNewId(why)) if !is_pod => tracing::info!("starting again: {why}"),
            ended => return Ok(ended?),
        }
    }
}

fn no_signals(error: std::io::Error) -> Failure {
    Failure::refused(format!("cannot handle signals: {error}"))
}

/// Prints Java's boot line when the node first listens. Scripts wait for this line before they connect.
async fn print_boot_line(
    mut listening: watch::Receiver<Listening>,
    serialization: Serialization,
    format: LogFormat,
) {
    if listening.wait_for(|now| *now == Listening::Yes).await.is_ok() {
        let line = format!("The Name Server boot success. serializeType={serialization}");
        // Containers and systemd merge stdout and stderr into one log.
        let line =
            if format == LogFormat::Json { logging::json_line(tracing::Level::INFO, &line) } else { line };
        logging::file::copy(Stream::Stdout, &format!("{line}\n"));
        // A closed or full stdout must not stop or block the node.
        drop(on_thread(move || output::line(&line)).await);
    }
}

/// Logs non-default settings at info level and the rest at debug level. `-p` prints all of them.
fn log_settings(config: &Config) -> Result<(), Failure> {
    let defaults = Config::new(PropertiesFile::default()).map_err(Failure::refused)?;
    let defaults = defaults.shown();
    let shown = config.shown();
    let listed = |is_default: bool| {
        let settings = shown.iter().filter(|setting| defaults.contains(setting) == is_default);
        settings.map(|(key, value)| format!(" {key}={value}")).collect::<String>()
    };
    tracing::info!("starting raft-namesrv {}{}", env!("CARGO_PKG_VERSION"), listed(false));
    tracing::debug!("settings at their defaults:{}", listed(true));
    Ok(())
}

impl Args {
    /// Merges all sources of settings. Also returns the `RAFT_NAMESRV_` variables that match no setting.
    pub(super) fn config(mut self) -> Result<(Config, Vec<String>), Failure> {
        let mut file = match &self.config {
            Some(path) => PropertiesFile::read(path).map_err(Failure::refused)?,
            None => PropertiesFile::default(),
        };
        take_java_options(&mut file, self.is_drop_in);
        let variables = take_environment(&mut file, std::env::vars_os()).map_err(Failure::refused)?;
        self.put_properties(&mut file)?;
        if self.is_default_of_image() {
            // That flag is not the user's, so it yields to the variable that it has hidden, and to the settings.
            let variable = std::env::var_os(DATA_VARIABLE).filter(|value| !value.is_empty());
            self.data = variable.map(PathBuf::from).or(self.data.filter(|_| !file.has("dataDirectory")));
        }
        let is_in_javas_home =
            self.is_drop_in && self.data.is_none() && !file.has("dataDirectory") && !image::is_present();
        self.put_flags(&mut file)?;
        let mut config = Config::new(file).map_err(Failure::refused)?;
        config.warnings.extend(self.warnings);
        if is_in_javas_home {
            config.use_javas_home();
        }
        Ok((config, variables))
    }

    fn is_default_of_image(&self) -> bool {
        self.data.as_deref() == Some(Path::new(image::VOLUME_LINK))
    }

    fn put_properties(&self, file: &mut PropertiesFile) -> Result<(), Failure> {
        if let Some(secret) = &self.peer_secret {
            file.put("peerSecret", secret, "--peer-secret".to_owned());
        }
        for property in &self.properties {
            let (key, text) = property
                .split_once('=')
                .ok_or_else(|| Failure::arguments("-D expects KEY=VALUE".to_owned()))?;
            file.put(key, text, "-D".to_owned());
        }
        file.take_tls_file().map_err(Failure::refused)
    }

    fn put_flags(&self, file: &mut PropertiesFile) -> Result<(), Failure> {
        for (key, flag, value) in [
            ("nodeId", "--node-id", &self.node_id),
            ("peerListen", "--peer-listen", &self.peer_listen),
            ("httpListen", "--http-listen", &self.http_listen),
            ("advertiseAddress", "--advertise-address", &self.advertise_address),
            ("advertiseHttpAddress", "--advertise-http-address", &self.advertise_http_address),
            ("members", "--members", &self.members),
            ("adoptFrom", "--adopt-from", &self.adopt_from),
            ("serializeType", "--serialize-type", &self.serialize_type),
        ] {
            if let Some(value) = value {
                file.put(key, value, flag.to_owned());
            }
        }
        file.data.clone_from(&self.data);
        // Not a usage error, after which a supervisor would give up: the name may resolve later.
        file.listen = self.listen.as_deref().map(parse_listen).transpose().map_err(Failure::refused)?;
        Ok(())
    }
}
