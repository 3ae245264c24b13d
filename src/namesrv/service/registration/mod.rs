//! REGISTER_BROKER at the edge.
//!
//! ```text
//! digest known, here or at the leader? ────────────────yes──▶ confirm by the leader ──▶ reply
//!                     │ no                                      ▲      │ the table has changed
//!                     ▼                                         │      ▼
//!   parse what is new, compare with the table ──unchanged───────┘   compare again
//!                     │ differs                                        ▲
//!                     ▼                                                │ conflict
//!                   late? ──no──▶ propose the difference ──────────────┴──▶ reply
//! ```
//!
//! A broker registers in full with every node every 10 to 30 s, so the first line is the one that counts: it parses
//! no body and writes nothing. To ensure correctness:
//! - No registration succeeds while its broker is not in the table of this node (but for one that lost against a higher
//!   stateVersion).
//! - A late registration changes nothing, and succeeds only if the table has all that it says. Every proposal names the
//!   group version that this was checked at, so a delayed proposal changes nothing either.
//! - Waiting for the leader's confirmation is concurrent with the connection's other requests; proposals keep their
//!   order.
//!
//! `pending` has these steps, `received` and `parsed` the work on the body, `digest_cache` and `known_topics` what a
//! node remembers of registrations that changed nothing. A follower leaves a large body to the leader, which gets the same
//! bytes, and asks for the result by the digest (`leader_digests`).

mod conflict_log;
mod counters;
mod digest_cache;
mod implausible_addresses;
mod known_topics;
mod leader_digests;
mod parsed;
mod pending;
mod received;
mod registrar;
mod topic_flapping;

pub use counters::RegistrationCounters;
pub(super) use pending::{Arrival, begin};
pub(super) use registrar::Registrar;
