//! Executes the steps that bring the table in line with a parsed registration.

use super::{Conclusion, PendingRegistration};
use crate::liveness::Strength;
use crate::namesrv::handlers::replies;
use crate::namesrv::service::proposer::refuse_late;
use crate::namesrv::service::registration::decision::{Situation, Step, decide};
use crate::namesrv::service::registration::parsed::{Comparison, ParsedRegistration};
use crate::namesrv::service::registration::topic_check::TopicCheck;
use crate::namesrv::service::tally::Count;
use crate::remoting::protocol::Reply;
use raft::RequestError;
use std::sync::Arc;
use storage::command::{Change, ClusterEvent, Name, Registration};
use storage::deliberate_bug::Bug;
use storage::route_info::RegistrationCheck;
use storage::{Outcome, Position};
use tokio::time::Instant;

/// The result of reconciling a registration with the table.
pub(super) enum Verdict {
    /// The registration changes nothing at this group version, subject to the leader's confirmation.
    Unchanged(Position),
    /// The leader has confirmed that the table matches the registration at this position.
    Accepted(Position),
    /// The table refuses the registration.
    Refused(Outcome),
}

impl PendingRegistration {
    /// Compares the registration with the table and executes the resulting step, until one ends it.
    pub(super) async fn reconcile(&mut self, parsed: &mut Arc<ParsedRegistration>) -> Result<Verdict, Reply> {
        let (mut at_leader, mut has_invalidated) = (None, false);
        loop {
            let comparison = self.received.compare(&self.registrar, parsed).await?;
            let version = comparison.version;
            let (unlisted, unmapped) = self.find_unlisted_topics(&comparison, parsed).await?;
            let is_drop_due = !unlisted.is_empty() || !unmapped.is_empty();
            let step = decide(
                comparison,
                Situation {
                    sender: &self.sender,
                    key: self.received.key(),
                    sent: parsed.registration(),
                    table: &self.registrar.table(),
                    at_leader,
                    was_settled: self.was_settled,
                    has_invalidated,
                    unlisted,
                    unmapped,
                    has_time: Instant::now() < self.deadline,
                },
            );
            match step {
                Step::Accept => {
                    self.registrar.counters.unchanged.add_one();
                    return Ok(Verdict::Accepted(version));
                }
                Step::Confirm => return Ok(Verdict::Unchanged(version)),
                Step::ConfirmSuperseded => {
                    self.conclusion.is_late = true;
                    return Ok(Verdict::Unchanged(version));
                }
                Step::RefuseLate => {
                    self.conclusion.is_late = true;
                    self.registrar.counters.refused.add_one();
                    return Err(replies::of_failed_write(&refuse_late(&self.sender)));
                }
                Step::Refuse(outcome) => return Ok(Verdict::Refused(outcome)),
                Step::CatchUp => at_leader = Some(self.catch_up().await?),
                Step::CompareAgain => {}
                Step::Invalidate(invalidation) => {
                    let (outcome, _) = self.propose(Change::RegisterBroker(invalidation)).await?;
                    has_invalidated = !matches!(outcome, Outcome::Conflict { .. });
                }
                Step::Apply(difference) => match self.apply(difference, parsed).await? {
                    (Outcome::Conflict { group_version }, _) => at_leader = Some(group_version),
                    (Outcome::Done { .. }, position) if is_drop_due => at_leader = Some(position),
                    (Outcome::Done { .. }, position) => return Ok(Verdict::Accepted(position)),
                    (outcome, _) => return Ok(Verdict::Refused(outcome)),
                },
                Step::Drop(removal) => match self.propose_difference(removal).await {
                    Ok((Outcome::Conflict { .. }, _)) => {}
                    Ok((Outcome::Done { changed: true }, position)) => at_leader = Some(position),
                    // The registration itself can still succeed, and opens a new tally.
                    _ => self.tally = None,
                },
                Step::DropMappings(unlisted) => {
                    match self.propose(ClusterEvent::MappingsDropped(unlisted).into_change()).await {
                        Ok((Outcome::Done { changed: true }, position)) => {
                            self.has_changed = true;
                            at_leader = Some(position);
                        }
                        _ => self.tally = None,
                    }
                }
            }
        }
    }

