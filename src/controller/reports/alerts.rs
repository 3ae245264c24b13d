//! The controller's alerts.

use super::SAFE_RETURN;
use super::hidden::{HiddenTopic, UNKNOWN_OPTIONS};
use crate::controller::decisions::hidden_topics::HiddenTopics;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::registered_roles::RegisteredRoles;
use crate::controller::decisions::rules::Refusal;
use crate::controller::decisions::uncopied_topics::UncopiedTopics;
use crate::liveness::Survey;
use crate::util::advice::shell_word;
use crate::util::phrases::counted;
use raft::{Alert, AlertKey};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, GroupPhase};
use storage::directives::Directive;
use tokio::time::Instant;

/// Users' log filters name this.
const LOG_TARGET: &str = "raft_namesrv::controller::alerts";

/// A refused broker retries every 5 s, so its alert ends soon after the cause does.
const REFUSAL_ALERT_FOR: Duration = Duration::from_secs(30);
/// A broker registers at least every 60 s.
const PLAIN_ALERT_FOR: Duration = Duration::from_secs(90);
const REFUSED_GROUPS_MAX: usize = 1_024;
const UNCLEAN_ALERT_MS: u64 = 3_600_000;
/// A pause that lasts longer may have been forgotten.
const PAUSE_ALERT_MS: u64 = 3_600_000;
/// The number of broker names in the text of an alert.
const ALERT_NAMES_MAX: usize = 5;

/// The problems that only this node knows of.
#[derive(Debug, Default)]
pub(in crate::controller) struct Troubles {
    refused: BTreeMap<Name, (Instant, Refusal)>,
    /// The address of the last refused plain master, by broker name.
    plain: BTreeMap<Name, (Instant, Name)>,
    /// When each group last sent a heartbeat while the controller was off.
    ignored: BTreeMap<Name, Instant>,
    dead_masters: Vec<Name>,
    held: Vec<Name>,
    pub(in crate::controller) registered_roles: RegisteredRoles,
    pub(in crate::controller) hidden: HiddenTopics,
    pub(in crate::controller) uncopied: UncopiedTopics,
}

/// The groups that need attention, by kind of problem.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) groups: usize,
    pub(crate) without_master: Vec<Name>,
    pub(crate) single_copy: Vec<Name>,
    pub(crate) unclean: Vec<Name>,
    pub(crate) suspended: Vec<Name>,
    /// Broker names whose brokers this node has refused lately.
    pub(crate) refused: Vec<Name>,
    refusals: BTreeSet<Refusal>,
    with_hidden_topics: Vec<Name>,
    /// The first few of their topics.
    hidden_topics: Vec<HiddenTopic>,
    hidden_topic_count: usize,
    is_off: bool,
    /// The broker names and addresses of refused plain masters.
    pub(in crate::controller) plain: Vec<(Name, Name)>,
}

impl Troubles {
    pub(in crate::controller) fn refuse(&mut self, broker: &Name, refusal: Refusal, now: Instant) {
        self.refused.retain(|_, (at, _)| now < *at + REFUSAL_ALERT_FOR);
        if self.refused.len() < REFUSED_GROUPS_MAX || self.refused.contains_key(broker) {
            self.refused.insert(broker.clone(), (now, refusal));
        }
    }

    pub(in crate::controller) fn refuse_plain(&mut self, broker: &Name, address: &Name, now: Instant) {
        self.plain.retain(|_, (at, _)| now < *at + PLAIN_ALERT_FOR);
        if (self.plain.len() < REFUSED_GROUPS_MAX || self.plain.contains_key(broker))
            && self.plain.insert(broker.clone(), (now, address.clone())).is_none()
        {
            tracing::warn!(target: LOG_TARGET, "{}", plain_master_advice(broker, address).escape_debug());
        }
    }

    pub(in crate::controller) fn ignore(&mut self, broker: Name, now: Instant) {
        if self.ignored.len() >= REFUSED_GROUPS_MAX && !self.ignored.contains_key(&broker) {
            self.ignored.retain(|_, at| now < *at + REFUSAL_ALERT_FOR);
        }
        if self.ignored.len() < REFUSED_GROUPS_MAX || self.ignored.contains_key(&broker) {
            self.ignored.insert(broker, now);
        }
    }

