//! The examples in each command's help and man page.

/// The command whose help shows the example, what the example does, and its arguments.
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("", "Run a local cluster of three nodes", "dev"),
    ("", "Check it from another terminal", "status"),
    ("", "Show a command's options and examples", "brokers --help"),
    ("serve", "Run a single node", "serve --data /var/lib/raft-namesrv"),
    ("serve", "Check a node before its restart", "serve --check -c namesrv.properties"),
    (
        "serve",
        "Run the first of three nodes",
        "serve -c namesrv.properties --node-id 1 --members 1=a:9976,2=b:9976,3=c:9976",
    ),
    ("dev", "Run five nodes, on ports 19876 to 19880", "dev --nodes 5 --port 19876"),
    ("play", "Simulate 20 brokers, and disconnect one every 30 s", "play --brokers 20 --die-every 30"),
    ("bench", "Measure lookups for 30 s", "bench lookups --seconds 30 -n ns1:9876"),
    ("chaos", "Kill and partition leaders", "chaos --faults kill-leader,partition-leader --seed 7"),
    ("chaos check", "Check a run again, and write its report", "chaos check history.jsonl --report run.html"),
    ("status", "Show the cluster that a node belongs to", "status -n ns1:9876"),
    ("status", "Wait for the cluster to recover from a restart", "status --wait 60s"),
    ("status", "Also fail if a broker needs attention", "status --check-brokers"),
    ("status", "Refresh until Ctrl-C", "status --watch"),
    ("alerts", "List the alerts and their keys", "alerts -n ns1:9876"),
    ("alerts ack", "Accept that node 3 is down for two hours", "alerts ack unreachable-3 --for 2h"),
    ("alerts unack", "Let the alert count again", "alerts unack unreachable-3"),
    ("route", "Show where a topic's queues are", "route orders -n ns1:9876"),
    ("route", "Show the addresses that a given client receives", "route orders --as-client 203.0.113.7"),
    ("compare", "Check a migration before the cutover", "compare --with a:9876,b:9876 --addr a:9886"),
    ("topics", "List the topics of one RocketMQ cluster", "topics --cluster DefaultCluster"),
    ("topics delete", "Show what deleting a topic would remove", "topics delete orders --dry-run"),
    ("brokers", "List the brokers of one RocketMQ cluster", "brokers --cluster DefaultCluster"),
    ("brokers drain", "Check which topics would become unwritable", "brokers drain broker-a --dry-run"),
    ("brokers drain", "Move producers to the other brokers", "brokers drain broker-a"),
    ("brokers undrain", "Let producers send to the broker again", "brokers undrain broker-a"),
    ("brokers evict", "Remove one dead process from the routes", "brokers evict 10.0.0.5:10911"),
    ("brokers release", "Show which brokers the guard holds", "brokers release --dry-run"),
    ("brokers release", "Remove one that is really gone", "brokers release broker-a"),
    ("views", "List the address views", "views -n ns1:9876"),
    (
        "views set",
        "Send clients outside a NAT to a forwarded port",
        "views set office --clients 203.0.113.0/24 --map 10.0.0.5:10911=mq.example:30911",
    ),
    ("views delete", "Return registered addresses to the view's clients", "views delete office"),
    ("controller", "Show every group's master", "controller status"),
    ("controller status", "Show the replicas of one group", "controller status broker-a"),
    ("controller elect", "Make replica 2 the master", "controller elect broker-a --id 2"),
    ("controller pause", "Keep all masters during work on the network", "controller pause --reason rewiring"),
    ("controller pause", "Resume the elections", "controller pause --undo"),
    ("controller exclude", "Never elect replica 3", "controller exclude broker-a --id 3"),
    ("controller prepare-stop", "Wait until a broker may stop", "controller prepare-stop 10.0.0.5:10911"),
    ("controller import", "Preview a migration", "controller import --from controller1:9878 --dry-run"),
    ("why", "Show what happened to a topic", "why orders"),
    ("why", "Show who changed a setting", "why setting orderMessageEnable"),
    ("why", "Show elections and membership changes", "why --section cluster"),
    ("why", "Show refused requests", "why --refused"),
    ("clients", "Show who uses a topic", "clients --topic orders"),
    ("clients", "Show who was or would be refused during the last day", "clients --refused --since 1d"),
    ("watch", "Follow a topic's route", "watch orders"),
    ("watch", "Stream all changes after revision 1200 to a program", "watch --from 1200 --json"),
    ("kv", "List all entries", "kv list"),
    ("kv put", "Set the queues of an ordered topic", "kv put ORDER_TOPIC_CONFIG orders broker-a:8"),
    ("kv get", "Print the queues of an ordered topic", "kv get ORDER_TOPIC_CONFIG orders"),
    ("kv delete", "Delete one entry", "kv delete ORDER_TOPIC_CONFIG orders"),
    ("kv list", "List one namespace", "kv list ORDER_TOPIC_CONFIG"),
    ("kv import", "Copy the entries of a Java nameserver", "kv import ~/namesrv/kvConfig.json"),
    ("kv export", "Save the entries for a Java nameserver", "kv export kvConfig.json"),
    ("settings", "Show all settings", "settings -n ns1:9876"),
    ("settings get", "Show one setting", "settings get supportActingMaster"),
    ("settings set", "Let a slave act as the master", "settings set supportActingMaster true"),
    ("settings set", "See whom enforcement would lock out", "settings set aclMode enforce --dry-run"),
    ("settings export", "Save the replicated settings", "settings export cluster.properties"),
    ("settings import", "Apply saved settings", "settings import cluster.properties"),
    ("users", "List the users", "users list"),
    ("users list", "List the users from another host", "users list -n ns1:9876 --token-file token"),
    ("users put", "Add an administrator", "users put ops --role admin --secret-from ops.secret"),
    ("users put", "Change only a user's role", "users put ops --role operator --keep-secrets"),
    ("users rotate", "Add a second secret, and print the new token", "users rotate brokers"),
    ("users rotate", "See who still signs with the old one", "users rotate brokers --finish --dry-run"),
    ("users delete", "Revoke a user's access", "users delete ops"),
    ("token", "Create a token for alice", "token alice --add-to data/http-tokens"),
    ("members", "List the members", "members list"),
    ("members list", "List the members as JSON", "members list --json"),
    ("members add", "Add node 4 as a learner", "members add 4=ns4:9976"),
    ("members promote", "Make node 4 a voter once it has caught up", "members promote 4 --wait"),
    ("members remove", "Remove node 3", "members remove 3"),
    ("members update", "Record that node 1 has moved", "members update 1=ns5:9976"),
    ("members replace", "Replace the dead node 3 with node 4", "members replace 3 4=ns4:9976"),
    ("drain", "Prepare the local node for a restart", "drain --http 127.0.0.1:10076 --require-quorum"),
    ("drain", "Let it accept clients again", "drain --http 127.0.0.1:10076 --undo"),
    ("transfer", "Make node 2 the leader", "transfer --to 2"),
    ("probe", "Check that the local node is ready", "probe --http 127.0.0.1:10076"),
    ("backup", "Back up a cluster from another host", "backup namesrv.backup -n ns1:9876 --token-file token"),
    ("backup", "Add to a directory, and keep the newest 48", "backup --dir backups --keep 48"),
    ("backup show", "Check a backup before you rely on it", "backup show namesrv.backup"),
    ("restore", "Create node 1 of a new cluster", "restore namesrv.backup --data data --member 1=ns1:9976"),
    ("recover", "Show the plan", "recover --data /var/lib/raft-namesrv"),
    ("recover", "Execute it", "recover --data /var/lib/raft-namesrv --yes"),
    ("verify", "Check a stopped node's files", "verify /var/lib/raft-namesrv"),
    ("debug", "Collect diagnostics", "debug bundle bundle.tar.gz"),
    ("debug bundle", "Collect diagnostics from all members", "debug bundle bundle.tar.gz -n ns1:9876"),
    ("docs", "Read what to do without a majority", "docs lost-quorum"),
    ("completions", "Save the completions for bash", "completions bash > raft-namesrv.bash"),
    ("man", "Install the man pages", "man /usr/local/share/man/man1"),
];

