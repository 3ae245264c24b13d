//! `controller pause` and `exclude`, and what they share with `prepare-stop`.

use crate::api::{MaintenanceAction, MaintenanceRequest, routes};
use crate::cli::cause::Cause;
use crate::cli::{Failure, http, one_cluster, output, output::Format, target::Target};
use crate::controller::Maintained;
use crate::controller::StatusQuery;
use crate::util::address::is_same;
use std::time::Duration;
use storage::command::Name;
use storage::directives::ALL_GROUPS;

/// The node's wait for the master's settings.
const MASTER_WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Lift the restriction that this command has put on elections
    #[arg(long)]
    pub(super) undo: bool,
    /// Why, to show in the status and the history
    #[arg(long, value_name = "TEXT", conflicts_with = "undo")]
    reason: Option<String>,
    /// Show the effect, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, clap::Args)]
pub(super) struct Replica {
    /// The replica's IP:PORT, or its broker name with --id
    broker: String,
    /// Replica id
    #[arg(long, value_name = "ID")]
    id: Option<i64>,
}

impl Replica {
    pub(super) async fn find(&self, target: &Target) -> Result<(Name, i64), Failure> {
        let typed = &self.broker;
        if let Some(id) = self.id {
            return Ok((typed.into(), id));
        }
        let view = http::table(target, &routes::CONTROLLER.request(&StatusQuery::default())).await?;
        let replicas = view
            .groups
            .iter()
            .flat_map(|group| group.replicas.iter().map(|replica| (&group.broker, replica)));
        let mut found: Vec<_> = replicas.filter(|(_, replica)| is_same(&replica.address, typed)).collect();
        // A lost replica keeps its address, which another may have by now.
        if found.len() > 1 {
            found.retain(|(_, replica)| replica.alive);
        }
        match found[..] {
            [(broker, replica)] => Ok((broker.clone(), replica.id)),
            _ => Err(Failure::refused(format!(
                "{typed} is not the address of one replica; give a broker name and --id from `raft-namesrv controller status`"
            ))
            .with(found.is_empty().then_some(Cause::NotFound))),
        }
    }
}

pub(super) async fn pause(name: Option<&str>, options: &Options) -> Result<(), Failure> {
    options.print(&options.send(MaintenanceAction::Pause, name.unwrap_or(ALL_GROUPS), None).await?)
}

pub(super) async fn exclude(replica: &Replica, options: &Options) -> Result<(), Failure> {
    let (broker, id) = replica.find(&options.target).await?;
    options.print(&options.send(MaintenanceAction::Exclude, &broker, Some(id)).await?)
}

impl Options {
    /// See [`one_cluster::check`].
    pub(super) async fn checked(self) -> Result<Self, Failure> {
        Ok(Self { target: one_cluster::check(&self.target).await?, ..self })
    }

    pub(super) fn undoing(target: Target) -> Self {
        Self { undo: true, reason: None, dry_run: false, target }
    }

    pub(super) async fn send(
        &self,
        action: MaintenanceAction,
        broker: &str,
        id: Option<i64>,
    ) -> Result<Maintained, Failure> {
        let reason = self.reason.as_deref().map(Name::from);
        let request = routes::MAINTAIN.request(&MaintenanceRequest {
            action,
            broker: broker.into(),
            id,
            reason,
            undo: self.undo,
            dry_run: self.dry_run,
        });
        http::operate(&self.target, &request, self.target.timeout() + MASTER_WAIT).await
    }

    pub(super) fn print(&self, done: &Maintained) -> Result<(), Failure> {
        if self.target.format() == Format::Json {
            return Ok(output::json(done)?);
        }
        done.warning.iter().for_each(|text| output::warning(text));
        let subject = if done.broker == ALL_GROUPS { "all groups" } else { &done.broker };
        let mode = if self.dry_run { " (dry run)" } else { "" };
        Ok(output::line(&format!(
            "{subject}: {}{mode}",
            done.change.as_deref().unwrap_or("nothing to change")
        ))?)
    }
}