    pub(in crate::controller) fn summary_while_off(&self, now: Instant) -> Summary {
        let ignored = self.ignored.iter().filter(|(_, at)| now < **at + REFUSAL_ALERT_FOR);
        Summary {
            suspended: ignored.map(|(name, _)| name.clone()).collect(),
            is_off: true,
            ..Summary::default()
        }
    }

    /// Records the findings of the leader's last pass. Both lists are sorted.
    pub(in crate::controller) fn set_findings(&mut self, dead_masters: &[Name], held: &[Name]) {
        self.dead_masters = dead_masters.to_vec();
        self.held = held.to_vec();
    }

    pub(in crate::controller) fn summary(&self, table: &RouteInfo, now: Instant, unix_ms: u64) -> Summary {
        let groups_where = |holds: &dyn Fn(&Name, &ControlledGroup) -> bool| -> Vec<Name> {
            table
                .controlled_groups()
                .filter(|(name, g)| holds(name, g))
                .map(|(name, _)| name.clone())
                .collect()
        };
        let has_plain_master = |name: &Name, group: &ControlledGroup| {
            group.phase == GroupPhase::New
                && table.group(name).is_some_and(|routed| routed.master().is_some())
        };
        let refused = || self.refused.iter().filter(|(_, (at, _))| now < *at + REFUSAL_ALERT_FOR);
        let plain = self.plain.iter().filter(|(_, (at, _))| now < *at + PLAIN_ALERT_FOR);
        let hidden = |name: &Name| {
            HiddenTopic::all(&self.hidden, table, name).take(ALERT_NAMES_MAX).collect::<Vec<_>>()
        };
        let with_hidden_topics =
            groups_where(&|name, group| group.master.is_some() && self.hidden.of(name).next().is_some());
        Summary {
            hidden_topics: with_hidden_topics.iter().flat_map(hidden).take(ALERT_NAMES_MAX).collect(),
            hidden_topic_count: with_hidden_topics.iter().map(|name| self.hidden.count(name)).sum(),
            with_hidden_topics,
            groups: table.controlled_groups().count(),
            without_master: groups_where(&|name, group| {
                let survey = Survey::default();
                let mut seen = Observed::new(table, name, &survey);
                seen.registered_role = self.registered_roles.of(&seen, unix_ms);
                let is_switching = group
                    .notes
                    .fence
                    .is_some_and(|it| unix_ms < it.started_unix_ms.saturating_add(it.limit_ms));
                group.master.is_none() && !is_switching && !has_plain_master(name, group)
                    || self.dead_masters.binary_search(name).is_ok()
                    || seen.is_winner_overdue(unix_ms)
            }),
            single_copy: groups_where(&|name, group| {
                has_plain_master(name, group) || group.has_single_copy()
            }),
            unclean: groups_where(&|_, group| {
                group.unclean_unix_ms.is_some_and(|at| unix_ms < at.saturating_add(UNCLEAN_ALERT_MS))
            }),
            suspended: groups_where(&|name, group| {
                matches!(group.phase, GroupPhase::Imported | GroupPhase::Restored { .. })
                    || self.held.binary_search(name).is_ok()
                    || table
                        .pause(name)
                        .is_some_and(|pause| unix_ms.saturating_sub(pause.origin.unix_ms) >= PAUSE_ALERT_MS)
                    || has_only_excluded_slaves(table, name, group)
            }),
            refused: refused().map(|(name, _)| name.clone()).collect(),
            plain: plain.map(|(name, (_, address))| (name.clone(), address.clone())).collect(),
            refusals: refused().map(|(_, (_, refusal))| *refusal).collect(),
            is_off: false,
        }
    }
}

fn has_only_excluded_slaves(table: &RouteInfo, broker: &str, group: &ControlledGroup) -> bool {
    let mut slaves = group.sync_state_set.iter().filter(|id| Some(**id) != group.master);
    group.sync_state_set.len() > 1
        && slaves.all(|id| table.directive(broker, Directive::Exclude(*id)).is_some())
}

impl Summary {
    /// Returns each alert's groups.
    pub(crate) fn troubled(&self) -> impl Iterator<Item = (AlertKey, &Vec<Name>)> {
        [
            (AlertKey::NoMaster, &self.without_master),
            (AlertKey::SingleCopy, &self.single_copy),
            (AlertKey::UncleanElection, &self.unclean),
            (AlertKey::FailoverSuspended, &self.suspended),
            (AlertKey::RefusedBrokers, &self.refused),
            (AlertKey::HiddenTopics, &self.with_hidden_topics),
        ]
        .into_iter()
    }

