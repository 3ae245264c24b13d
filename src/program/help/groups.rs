//! The headings under which the program's help lists its commands. clap has only one.

use clap::Command;
use std::fmt::Write;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Commands to run nodes", &["serve", "dev"]),
    (
        "Commands to inspect a cluster",
        &["status", "alerts", "route", "why", "clients", "watch", "compare", "debug"],
    ),
    ("Commands for brokers", &["brokers", "topics", "controller", "views"]),
    ("Commands for nodes", &["members", "drain", "transfer", "probe", "token"]),
    ("Commands for data", &["kv", "settings", "users", "backup", "restore", "recover", "verify"]),
    ("Commands for testing", &["play", "bench", "chaos"]),
    ("Commands for help", &["docs", "man", "completions"]),
];

pub(in crate::program) fn with_groups(program: Command) -> Command {
    let style = program.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let entry = |name: &&'static str| {
            Some(Command::new(name).about(program.find_subcommand(name)?.get_about()?.clone()))
        };
        let group = Command::new(heading).subcommands(names.iter().filter_map(entry));
        let list = group.disable_help_subcommand(true).help_template("{subcommands}").render_help();
        let _ = write!(template, "{style}{heading}:{style:#}\n{}\n", list.ansi());
    }
    program
        .override_usage("raft-namesrv [OPTIONS] <COMMAND>")
        .help_template(template + "{all-args}{after-help}")
        .mut_subcommands(|command| command.hide(true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Cli;
    use clap::CommandFactory;

    #[test]
    fn help_lists_each_command_once() {
        let help = with_groups(Cli::command()).render_help().to_string();
        for name in Cli::command().get_subcommands().map(Command::get_name) {
            assert_eq!(
                help.matches(&format!("\n  {name} ")).count(),
                1,
                "add {name} to one of the groups:\n{help}"
            );
        }
    }
}
