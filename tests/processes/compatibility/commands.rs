//! Commands, their flags, the corresponding environment variables, and the keywords that arguments accept.

use super::list::{List, Names};
use super::{run, stdout};

const PROGRAM: &str = "raft-namesrv";
/// The maximum indentation of a command or flag in `--help`. Descriptions are indented further.
const ENTRY_INDENT_MAX: usize = 6;

#[test]
fn commands_and_flags_are_kept() {
    let list = List::read("commands");
    let mut observed = Names::default();
    read_help(PROGRAM, &mut observed);
    // A deprecated command or flag may be hidden from the help and still work.
    for (command, name) in list.names.without(&observed).iter() {
        if is_accepted(command, name) {
            observed.add(command, name);
            if !name.starts_with('-') && name != "help" {
                read_help(&format!("{command} {name}"), &mut observed);
            }
        }
    }
    list.assert_kept_and_complete(&observed);
}

fn arguments(command: &str) -> &str {
    command.strip_prefix(PROGRAM).unwrap()
}

/// Whether the parser recognizes a flag or subcommand. `--help` keeps the command from running.
fn is_accepted(command: &str, name: &str) -> bool {
    // A global flag that a command hides has the variable that the program's help shows.
    if let Some((flag, variable)) = name.split_once("=$") {
        let is_global = |entry: &String| {
            entry.starts_with(&format!("{flag} ")) && entry.contains(&format!("[env: {variable}="))
        };
        return is_accepted(command, flag)
            && entries(&stdout("--help"), "Connection options:").iter().any(is_global);
    }
    if name.contains('=') {
        return false;
    }
    if name == "help" {
        return run(&format!("{} help", arguments(command))).status.success();
    }
    let output = run(&format!("{} {name} --help", arguments(command)));
    if name.starts_with('-') {
        output.status.success() || String::from_utf8_lossy(&output.stderr).contains("a value is required")
    } else {
        // If the word is parsed as a positional argument, the parent command's help is printed instead.
        output.status.success() && output.stdout != run(&format!("{} --help", arguments(command))).stdout
    }
}

/// Records the names in a command's help, and recurses into its subcommands.
fn read_help(command: &str, observed: &mut Names) {
    let help = stdout(&format!("{} --help", arguments(command)));
    let groups = help.lines().filter(|line| line.starts_with("Commands"));
    for entry in groups.flat_map(|heading| entries(&help, heading)) {
        let name = entry.split(' ').next().unwrap();
        observed.add(command, name);
        if name != "help" {
            read_help(&format!("{command} {name}"), observed);
        }
    }
    // Flags appear under several headings.
    let headings = help.lines().filter(|line| !line.starts_with(' ') && line.ends_with(':'));
    for entry in headings.flat_map(|heading| entries(&help, heading)).filter(|entry| entry.starts_with('-')) {
        let flags: Vec<_> =
            entry.split([' ', ',']).take_while(|w| w.is_empty() || w.starts_with('-')).collect();
        for flag in flags.iter().filter(|flag| !flag.is_empty()) {
            observed.add(command, flag);
        }
        let flag = flags.last().unwrap();
        if let Some((variable, _)) =
            entry.split_once("[env: ").and_then(|(_, rest)| rest.split_once(['=', ']']))
        {
            observed.add(command, &format!("{flag}=${variable}"));
        }
        for keyword in keywords(&entry).iter() {
            observed.add(command, &format!("{flag}={keyword}"));
        }
    }
    for entry in entries(&help, "Arguments:") {
        for keyword in keywords(&entry).iter() {
            observed.add(command, &format!("ARG={keyword}"));
        }
    }
}

/// The entries in a help section, each on one line with single spaces.
fn entries(help: &str, heading: &str) -> Vec<String> {
    let section = help.lines().skip_while(|line| *line != heading).skip(1);
    let mut entries: Vec<Vec<&str>> = Vec::new();
    for line in section.filter(|line| !line.trim().is_empty()).take_while(|line| line.starts_with(' ')) {
        if line.len() - line.trim_start().len() <= ENTRY_INDENT_MAX {
            entries.push(Vec::new());
        }
        entries.last_mut().unwrap().extend(line.split_whitespace());
    }
    entries.iter().map(|words| words.join(" ")).collect()
}

/// The possible values of an entry, which clap prints as `[possible values: a, b]` or as `- a: description`.
fn keywords(entry: &str) -> Vec<&str> {
    if let Some((_, rest)) = entry.split_once("[possible values: ") {
        return rest.split(']').next().unwrap().split(", ").collect();
    }
    let items =
        entry.split_once("Possible values:").into_iter().flat_map(|(_, rest)| rest.split(" - ").skip(1));
    items.map(|item| item.split([':', ' ']).next().unwrap()).collect()
}