    /// An alert names only a few groups, so those that are `is_new` come first.
    pub(crate) fn alerts(&self, is_new: impl Fn(&AlertKey, &Name) -> bool) -> Vec<Alert> {
        const STATUS: &str = "See `raft-namesrv controller status`";
        let advice = self.refusals.iter().map(|refusal| match refusal {
            Refusal::UnknownIdentity => {
                "They have ids from another controller; see `raft-namesrv docs repair-group`"
            }
            Refusal::OldProtocol => "Upgrade brokers older than 5.1.3",
            Refusal::OtherCluster => "Correct brokers whose brokerClusterName is not that of their group",
        });
        let plain = self.plain.first().map(|(broker, address)| plain_master_advice(broker, address));
        let refused_advice = advice.chain(plain.as_deref()).collect::<Vec<_>>().join(". ");
        let suspended = if self.is_off {
            (
                "there is no failover, because the controller is off",
                "Run `raft-namesrv settings set enableControllerInNamesrv true`, or correct their controllerAddr",
            )
        } else {
            (
                "automatic failover is suspended by a pause, an exclusion, an import, a restore, or the silence of most masters",
                STATUS,
            )
        };
        let mut commands: Vec<_> =
            self.hidden_topics.iter().map(|hidden| format!("`{}`", hidden.command)).collect();
        commands.dedup();
        let hidden = format!(
            "the new master lacks topics or queues, so the messages of {} cannot be read",
            counted(self.hidden_topic_count, "topic")
        );
        // The HTTP port cuts the text before this, for a caller who may not see topics.
        let hidden_advice = format!(
            "Run {}. {UNKNOWN_OPTIONS}. `raft-namesrv controller status --json` lists all",
            commands.join(", ")
        );
        let no_master_advice = format!("{STATUS}. {SAFE_RETURN}");
        let texts = [
            ("no living master", no_master_advice.as_str()),
            (
                "only the master is in sync, so no failover is possible",
                "See `raft-namesrv controller status`. `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn NAME -b ID` removes a replica that is gone for good",
            ),
            ("an unclean election in the last hour may have lost messages", "See `raft-namesrv why NAME`"),
            suspended,
            ("the controller refuses brokers", &refused_advice),
            (&hidden, &hidden_advice),
        ];
        let raised = self.troubled().zip(texts).filter(|((_, brokers), _)| !brokers.is_empty());
        let alert = |((key, brokers), (what, advice)): ((AlertKey, &Vec<Name>), _)| {
            let mut brokers = brokers.clone();
            brokers.sort_by_cached_key(|broker| !is_new(&key, broker));
            Alert::new(&key, format!("{}: {what}. {advice}", named(&brokers)))
        };
        raised.map(alert).collect()
    }
}

pub(in crate::controller) fn plain_master_advice(broker: &str, address: &str) -> String {
    format!(
        "{address} registers as the master of {broker}, whose master the controller elects. Start it in controller \
         mode, or release the name with `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn {}`",
        shell_word(broker)
    )
}

fn named(brokers: &[Name]) -> String {
    let (shown, rest) = brokers.split_at(brokers.len().min(ALERT_NAMES_MAX));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    format!("{}{more}", shown.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_that_was_reduced_to_its_master_is_told_how_to_end_the_alert() {
        let alerts = Summary { single_copy: vec!["g".into()], ..Summary::default() }.alerts(|_, _| true);
        assert!(
            alerts[0].text.contains("cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn NAME -b ID"),
            "{alerts:?}"
        );
    }

    #[test]
    fn alerts_end_30_seconds_after_the_last_refused_or_ignored_request() {
        let (mut troubles, broker, start) = (Troubles::default(), Name::from("g"), Instant::now());
        for at in [start, start + Duration::from_secs(5)] {
            troubles.refuse(&broker, Refusal::UnknownIdentity, at);
            troubles.ignore(broker.clone(), at);
        }
        for (ms, expected) in [(34_999, 1), (35_000, 0)] {
            let now = start + Duration::from_millis(ms);
            assert_eq!(troubles.summary(&RouteInfo::default(), now, 0).alerts(|_, _| true).len(), expected);
            assert_eq!(troubles.summary_while_off(now).alerts(|_, _| true).len(), expected);
        }
    }
}
