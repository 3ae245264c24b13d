//! The types of the façade: what [`crate::Node`] takes and gives.

mod address;
mod alert;
mod applied;
mod credentials;
mod directory;
mod member;
mod messages;
mod metrics;
mod open_error;
mod options;
mod proposal;
mod status;

pub use address::{check_address, check_peer_address};
pub use alert::{Alert, AlertKey};
pub use applied::AppliedEntry;
pub use credentials::{PeerCredentials, PeerTls};
pub use directory::Directory;
pub use member::{Member, MemberChange, NodeId};
pub use messages::{CONCURRENT_CHANNEL, MessageError, PeerMessages};
pub use metrics::Metrics;
pub use open_error::OpenError;
pub use options::{Options, SnapshotPolicy, Timing};
pub use proposal::{ProposeError, Proposed, ReadError};
pub use status::{Lag, LeaderState, MemberStatus, Phase, Status};
