//! `brokers`: lists the brokers with their state, and drains, evicts or releases them.

mod holdings;
mod queries;
mod wait;

use super::operate::{self, Mode};
use super::target::{self, Target};
use super::{Failure, http, output, output::Format};
use crate::api::{FleetQuery, FleetView, Freshness, MarkedBroker, routes};
use crate::namesrv::health::{GroupHealth, Mark};
use crate::namesrv::operations::{Operation, Verb};
use crate::util::near_miss::hint;
use crate::util::order::natural;
use crate::util::phrases::seconds;
use clap::Subcommand;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const HEADER: [&str; 8] = ["CLUSTER", "BROKER", "ID", "ADDRESS", "IDLE", "TIMEOUT", "TOPICS", "STATE"];

/// Flags of `brokers`.
#[derive(Debug, clap::Args)]
#[command(mut_args = target::also_after_subcommand)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    /// List only the brokers in this RocketMQ cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(hide = true)]
    List {
        /// List only this RocketMQ cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Keep producers away from a broker name until `undrain`; consumers still read from it
    Drain {
        /// Broker name
        name: String,
        /// Accept a name that is not registered, to drain it in advance
        #[arg(long)]
        force: bool,
        /// Why, to show with the mark
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// Ask the broker for up to this long, such as 10m, until sends have stopped and its backlog is read
        #[arg(long, value_name = "TIME", value_parser = super::arguments::duration, conflicts_with = "dry_run")]
        wait: Option<Duration>,
        /// The broker will not return, so also wait for its delayed, timer, transactional and unsubscribed messages
        #[arg(long, requires = "wait")]
        retire: bool,
        #[arg(long, hide = true, conflicts_with_all = ["force", "reason", "wait", "retire"])]
        undo: bool,
        #[command(flatten)]
        mode: Mode,
    },
    /// Let producers send to a drained broker name again
    Undrain {
        /// Broker name
        name: String,
        #[command(flatten)]
        mode: Mode,
    },
    /// Remove a broker from the routes now; if it is still running, it returns with its next registration
    Evict {
        /// A broker name, for all of its processes, or the address of one process
        #[arg(value_name = "NAME|IP:PORT")]
        broker: String,
        #[command(flatten)]
        mode: Mode,
    },
    /// Remove brokers that seem dead, but that the mass eviction guard keeps in the routes
    Release {
        /// A broker name, or the address of one process [default: all held brokers]
        #[arg(value_name = "NAME|IP:PORT")]
        broker: Option<String>,
        #[command(flatten)]
        mode: Mode,
    },
}

/// Lists the brokers known to the first node that responds, or changes one.
///
/// # Errors
/// Fails if no node responds, or the change is rejected.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let Some(action) = &args.action else { return list(args.cluster.as_deref(), &args.target).await };
    if args.cluster.is_some() && !matches!(action, Action::List { cluster: None }) {
        return Err(Failure::arguments("--cluster only filters the list of brokers; remove it".to_owned()));
    }
    let (operation, mode) = match action {
        Action::List { cluster } => {
            return list(cluster.as_deref().or(args.cluster.as_deref()), &args.target).await;
        }
        Action::Drain { name, force, reason, wait, retire, mode, undo: false } => {
            let drain = Operation {
                force: *force,
                reason: reason.as_deref().map(Into::into),
                ..Operation::new(Verb::Drain, Some(name))
            };
            if let Some(limit) = wait {
                return Box::pin(wait::run(drain, name, *limit, *retire, &args.target)).await;
            }
            (drain, mode)
        }
        Action::Undrain { name, mode } | Action::Drain { name, mode, undo: true, .. } => {
            (Operation::new(Verb::Undrain, Some(name)), mode)
        }
        Action::Evict { broker, mode } => (Operation::new(Verb::Evict, Some(broker)), mode),
        Action::Release { broker, mode } => (Operation::new(Verb::Release, broker.as_deref()), mode),
    };
    operate::run(operation, *mode, &args.target).await
}

