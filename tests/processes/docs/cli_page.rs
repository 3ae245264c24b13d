//! Generates `docs/cli.md` from the program's help, and checks the commands that other pages mention.

use super::{files, pages_in, read, root};
use crate::examples::parse;
use crate::process::{program, stdout_of};
use std::collections::HashMap;

const INTRODUCTION: &str = "\
# Command line

A test generates this page from the program's help: `WRITE_DOCS=1 cargo test --test processes cli_page`.
Do not edit it.

`raft-namesrv COMMAND --help` and `man raft-namesrv-COMMAND` show the same text. For the keys that `serve`
accepts, see [Settings](settings.md).

## Exit codes

| Code | Meaning |
| --- | --- |
| 0 | Success |
| 1 | Data, settings or a request were rejected, or no address responded |
| 2 | Invalid arguments |
| 3 | The node cannot listen on one of its ports |
| 4 | A task of the node or its disk has failed; restart the node |
| 5 | The cluster has an unacknowledged alert (`status` and `alerts`), or the nameservers differ (`compare`) |
| 6 | The history violates a rule (`chaos`) |
| 7 | The run is inconclusive (`chaos`) |

## Output

A command reports each address that does not respond on stderr, and continues with the others. A change goes to one
address, so it is refused if they belong to several clusters; each Java nameserver counts as one. If the reply to a change is lost, the command fails with
`outcome-unknown` and does not try the next address, since that could undo a later change. Check the current state before you repeat it. `--addr`, `--http`, `--json` and
`--timeout-ms` may also stand before the subcommand.

A command that changes the cluster, and finds nothing to change, prints the word `unchanged` on stderr and exits with 0. With `--json`, an object also has the boolean
`changed`; in that of `settings import`, it lists the settings. A dry run reports what the real one would. Java's nameserver and nodes of 0.3.0 do not tell.

If the reader of stdout leaves early, as `head` does, a command still waits and exits as it would have. `watch` and `status --watch` end.

With `--json`, stdout has one JSON document, even after a failure: the result if there is one, otherwise an
object with `error`, `code`, `advice` and `exitCode`. `route` and `why` put `code` into their result. `watch` prints one document per line.

Messages may change, but `code` is stable: `usage`, `unreachable`, `port-closed`, `http-port-not-found`,
`wrong-port`, `token-required`, `signature-required`, `no-leader`, `not-caught-up`, `not-found`, `outcome-unknown`, `watch-gap` or `alerts`,
and otherwise `failed`.
";

/// The options shared by every command that contacts a nameserver.
const ADDRESS_OPTIONS: [&str; 4] = ["-n, --addr ", "--http ", "--timeout-ms ", "--json"];

/// A name and its description.
type Row = (String, String);

/// The short help for one command.
#[derive(Default)]
struct Help {
    /// The summary, and any notes at the end.
    paragraphs: Vec<String>,
    usage: Vec<String>,
    commands: Vec<Row>,
    /// Positional arguments and options.
    options: Vec<Row>,
    connection_options: Vec<Row>,
    /// Command lines, each after a comment.
    examples: Vec<String>,
}

impl Help {
    fn of(command: &str) -> Self {
        // Wide enough that each option fits on one line.
        let output = program().args(command.split(' ').skip(1)).arg("-h").env("COLUMNS", "10000").output();
        let output = output.unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        let mut help = Self::default();
        for block in String::from_utf8(output.stdout).unwrap().trim().split("\n\n") {
            match block.split_once(":\n") {
                Some((heading, lines)) if heading.starts_with("Commands") => {
                    help.commands.extend(parse_rows(lines))
                }
                Some(("Arguments" | "Options", lines)) => help.options.extend(parse_rows(lines)),
                Some(("Connection options", lines)) => help.connection_options = parse_rows(lines),
                Some(("Examples", lines)) => help.examples = trimmed_lines(lines),
                _ => match block.strip_prefix("Usage: ") {
                    Some(usage) => help.usage = trimmed_lines(usage),
                    None => help.paragraphs.push(block.to_owned()),
                },
            }
        }
        help
    }
}

fn trimmed_lines(text: &str) -> Vec<String> {
    text.lines().map(|line| line.trim().to_owned()).collect()
}

/// Omits what clap adds to every command.
fn parse_rows(lines: &str) -> Vec<Row> {
    let rows = lines.lines().map(|line| line.trim().split_once("  ").unwrap_or((line.trim(), "")));
    let own = rows.filter(|(name, _)| !["help", "-h, --help", "-V, --version"].contains(name));
    own.map(|(name, text)| (name.to_owned(), text.trim().to_owned())).collect()
}

fn table(title: &str, rows: &[Row]) -> String {
    let mut table = format!("\n| {title} | Description |\n| --- | --- |\n");
    for (name, text) in rows {
        let [name, text] = [name, text].map(|cell| cell.replace('|', "\\|"));
        table += &format!("| `{name}` | {} |\n", text.replace("=]", "]"));
    }
    if rows.is_empty() { String::new() } else { table }
}

/// The options that the page lists once, instead of for each command.
struct SharedOptions {
    /// Those of every command that contacts a nameserver.
    addresses: Vec<Row>,
    /// Those of all commands.
    credentials: Vec<Row>,
}