/// A command line, and what it does.
pub(in crate::program) struct Example {
    pub(in crate::program) purpose: &'static str,
    pub(in crate::program) line: String,
}

/// Returns the examples of a command, such as `["kv", "put"]`. The empty path is the program itself.
pub(in crate::program) fn of(path: &[&str]) -> Vec<Example> {
    let own = EXAMPLES.iter().filter(|(command, ..)| command.split_whitespace().eq(path.iter().copied()));
    own.map(|(_, purpose, arguments)| Example { purpose, line: format!("raft-namesrv {arguments}") })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Cli;
    use clap::Parser;
    use clap::error::ErrorKind;

    /// Beyond this, clap wraps the help even if the output is not a terminal.
    const HELP_COLUMNS: usize = 100;

    #[test]
    fn every_example_parses_and_runs_its_own_command() {
        for (command, _, arguments) in EXAMPLES {
            let words = arguments.split(' ').take_while(|word| *word != ">");
            if let Err(error) = Cli::try_parse_from(["raft-namesrv"].into_iter().chain(words)) {
                assert_eq!(error.kind(), ErrorKind::DisplayHelp, "{arguments}: {error}");
            }
            assert!(arguments.starts_with(command), "`{arguments}` is no example of `{command}`");
        }
    }

    #[test]
    fn no_example_is_wrapped() {
        for (.., arguments) in EXAMPLES {
            assert!(format!("  raft-namesrv {arguments}").len() < HELP_COLUMNS, "{arguments}");
        }
    }
}