    /// Counts the registration, and records what it shows about the master's topics. Returns the topics that the master
    /// no longer has, and those whose mappings it no longer has.
    async fn find_unlisted_topics(
        &mut self,
        comparison: &Comparison,
        parsed: &Arc<ParsedRegistration>,
    ) -> Result<(Vec<Name>, Vec<Name>), Reply> {
        let mut topic_check = comparison.topic_check;
        let Count { tally, unlisted, unmapped, kept, keeps_the_rest } =
            self.count(topic_check, parsed).await?;
        if keeps_the_rest && comparison.check == RegistrationCheck::Unchanged {
            // Another tally would end the same way until the body or the group changes.
            topic_check.lacks_topics = false;
            self.received.remember_digest(&self.registrar, comparison.version, topic_check);
        }
        let kept = if topic_check.lists_all { Some(Vec::new()) } else { kept };
        let data_version = parsed.registration().data_version;
        self.conclusion = Conclusion { topic_check, tally, kept, data_version, is_late: false };
        self.has_restored_topic |= topic_check.restores_topic;
        Ok((unlisted, unmapped))
    }

    async fn count(&self, topic_check: TopicCheck, parsed: &Arc<ParsedRegistration>) -> Result<Count, Reply> {
        let opens = topic_check.lacks_topics
            && !(Bug::TallyNeedsReconnect.is_on()
                && self.sender.last_accepted(self.received.key()).is_some());
        if topic_check.lists_all || (self.tally.is_none() && !opens) {
            return Ok(Count::default());
        }
        self.received.count(&self.registrar, self.tally.clone(), parsed).await
    }

    /// Proposes a difference, and remembers the body if that changes the table.
    async fn apply(
        &mut self,
        difference: Box<Registration>,
        parsed: &Arc<ParsedRegistration>,
    ) -> Result<(Outcome, Position), Reply> {
        let sets_all_topics = difference.topics == parsed.registration().topics;
        let (outcome, position) = self.propose_difference(difference).await?;
        match outcome {
            Outcome::Conflict { .. } => self.registrar.counters.conflicts.add_one(),
            Outcome::Done { changed: true } => {
                let topic_check = self.conclusion.topic_check;
                self.received.remember(&self.registrar, position, parsed, sets_all_topics, topic_check).await;
            }
            _ => {}
        }
        Ok((outcome, position))
    }

    async fn propose_difference(
        &mut self,
        difference: Box<Registration>,
    ) -> Result<(Outcome, Position), Reply> {
        let table = self.registrar.table();
        let key = self.received.key();
        if table.settings().delete_topic_with_broker_registration {
            self.registrar.flapping.check(key, &difference);
        }
        self.registrar.counters.differences.add_one();
        let change = match self.received.digest_without_doubt(self.conclusion.topic_check) {
            Some(digest) => Change::RegisterBrokerWithDigest(difference, digest),
            None => Change::RegisterBroker(difference),
        };
        drop(table);
        let proposed = self.propose(change).await;
        self.has_changed |= matches!(proposed, Ok((Outcome::Done { changed: true }, _)));
        proposed
    }

    /// Returns once this node has applied the outcome, so after a conflict the table has the new group
    /// version.
    ///
    /// An unknown outcome becomes a conflict, because brokers do not retry. The change carries its group version, so
    /// it applies at most once, and the next comparison shows whether it has.
    async fn propose(&mut self, change: Change) -> Result<(Outcome, Position), Reply> {
        // The broker is alive, whatever the outcome of the proposal.
        self.heartbeat(Strength::Weak)?;
        match self.registrar.proposer.propose(&self.sender, change, self.deadline).await {
            Ok(done) => Ok((done.outcome, done.position)),
            Err(error @ RequestError::Unknown(_)) if !Bug::UnknownOutcomeIsFinal.is_on() => {
                self.unknown = Some(error);
                let group_version = self.catch_up().await?;
                Ok((Outcome::Conflict { group_version }, group_version))
            }
            Err(error) => {
                self.registrar.counters.no_leader.add_one();
                Err(replies::of_failed_write(&error))
            }
        }
    }
}