/// The section for a command, followed by the sections for its subcommands.
fn section(command: &str, shared: &SharedOptions) -> String {
    let help = Help::of(command);
    let words: Vec<_> = command.split(' ').skip(1).collect();
    let mut text = format!("\n{} {}\n", "#".repeat(words.len() + 1), words.join(" "));
    for paragraph in &help.paragraphs {
        text += &format!("\n{}.\n", paragraph.trim_end_matches('.'));
    }
    text += &format!("\n```text\n{}\n```\n", help.usage.join("\n"));
    let mut options = [help.options, help.connection_options].concat();
    let connects = shared.addresses.iter().all(|option| options.contains(option));
    options.retain(|option| !shared.credentials.contains(option));
    options.retain(|option| !connects || !shared.addresses.contains(option));
    text += &table("Argument or option", &options);
    if connects {
        text += "\nAccepts the [connection options](#connection-options).\n";
    }
    text += &format!("\n```sh\n{}\n```\n", help.examples.join("\n"));
    for (name, _) in &help.commands {
        text += &section(&format!("{command} {name}"), shared);
    }
    text
}

fn generate() -> String {
    let top = Help::of("raft-namesrv");
    let status = Help::of("raft-namesrv status");
    let mut addresses = [status.connection_options, status.options].concat();
    addresses.retain(|(name, _)| ADDRESS_OPTIONS.iter().any(|start| name.starts_with(start)));
    let shared = SharedOptions { addresses, credentials: top.connection_options };
    let mut page = format!("{INTRODUCTION}\n## Commands\n\n| Command | Description |\n| --- | --- |\n");
    for (name, summary) in &top.commands {
        page += &format!("| [`{name}`](#{name}) | {summary} |\n");
    }
    page += &format!("\n## Connection options\n{}", table("Option", &shared.addresses));
    page += "\n### Credentials\n\nAll commands accept these options. See [Security](security.md).\n";
    page += &table("Option", &shared.credentials);
    for (name, _) in &top.commands {
        page += &section(&format!("raft-namesrv {name}"), &shared);
    }
    page
}

#[test]
fn man_pages_have_the_examples_and_the_connection_heading() {
    let dir = tempfile::tempdir().unwrap();
    stdout_of(&["man", dir.path().to_str().unwrap()]);
    let page = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap().replace("\\-", "-");
    let put = page("raft-namesrv-kv-put.1");
    let (options, examples) = put.split_once(".SH EXAMPLES").unwrap();
    assert!(examples.contains(&Help::of("raft-namesrv kv put").examples[1]), "{put}");
    let (_, connection_options) = options.split_once("CONNECTION OPTIONS").unwrap();
    assert!(connection_options.contains("--addr") && connection_options.contains("--token-file"), "{put}");
    assert!(page("raft-namesrv.1").contains(".SH SUBCOMMANDS"));
    assert!(page("raft-namesrv-serve.1").contains("listenPort"));
}

#[test]
fn only_commands_that_connect_list_credentials() {
    for (command, is_listed) in [("dev", false), ("verify", false), ("status", true), ("serve", true)] {
        assert_eq!(stdout_of(&[command, "--tls", "--help"]).contains("--cacert"), is_listed, "{command}");
    }
}

#[test]
fn page_matches_the_help() {
    let page = generate();
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(root().join("docs/cli.md"), &page).unwrap();
    }
    let is_current = read("docs/cli.md") == page;
    assert!(is_current, "docs/cli.md is out of date: WRITE_DOCS=1 cargo test --test processes cli_page");
}

/// Returns the first subcommand or long option in a command line that the program does not recognize.
fn unknown_word<'a>(arguments: &'a str, cache: &mut HashMap<String, Help>) -> Option<&'a str> {
    let mut command = "raft-namesrv".to_owned();
    for word in arguments.split_whitespace().filter(|word| !["--help", "--version"].contains(word)) {
        let help = cache.entry(command.clone()).or_insert_with(|| Help::of(&command));
        let mut options = help.options.iter().chain(&help.connection_options);
        if word.starts_with("--") {
            if !options.any(|(name, _)| name.split(' ').any(|option| option == word)) {
                return Some(word);
            }
        } else if help.commands.iter().any(|(name, _)| name == word) {
            command += &format!(" {word}");
        } else if help.options.is_empty() && word.starts_with(char::is_lowercase) {
            return Some(word);
        }
    }
    None
}

/// Covers what no test runs: code spans in the text and in the program's messages, and the examples on reference pages.
#[test]
fn mentioned_commands_and_options_exist() {
    let cache = &mut HashMap::new();
    assert_eq!(unknown_word("members promote 4 --wait --addr a", cache), None);
    assert_eq!(unknown_word("members demote 4", cache), Some("demote"));
    assert_eq!(unknown_word("status --force", cache), Some("--force"));
    let sources = ["src", "raft/src", "storage/src"].map(|directory| files(directory, ".rs")).concat();
    for page in [vec!["README.md".to_owned()], pages_in("docs"), pages_in("deploy"), sources].concat() {
        let text = read(&page);
        let examples = if page.ends_with(".md") { parse(&text) } else { Vec::new() };
        let spans = text.split("`raft-namesrv ").skip(1).filter_map(|rest| Some(rest.split_once('`')?.0));
        let lines = examples.iter().filter_map(|example| example.command.strip_prefix("raft-namesrv "));
        for arguments in spans.chain(lines) {
            assert_eq!(unknown_word(arguments, cache), None, "{page}: raft-namesrv {arguments}");
        }
    }
}
