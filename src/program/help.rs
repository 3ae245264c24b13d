//! What the help of every command has in common: examples, and one heading for the connection flags.

pub(super) mod examples;
pub(super) mod groups;

use crate::cli::identity::{ADDRESS_FLAGS, CONNECTION_HEADING};
use clap::{Arg, Command};
use std::fmt::Write;

/// Hides the global flags from the help of the commands that accept them but have no use for them.
pub(super) fn without_unused_credentials(program: Command) -> Command {
    const OFFLINE: [&str; 8] = ["dev", "token", "restore", "recover", "verify", "docs", "completions", "man"];
    let hidden: Vec<Arg> = program.get_arguments().map(|arg| arg.clone().hide(true)).collect();
    program.mut_subcommands(|command| {
        if OFFLINE.contains(&command.get_name()) { command.args(&hidden) } else { command }
    })
}

/// Moves the connection flags of a command and its subcommands under their heading.
pub(super) fn with_headings(command: Command) -> Command {
    // The --addr of `chaos` selects a mode, and belongs with the flags that depend on it.
    if command.get_name() == "chaos" {
        return command;
    }
    command.mut_args(under_heading).mut_subcommands(with_headings)
}

fn under_heading(arg: Arg) -> Arg {
    match ADDRESS_FLAGS.iter().position(|flag| arg.get_long() == Some(flag)) {
        Some(position) => arg.help_heading(CONNECTION_HEADING).display_order(position),
        None => arg,
    }
}

/// Adds the examples to the short and long help of the program and all its commands.
pub(super) fn with_examples(program: Command) -> Command {
    add_examples(program, &[])
}

fn add_examples(mut command: Command, path: &[&str]) -> Command {
    let style = command.get_styles().get_header();
    let mut text = format!("{style}Examples:{style:#}");
    for example in examples::of(path) {
        let _ = write!(text, "\n  # {}\n  {}", example.purpose, example.line);
    }
    // Long notes are reference material, which would push the examples out of sight.
    if let Some(notes) = command.get_after_long_help() {
        let long = format!("{text}\n\n{}", notes.ansi());
        command = command.after_long_help(long);
    }
    if let Some(notes) = command.get_after_help() {
        text = format!("{}\n\n{text}", notes.ansi());
    }
    command.after_help(text).mut_subcommands(|subcommand| {
        let name = subcommand.get_name().to_owned();
        add_examples(subcommand, &[path, &[&name]].concat())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Cli;
    use clap::CommandFactory;

    /// Returns the program and all its commands, each with its path.
    fn commands() -> Vec<(String, Command)> {
        let mut program = with_examples(with_headings(Cli::command())).disable_help_subcommand(true);
        program.build();
        let mut found = Vec::new();
        let mut pending = vec![(String::new(), program)];
        while let Some((path, command)) = pending.pop() {
            let below = command.get_subcommands().filter(|below| !below.is_hide_set());
            pending.extend(below.map(|below| (format!("{path} {}", below.get_name()), below.clone())));
            found.push((path, command));
        }
        assert!(found.iter().any(|(path, _)| path == " kv put"));
        found
    }

    /// Returns the long flags that a help text lists under a heading, in order.
    fn flags_under<'a>(help: &'a str, heading: &str) -> Vec<&'a str> {
        let section = help.lines().skip_while(|line| line.strip_suffix(':') != Some(heading)).skip(1);
        let entries = section.take_while(|line| line.is_empty() || line.starts_with(' '));
        let entries = entries.filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        entries.filter_map(|line| line.split_whitespace().find_map(|word| word.strip_prefix("--"))).collect()
    }

    #[test]
    fn every_command_shows_an_example_in_short_and_long_help() {
        for (path, mut command) in commands() {
            for help in [command.render_help().to_string(), command.render_long_help().to_string()] {
                let (_, examples) = help.split_once("\nExamples:").unwrap();
                let has_example = examples.contains(&format!("\n  raft-namesrv{path}"));
                assert!(
                    has_example,
                    "add an example of `raft-namesrv{path}` to src/program/help/examples.rs"
                );
            }
        }
    }

    #[test]
    fn connection_flags_are_listed_under_their_heading_only() {
        let program = Cli::command();
        let global: Vec<_> = program.get_arguments().filter_map(Arg::get_long).collect();
        assert_eq!(global.len(), 9, "{global:?}");
        for (path, mut command) in commands() {
            let accepts = |flag: &&str| command.get_arguments().any(|arg| arg.get_long() == Some(flag));
            let own = ADDRESS_FLAGS.into_iter().filter(accepts).filter(|_| path != " chaos");
            let expected: Vec<_> = own.chain(global.iter().copied()).collect();
            let help = command.render_help().to_string();
            assert_eq!(flags_under(&help, CONNECTION_HEADING), expected, "{path}");
            assert!(flags_under(&help, "Options").iter().all(|flag| !expected.contains(flag)), "{path}");
        }
    }

    #[test]
    fn examples_keep_the_notes_of_a_command() {
        let mut program = with_examples(Cli::command());
        let status = program.find_subcommand_mut("status").unwrap().render_help().to_string();
        assert!(status.contains("SNAPSHOT"), "{status}");
        let serve = program.find_subcommand_mut("serve").unwrap().render_long_help().to_string();
        assert!(serve.split_once("Examples:").unwrap().1.contains("listenPort"), "{serve}");
    }
}
