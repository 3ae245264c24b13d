//! `controller`: shows and operates the groups whose masters the cluster elects.

mod elect;
mod import;
mod maintenance;
mod prepare_stop;

use super::{Failure, http, output, output::Format, target::Target};
use crate::api::routes;
use crate::controller::{GroupStatus, HiddenTopic, StatusQuery};
use crate::util::phrases::counted;
use crate::util::phrases::seconds;
use maintenance::{Options, Replica};
use std::time::Duration;

/// Flags of `controller`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show each group's master, epochs, SyncStateSet and lag, and why it has no master
    #[command(alias = "list")]
    Status {
        /// Show only this broker name
        name: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Switch a group over to another in-sync replica
    Elect(elect::Args),
    /// Pause automatic elections
    Pause {
        /// The broker name [default: all groups]
        name: Option<String>,
        #[command(flatten)]
        options: Options,
    },
    /// Never elect a replica
    Exclude {
        #[command(flatten)]
        replica: Replica,
        #[command(flatten)]
        options: Options,
    },
    /// Hand over a replica's role, and wait until its group can spare it
    PrepareStop {
        #[command(flatten)]
        replica: Replica,
        /// Give up after this long; a switchover that has begun is awaited
        #[arg(long, value_name = "TIME", default_value = "1m", value_parser = super::arguments::duration)]
        wait: Duration,
        #[command(flatten)]
        options: Options,
    },
    /// Copy ids, masters, SyncStateSets and epochs from a Java controller
    Import(import::Args),
}

/// Runs the subcommand.
///
/// # Errors
/// Fails if no member responds, the controller is off, or the request is rejected.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    match args.action {
        Action::Status { name, target } => status(name.as_deref(), &target).await,
        Action::Elect(args) => elect::run(args).await,
        Action::Pause { name, options } => {
            maintenance::pause(name.as_deref(), &options.checked().await?).await
        }
        Action::Exclude { replica, options } => {
            maintenance::exclude(&replica, &options.checked().await?).await
        }
        Action::PrepareStop { replica, wait, options } => {
            Box::pin(prepare_stop::run(&replica, wait, &options.checked().await?)).await
        }
        Action::Import(args) => import::run(&args).await,
    }
}

async fn status(name: Option<&str>, target: &Target) -> Result<(), Failure> {
    let query = StatusQuery { broker: name.map(Into::into), all_topics: target.format() == Format::Json };
    let view = http::table(target, &routes::CONTROLLER.request(&query)).await?;
    if let Some(name) = name.filter(|_| view.enabled && view.groups.is_empty()) {
        return Err(Failure::not_found(format!("the controller has no group named {name}")));
    }
    if target.format() == Format::Json {
        return Ok(output::json(&view)?);
    }
    if !view.enabled {
        let advice = "`raft-namesrv settings set enableControllerInNamesrv true` switches it on";
        return Ok(output::line(&format!("The controller is off; {advice}."))?);
    }
    if view.groups.is_empty() {
        return Ok(output::line("No broker in controller mode has connected yet.")?);
    }
    let header = [
        "BROKER",
        "EPOCH",
        "SET EPOCH",
        "ID",
        "ADDRESS",
        "ROLE",
        "IN SYNC",
        "ALIVE",
        "IDLE",
        "OFFSET",
        "LAG",
    ];
    output::table(header, view.groups.iter().flat_map(rows).collect())?;
    for group in &view.groups {
        for entry in &group.maintenance {
            output::line(&format!("{}: {}; set by {}", group.broker, entry.text, entry.by))?;
        }
        if let Some(problem) = &group.problem {
            output::line(&format!("{}: {}", group.broker, problem.text))?;
        }
        let lines = match group.hidden_topic_count {
            count @ 1.. if group.hidden_topics.is_empty() => vec![format!(
                "the new master lacks {}; with a user's credentials, this command shows which",
                counted(count, "topic")
            )],
            count => HiddenTopic::lines(group.hidden_topics.iter(), count),
        };
        for line in lines {
            output::line(&format!("{}: {line}", group.broker))?;
        }
        for uncopied in &group.uncopied_topics {
            output::line(&format!("{}: {uncopied}", group.broker))?;
        }
    }
    Ok(())
}

fn rows(group: &GroupStatus) -> impl Iterator<Item = [String; 11]> {
    let yes_no = |flag: bool| if flag { "yes" } else { "no" }.to_owned();
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    group.replicas.iter().map(move |replica| {
        [
            group.broker.to_string(),
            group.master_epoch.to_string(),
            group.sync_state_set_epoch.to_string(),
            replica.id.to_string(),
            replica.address.to_string(),
            if group.master == Some(replica.id) { "master" } else { "slave" }.to_owned(),
            yes_no(replica.in_sync),
            if replica.refused { "refused".to_owned() } else { yes_no(replica.alive) },
            or_dash(replica.idle_ms.map(seconds)),
            or_dash(replica.max_offset.map(|offset| offset.to_string())),
            or_dash(replica.lag_bytes.map(|bytes| format!("{bytes} B"))),
        ]
    })
}
