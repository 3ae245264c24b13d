//! The part of `status` that reports the health of brokers and topics.

use crate::api::{FleetQuery, FleetView, Freshness, routes};
use crate::cli::cause::Cause;
use crate::cli::target::Target;
use crate::cli::{Failure, http, output};
use crate::namesrv::health::LostTopics;
use crate::util::phrases::counted;
use crate::util::printable::distinct;
use serde_json::{Value, json};
use std::io;

/// The number of marked broker names that the text output lists.
const LISTED_MAX: usize = 10;

pub(super) enum BrokerHealth {
    /// Has only the marked broker names.
    Known(Box<FleetView>),
    /// Holds the reason.
    Unknown(String),
}

impl BrokerHealth {
    /// Asks the nodes at these HTTP addresses in turn.
    pub(super) async fn fetch(nodes: &[String], target: &Target) -> Self {
        let mut reason = None;
        for http in nodes {
            let request = routes::FLEET.request(&(FleetQuery::MARKED, Freshness::default()));
            let why = match http::api_at(http, &request, target.timeout()).await {
                Ok(fleet) => return Self::Known(Box::new(fleet)),
                Err(failure) => failure.message,
            };
            reason.get_or_insert(why);
        }
        Self::Unknown(reason.unwrap_or_default())
    }

    pub(super) fn needs_attention(&self) -> bool {
        matches!(self, Self::Known(fleet) if !fleet.healthy)
    }

    /// Returns the result of `--check-brokers`.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let message = match self {
            Self::Known(fleet) if fleet.healthy => return Ok(()),
            Self::Known(fleet) => format!(
                "the brokers are not healthy: {}, {} without a writable queue",
                counted(fleet.groups.len(), "marked broker name"),
                counted(fleet.unwritable_topics.count, "topic")
            ),
            Self::Unknown(why) => format!("cannot check the brokers: {why}"),
        };
        Err(Failure::unhealthy(message).with(Some(Cause::Brokers)))
    }

    pub(super) fn as_json(&self) -> Value {
        match self {
            Self::Known(fleet) => json!({
                "healthy": fleet.healthy,
                "brokerNames": fleet.broker_names,
                "marked": fleet.groups,
                "unwritableTopics": fleet.unwritable_topics,
                "lostTopics": fleet.lost_topics,
                "strandedZones": fleet.stranded_zones,
            }),
            Self::Unknown(why) => json!({ "healthy": null, "error": why }),
        }
    }

    pub(super) fn print(&self) -> io::Result<()> {
        match self {
            Self::Known(fleet) => output::lines(&describe(fleet)),
            Self::Unknown(why) => output::line(&format!("brokers: unknown ({why})")),
        }
    }
}

fn describe(fleet: &FleetView) -> Vec<String> {
    let names = counted(fleet.broker_names, "broker name");
    let mut lines = vec![match fleet.groups.len() {
        0 if fleet.broker_names == 0 => "brokers: none registered".to_owned(),
        0 => format!("brokers: {names}, none marked"),
        marked => format!("brokers: {marked} of {names} marked"),
    }];
    // The marks are ordered by severity, so that a missing master is not hidden behind many drains.
    let mut groups: Vec<_> = fleet.groups.iter().collect();
    groups.sort_by_key(|group| group.marks.iter().min());
    let listed = groups.iter().take(LISTED_MAX);
    lines.extend(listed.map(|group| format!("  {}: {}", distinct(&group.broker), group.state())));
    if groups.len() > LISTED_MAX {
        lines.push(format!("  and {} more; see `raft-namesrv brokers`", groups.len() - LISTED_MAX));
    }
    if let Some(unheard @ 1..) = fleet.unheard_brokers {
        let brokers = counted(unheard as usize, "broker");
        lines.push(format!(
            "{brokers} in the routes that no running node has heard; a dead one leaves at its timeout"
        ));
    }
    let lost = &fleet.lost_topics;
    lines.extend(
        lost.summary()
            .map(|summary| format!("{summary}: {}; `raft-namesrv why BROKER` lists them", lost.topics)),
    );
    lines.extend(lost.incomplete.then(|| LostTopics::INCOMPLETE.to_owned()));
    let topics = &fleet.unwritable_topics;
    if topics.count > 0 {
        lines.push(format!("{} without a writable queue: {topics}", counted(topics.count, "topic")));
    }
    lines.extend(fleet.stranded_zones.iter().map(ToString::to_string));
    lines
}
