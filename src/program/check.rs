//! The checks before a node starts. A start, `serve --check` and `serve -p` all make them here.

use crate::cli::{Failure, identity, output};
use crate::config::{Config, check_unknown, near_miss};
use crate::node::data_directory::has_cluster;
use crate::node::logging;
use crate::remoting::protocol::properties;
use crate::run::Launch;
use crate::run::open_files::raise_open_files;

/// All that `serve` was given.
pub(super) struct ServeInput {
    pub(super) config: Config,
    /// The `RAFT_NAMESRV_` variables that match no setting.
    pub(super) variables: Vec<String>,
    pub(super) is_drop_in: bool,
}

impl ServeInput {
    /// Adds its warnings to those of `config`.
    pub(super) fn check(&mut self) -> Result<Launch, Failure> {
        logging::given_filter().map_err(Failure::arguments)?;
        self.config.take_java_kv_file(self.is_drop_in).map_err(Failure::refused)?;
        self.check_variables().map_err(Failure::refused)?;
        Launch::check(&mut self.config, identity::get().clone()).map_err(Failure::refused)
    }

    /// Reports the variables that match no flag either, as likely typos.
    fn check_variables(&mut self) -> Result<(), String> {
        fn reads(command: &clap::Command, name: &str) -> bool {
            command.get_arguments().any(|argument| argument.get_env().is_some_and(|known| known == name))
                || command.get_subcommands().any(|command| reads(command, name))
        }
        let Self { config, variables, .. } = self;
        let program = <super::Cli as clap::CommandFactory>::command();
        variables.retain(|name| name != logging::LOG_VARIABLE && !reads(&program, name));
        variables.iter().try_for_each(|name| check_unknown(name))?;
        if let Some(why) =
            variables.iter().find_map(|name| near_miss(name)).filter(|_| !has_cluster(&config.node.data))
        {
            return Err(why);
        }
        if !variables.is_empty() {
            config
                .warnings
                .push(format!("unknown environment variables are ignored: {}", variables.join(", ")));
        }
        Ok(())
    }

    /// Prints the warnings of a start, and returns a sentence on what it would do.
    fn rehearse(&mut self) -> Result<String, Failure> {
        let checked = self.check();
        self.config.warnings.iter().for_each(|warning| output::warning(warning));
        let launch = checked?;
        let data = match launch.rehearse(raise_open_files())? {
            true => "with its data in",
            false => "WITHOUT DATA, in the new directory",
        };
        let (node, user) = (&launch.config.node, rustix::process::geteuid().as_raw());
        Ok(format!("node {} would start as uid {user}, {data} {}", node.node_id, node.data.display()))
    }

    /// Implements `--check`.
    pub(super) fn report(mut self) -> Result<(), Failure> {
        output::line(&self.rehearse()?)?;
        Ok(output::line(
            "not checked: whether its ports are free, and whether its log and snapshots are intact",
        )?)
    }

    /// Implements `-p`.
    pub(super) fn print(mut self) -> Result<(), Failure> {
        if let Err(failure) = self.rehearse() {
            output::warning(&format!("a node would not start: {}", failure.message));
        }
        let of_node = self.config.shown();
        let of_node = of_node.iter().map(|(key, value)| (*key, value.as_str()));
        let of_cluster = self.config.replicated.iter().map(|(key, value)| (&**key, &**value));
        let file = properties::write(of_node.chain(of_cluster));
        Ok(output::text(file.trim_end_matches('\n'))?)
    }
}
