//! Handlers for application messages, by channel.

use crate::api::PeerMessages;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A default handler for application messages, with per-channel overrides.
pub(crate) struct MessageHandlers {
    default: Arc<dyn PeerMessages>,
    by_channel: Mutex<BTreeMap<u8, Arc<dyn PeerMessages>>>,
}

impl MessageHandlers {
    pub(crate) fn new(default: Arc<dyn PeerMessages>) -> Arc<Self> {
        Arc::new(Self { default, by_channel: Mutex::default() })
    }

    pub(crate) fn set(&self, channel: u8, handler: Arc<dyn PeerMessages>) {
        self.by_channel.lock().insert(channel, handler);
    }

    pub(super) fn of(&self, channel: u8) -> Arc<dyn PeerMessages> {
        let by_channel = self.by_channel.lock();
        Arc::clone(by_channel.get(&channel).unwrap_or(&self.default))
    }
}
