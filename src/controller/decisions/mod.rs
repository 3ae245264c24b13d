//! What the controller decides, as pure functions and state machines. Nothing here waits, or reads a clock.
//!
//! - `observed`: which replicas are alive, and whether a group's state can be trusted.
//! - `registered_roles`, `readmissions`, `hidden_topics`: what this node has seen of changes of role.
//! - `uncopied_topics`: which slaves fail to copy their master's topics.
//! - `replacement`, `departure`, `candidacy`, `restarts`, `shortfall`: whether a master may be replaced, and whether a replica may win.
//! - `objection`: what each objection to a winner does.
//! - `loss_policy`: whether a group waits for messages that its members lack.
//! - `winner`, `election`, `fence`, `step_down`, `recovery`: who wins, and what that does to a group.
//! - `set`: how a SyncStateSet changes.
//! - `rules`, `replies`, `sources`: the answers to brokers' requests.
//! - `watchdog`, `newcomers`, `notifier`: what the leader does without a request.

pub(super) mod candidacy;
pub(super) mod departure;
pub(super) mod election;
pub(super) mod fence;
pub(super) mod first_election;
pub(super) mod hidden_topics;
pub(super) mod loss_policy;
pub(super) mod newcomers;
pub(super) mod notifier;
pub(super) mod objection;
pub(super) mod observed;
pub(super) mod readmissions;
pub(super) mod recovery;
pub(super) mod registered_roles;
pub(super) mod replacement;
pub(super) mod replies;
pub(super) mod restarts;
pub(super) mod rules;
mod set;
pub(super) mod shortfall;
pub(super) mod sources;
pub(super) mod step_down;
pub(super) mod uncopied_topics;
pub(super) mod watchdog;
pub(super) mod winner;
