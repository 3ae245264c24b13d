//! The leader as this node knows it: [`leadership`] (term, leader, lease) and its `contact`, [`recovery`] (whether this
//! node has caught up since its start), and [`lag`] (how far it is behind since then). [`ticks`] lets openraft
//! rest while the leader is in contact.

mod contact;
pub(crate) mod lag;
pub(crate) mod leadership;
mod outages;
pub(crate) mod recovery;
mod running_time;
pub(crate) mod ticks;