async fn list(selected: Option<&str>, target: &Target) -> Result<(), Failure> {
    let is_selected = |cluster: Option<&str>| selected.is_none() || selected == cluster;
    let (http, mut brokers) =
        http::table_and_source(target, &routes::BROKERS.request(&Freshness::default())).await?;
    if let Some(cluster) = selected
        && brokers.iter().all(|broker| broker.process.cluster != *cluster)
    {
        let hint = hint(cluster, brokers.iter().map(|broker| &broker.process.cluster));
        output::warning(&format!("warning: no broker is registered in cluster {cluster}{hint}"));
    }
    brokers.retain(|broker| is_selected(Some(&broker.process.cluster)));
    if target.format() == Format::Json {
        return Ok(output::json(&brokers)?);
    }
    let request = routes::FLEET.request(&(FleetQuery::MARKED, Freshness::default()));
    let marked = match http::api_at(&http, &request, target.timeout()).await {
        Ok(FleetView { groups, .. }) => Some(groups),
        Err(failure) => {
            output::warning(&format!("drained or lost brokers may be missing: {}", failure.message));
            None
        }
    };
    let unmarked = if marked.is_some() { "ok" } else { "-" };
    let groups = marked.iter().flatten().filter(|group| is_selected(group.cluster.as_deref()));
    let by_name: BTreeMap<_, _> = groups.clone().map(|group| (&*group.broker, group)).collect();
    let worst: BTreeMap<&str, &Mark> =
        groups.clone().filter_map(|group| Some((&*group.broker, group.marks.iter().min()?))).collect();
    let conflicts: BTreeSet<_> = groups.clone().filter_map(|group| group.conflict.as_ref()).collect();
    for conflict in conflicts {
        output::warning(&format!("warning: {conflict}"));
    }
    let mut rows: Vec<_> = brokers
        .iter()
        .map(|broker| process_row(broker, unmarked, by_name.get(&*broker.process.broker).copied()))
        .chain(groups.flat_map(absent_rows))
        .collect();
    let urgency = |name: &str| (!worst.contains_key(name), worst.get(name));
    rows.sort_by(|[_, a, a_id, ..], [_, b, b_id, ..]| {
        urgency(a).cmp(&urgency(b)).then_with(|| natural(a, b)).then_with(|| natural(a_id, b_id))
    });
    Ok(output::table(HEADER, rows)?)
}

/// `unmarked` is the state of a process without marks.
fn process_row(
    MarkedBroker { process, marks }: &MarkedBroker,
    unmarked: &str,
    group: Option<&GroupHealth>,
) -> [String; 8] {
    [
        process.cluster.clone(),
        process.broker.clone(),
        process.id.to_string(),
        process.address.clone(),
        process.idle_ms.map_or_else(|| "-".to_owned(), seconds),
        format!("{} s", process.timeout_ms / 1000),
        process.topics.to_string(),
        if marks.is_empty() { unmarked.to_owned() } else { state(marks, group, &process.address) },
    ]
}

/// Formats the marks of the process at `address`, with the reasons that its group knows.
fn state(marks: &[Mark], group: Option<&GroupHealth>, address: &str) -> String {
    let refused = group.and_then(|group| group.refused.iter().find(|one| one.address == address));
    Mark::list_with_reasons(marks, group.and_then(|group| group.drain_reason.as_deref()), refused)
}

/// Returns a row for each process that is lost or refused and not registered, or one for a broker name that has no
/// process at all.
fn absent_rows(group: &GroupHealth) -> Vec<[String; 8]> {
    let (cluster, topics) = (group.cluster.as_deref().unwrap_or("-"), group.topics.to_string());
    let is_lost = |address: &str| group.lost.iter().any(|lost| lost.address == address);
    let row = |id: &str, address: &str| {
        let is_refused = group.refused.iter().any(|one| one.address == address);
        let mut marks =
            if group.members.is_empty() { group.marks.clone() } else { vec![Mark::Refused, Mark::Lost] };
        marks.retain(|mark| match mark {
            Mark::Refused => is_refused,
            Mark::Lost => is_lost(address),
            _ => true,
        });
        [cluster, &group.broker, id, address, "-", "-", &topics, &state(&marks, Some(group), address)]
            .map(str::to_owned)
    };
    let has_row =
        |address: &str| is_lost(address) || group.members.iter().any(|member| member.address == address);
    let refused = group.refused.iter().filter(|one| !has_row(&one.address)).map(|one| row("-", &one.address));
    let rows =
        Vec::from_iter(group.lost.iter().map(|lost| row(&lost.id.to_string(), &lost.address)).chain(refused));
    if rows.is_empty() && group.members.is_empty() { vec![row("-", "-")] } else { rows }
}
