//! The command line of `chaos`.

use super::cluster::Commands;
use super::nemesis::Kind;
use crate::cli::Failure;
use crate::cli::target::Addresses;
use crate::util::advice::shell_word;
use clap::ValueEnum;
use std::path::PathBuf;

/// Flags of `chaos`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(super) action: Option<Action>,
    /// How long to inject faults [default: 60, or longer until each kind was injected]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) seconds: Option<u32>,
    /// Inject each fault this many times, instead of for --seconds
    #[arg(long, value_name = "N", conflicts_with = "seconds", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) rounds: Option<u32>,
    /// Seed of the faults and the workload [default: random]
    #[arg(long, value_name = "N")]
    pub(super) seed: Option<u64>,
    /// How many nodes to start, 3 to 9
    #[arg(long, value_name = "N", default_value_t = 3, conflicts_with = "addr")]
    #[arg(value_parser = clap::value_parser!(u8).range(3..=9))]
    pub(super) nodes: u8,
    /// The faults to inject, separated by commas
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', default_value = "mix")]
    faults: Vec<Kind>,
    /// Directory for the history, the report and the nodes' logs [default: data/chaos/TIME-SEED]
    #[arg(long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    /// Test this running cluster instead of starting one: HOST:PORT of each node, separated by , or ;
    // Not from NAMESRV_ADDR: an exported variable must not aim faults at a real cluster.
    #[arg(long, short = 'n', value_name = "ADDRESSES")]
    pub(super) addr: Option<Addresses>,
    #[command(flatten)]
    pub(super) commands: Commands,
    /// Do not ask before touching the cluster of --addr
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Action {
    /// Check the history of an earlier run
    Check {
        /// The run's history.jsonl
        file: PathBuf,
        /// Also write the HTML report to this file
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
}

impl Args {
    /// Returns advice if a kind of fault cannot be injected with these flags.
    fn obstacle(&self, kind: Kind) -> Option<&'static str> {
        self.addr.as_ref()?;
        match kind {
            Kind::Mix | Kind::None => None,
            Kind::KillRandom
            | Kind::KillLeader
            | Kind::KillMajority
            | Kind::KillAll
            | Kind::RollingRestart => {
                self.commands.stop.is_none().then_some("Pass --stop-command and --start-command.")
            }
            Kind::Pause => {
                self.commands.pause.is_none().then_some("Pass --pause-command and --resume-command.")
            }
            _ => Some("Leave out --addr: it needs nodes that this command starts."),
        }
    }

    /// Returns the faults to inject, with `mix` expanded.
    pub(super) fn kinds(&self) -> Result<Vec<Kind>, Failure> {
        if let Some((kind, advice)) = self.faults.iter().find_map(|kind| Some((kind, self.obstacle(*kind)?)))
        {
            return Err(Failure::arguments(format!(
                "cannot inject {} into this cluster. {advice}",
                kind.name()
            )));
        }
        let is_mix = self.faults.contains(&Kind::Mix);
        // An existing cluster loses its majority only on explicit request.
        let is_spared =
            |kind: &Kind| self.addr.is_some() && matches!(kind, Kind::KillMajority | Kind::KillAll);
        let is_chosen = |kind: &Kind| {
            self.faults.contains(kind) || is_mix && self.obstacle(*kind).is_none() && !is_spared(kind)
        };
        let all =
            Kind::value_variants().iter().copied().filter(|kind| !matches!(kind, Kind::Mix | Kind::None));
        let kinds: Vec<_> = all.filter(is_chosen).collect();
        if is_mix && kinds.is_empty() {
            return Err(Failure::arguments(
                "cannot inject faults into this cluster. Pass --stop-command and --start-command, or --faults none."
                    .to_owned(),
            ));
        }
        if self.rounds.is_some() && kinds.is_empty() {
            return Err(Failure::arguments("--faults none has no rounds. Pass --seconds.".to_owned()));
        }
        Ok(kinds)
    }

    /// Returns the command that reproduces the run.
    pub(super) fn command(&self, seed: u64) -> String {
        let faults = self.faults.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",");
        let cluster = match &self.addr {
            Some(addresses) => format!("--addr {}", shell_word(&addresses.to_string())),
            None => format!("--nodes {}", self.nodes),
        };
        let commands: String =
            self.commands.flags().map(|(flag, command)| format!(" {flag} {}", shell_word(command))).collect();
        let lengths = [("seconds", self.seconds), ("rounds", self.rounds)];
        let length = lengths.into_iter().find_map(|(unit, length)| Some(format!(" --{unit} {}", length?)));
        let length = length.unwrap_or_default();
        format!("raft-namesrv chaos --seed {seed}{length} --faults {faults} {cluster}{commands}")
    }
}
