//! `play --replicas`: broker groups in controller mode, whose masters die and are replaced.

use super::broker::CLUSTER;
use super::{Args, DOWNTIME, Simulation};
use crate::cli::output::{self, Format};
use crate::cli::{Failure, stop_signal};
use crate::tools::replicas::{Group, GroupOptions, Observation, is_controller};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::sleep;

/// The default of Java's brokers.
const HEARTBEAT_TIMEOUT_MS: u32 = 10_000;

/// Starts the groups.
///
/// # Errors
/// Fails if the cluster does not act as a controller.
pub(super) async fn start(
    args: &Args,
    replicas: u8,
    simulation: &Arc<Simulation>,
) -> Result<Vec<Group>, Failure> {
    if !args.target.any(is_controller).await?.1 {
        let advice = "run `raft-namesrv settings set enableControllerInNamesrv true` first";
        return Err(Failure::refused(format!("--replicas needs the controller; {advice}")));
    }
    let mut groups = Vec::new();
    for number in args.first..args.first + args.brokers {
        let broker = format!("play-broker-{number}");
        let options = GroupOptions {
            cluster: CLUSTER.to_owned(),
            topics: (0..args.topics.max(2)).map(|number| format!("play-topic-{number}")).collect(),
            nodes: args.target.addresses().to_vec(),
            heartbeat_timeout: Duration::from_millis(
                args.broker_timeout_ms.unwrap_or(HEARTBEAT_TIMEOUT_MS).into(),
            ),
            observer: observer(broker.clone(), args.target.format(), Arc::clone(simulation)),
            broker,
        };
        let mut group = Group::new(options, replicas.into()).await?;
        // A killed run leaves its replicas behind, and only they could become master.
        group.remove().await;
        (0..group.len()).for_each(|index| group.start(index));
        groups.push(group);
    }
    Ok(groups)
}

fn observer(
    broker: String,
    format: Format,
    simulation: Arc<Simulation>,
) -> Box<dyn Fn(Observation) + Send + Sync> {
    Box::new(move |observation| match observation {
        Observation::BecameMaster { id, address, epoch } => {
            say(format, &format!("{broker}: replica {id} at {address} is the master in epoch {epoch}"));
        }
        Observation::Registered { is_ok } => {
            simulation.counters.registrations.fetch_add(1, Relaxed);
            simulation.counters.failed_registrations.fetch_add(u64::from(!is_ok), Relaxed);
        }
        Observation::State { .. } => {}
    })
}

fn say(format: Format, text: &str) {
    if format == Format::Text {
        drop(output::line(text));
    }
}

/// Kills the masters in turn until it is time to stop.
pub(super) async fn run_schedule(args: &Args, groups: &mut [Group]) {
    let kills = async {
        let Some(seconds) = args.die_every else { return std::future::pending().await };
        let period = Duration::from_secs(seconds);
        let mut wait = period;
        for turn in (0..groups.len()).cycle() {
            sleep(wait).await;
            wait = period;
            let group = &mut groups[turn];
            let Some((master, _)) = group.master() else { continue };
            say(
                args.target.format(),
                &format!("{}: killing the master at {}", group.name(), group.address(master)),
            );
            group.kill(master).await;
            let downtime = DOWNTIME.min(period / 2);
            sleep(downtime).await;
            group.start(master);
            wait -= downtime;
        }
    };
    tokio::select! {
        () = stop_signal() => {}
        () = sleep(args.seconds.map_or(Duration::MAX, Duration::from_secs)) => {}
        () = kills => {}
    }
}
