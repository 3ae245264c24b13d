//! Deduplicates log lines for registrations that lose to a higher stateVersion, since the broker keeps
//! registering.

use parking_lot::Mutex;
use std::collections::HashMap;
use storage::command::Name;
use storage::route_info::BrokerKey;

/// The maximum number of losing brokers to track. At the limit, all are forgotten and will be logged again.
const LOSERS_MAX: usize = 1024;

/// For each losing broker, the address that it last lost to.
#[derive(Debug, Default)]
pub(super) struct ConflictLog(Mutex<HashMap<BrokerKey, Name>>);

impl ConflictLog {
    /// Records that `loser` lost to `holder`. Returns whether this is new and should be logged.
    pub(super) fn lost(&self, loser: &BrokerKey, holder: &Name) -> bool {
        let mut known = self.0.lock();
        if known.get(loser) == Some(holder) {
            return false;
        }
        if known.len() >= LOSERS_MAX {
            known.clear();
        }
        known.insert(loser.clone(), holder.clone());
        true
    }

    /// Forgets a broker whose registration was accepted, so that the next conflict it loses is logged.
    pub(super) fn accepted(&self, broker: &BrokerKey) {
        let mut known = self.0.lock();
        if !known.is_empty() {
            known.remove(broker);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(address: &str) -> BrokerKey {
        BrokerKey { cluster: "c".into(), address: address.into() }
    }

    #[test]
    fn loss_is_logged_once_per_holder_until_a_registration_is_accepted() {
        let log = ConflictLog::default();
        assert!(log.lost(&broker("a"), &"h".into()));
        assert!(!log.lost(&broker("a"), &"h".into()));
        assert!(log.lost(&broker("a"), &"i".into()));
        assert!(log.lost(&broker("b"), &"i".into()));
        log.accepted(&broker("a"));
        assert!(log.lost(&broker("a"), &"i".into()));
        assert!(!log.lost(&broker("b"), &"i".into()));
    }

    #[test]
    fn losers_are_bounded() {
        let log = ConflictLog::default();
        for n in 0..LOSERS_MAX * 3 {
            log.lost(&broker(&n.to_string()), &"h".into());
        }
        assert!(log.0.lock().len() <= LOSERS_MAX);
    }
}
