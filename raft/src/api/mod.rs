//! The types in the public API of [`crate::Node`].

mod alert;
mod directory;
mod member;
mod messages;
mod metrics;
mod options;
mod proposal;
mod refusal;
mod status;

pub use alert::{Alert, AlertCode, AlertKey, AlertSubject, ClusterKey};
pub use directory::Directory;
pub use member::{ID_STEP, Member, MemberChange, NodeId, check_address, check_peer_address};
pub use messages::{CONCURRENT_CHANNEL, MessageError, PeerMessages};
pub use metrics::Metrics;
pub use options::{OpenError, Options, PeerCredentials, PeerTls, SnapshotPolicy, Timing, Upgrade};
pub use proposal::{AppliedEntry, Proposed, ReadError};
pub use refusal::{Refusal, RequestError};
pub use status::{Lag, LeaderState, MemberStatus, Phase, Status, Superseded};
