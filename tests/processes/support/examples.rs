//! Finds the example commands on a page: the lines that start with `$ `.

use crate::repository::read;

/// Commands that `cargo test` does not run, by prefix, each with the reason.
pub(crate) const EXCEPTIONS: [(&str, &str); 11] = [
    ("cargo install ", "it makes a release build; CI runs it"),
    ("cargo test ", "it is this test suite"),
    ("docker compose ", "it needs a Docker daemon; scripts/compose-test.sh runs it"),
    ("export JAVA_OPT_EXT=", "it only affects Java"),
    ("export PATH=", "the tests put their own build on the PATH"),
    ("make dist", "it makes a release build; scripts/install-test.sh runs it"),
    ("mqadmin ", "it needs Java and a real broker; scripts/migration-test.sh runs that of the migration"),
    ("mqbroker ", "it needs Java and RocketMQ's distribution"),
    ("scripts/chaos/", "the scripts limit failover times, which fails on a busy machine; CI runs them"),
    ("scripts/query.sh play-topic-0 --compose", "it needs a Docker daemon; scripts/compose-test.sh runs it"),
    ("sudo ", "it needs root and systemd; scripts/package-test.sh runs it"),
];

/// One command from a page.
#[derive(Debug)]
pub(crate) struct Example {
    /// The `## ` heading above the command; empty before the first heading.
    pub(crate) heading: String,
    /// The command on one line, without its comment.
    pub(crate) command: String,
    /// The output that the page shows below the command.
    pub(crate) output: String,
}

/// All examples on a page, in order.
pub(crate) fn parse(text: &str) -> Vec<Example> {
    let text = text.replace("\\\n", " ");
    let mut examples = Vec::<Example>::new();
    let mut heading = "";
    let mut in_output = false;
    for line in text.lines().map(str::trim) {
        if let Some(command) = line.strip_prefix("$ ") {
            let words: Vec<_> = command.split_whitespace().take_while(|word| *word != "#").collect();
            examples.push(Example {
                heading: heading.into(),
                command: words.join(" "),
                output: String::new(),
            });
            in_output = true;
        } else if line == "```" {
            in_output = false;
        } else if in_output {
            examples.last_mut().unwrap().output += &format!("{line}\n");
        } else if let Some(title) = line.strip_prefix("## ") {
            heading = title;
        }
    }
    examples
}

/// The examples that a test must run: those on the page under a heading that starts with this text.
pub(crate) fn runnable(page: &str, heading: &str) -> Vec<Example> {
    let mut examples = parse(&read(page));
    examples.retain(|example| {
        let is_exception = EXCEPTIONS.iter().any(|(prefix, _)| example.command.starts_with(prefix));
        example.heading.starts_with(heading) && !is_exception
    });
    examples
}

/// Like [`runnable`], for a runbook that only runs `raft-namesrv`. Strips the program name.
pub(crate) fn runbook_arguments(runbook: &str, heading: &str) -> Vec<String> {
    let arguments = |example: Example| match example.command.strip_prefix("raft-namesrv ") {
        Some(arguments) => arguments.to_owned(),
        None => panic!("{runbook}: the test of this page cannot run `{}`", example.command),
    };
    runnable(&format!("docs/runbooks/{runbook}"), heading).into_iter().map(arguments).collect()
}
