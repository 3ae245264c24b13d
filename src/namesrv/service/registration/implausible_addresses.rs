//! Detects broker addresses that no client can connect to. They are accepted, as in Java, but without a
//! warning a wrong `brokerIP1` would show up only as client failures.

use crate::util::address::unusable;
use parking_lot::Mutex;
use std::collections::HashSet;
use storage::command::Name;

/// The maximum number of addresses to log. Further ones are only counted.
const ADDRESSES_MAX: usize = 1_024;

/// The addresses that have already been logged.
#[derive(Debug, Default)]
pub(super) struct ImplausibleAddresses(Mutex<HashSet<Name>>);

impl ImplausibleAddresses {
    /// Returns whether a broker's address is implausible, and logs it the first time.
    pub(super) fn check(&self, broker: &Name, address: &Name) -> bool {
        let Some(why) = unusable(address) else { return false };
        let mut logged = self.0.lock();
        if logged.len() < ADDRESSES_MAX && logged.insert(address.clone()) {
            tracing::warn!(%broker, %address, "no client can connect to this broker: its address {why}");
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_logged_once_up_to_a_limit() {
        let addresses = ImplausibleAddresses::default();
        let check = |address: &str| addresses.check(&"b".into(), &address.into());
        assert!(!check("10.0.0.1:1"));
        for n in 0..2 * ADDRESSES_MAX {
            assert!(check(&format!("{n};")) && check(&format!("{n};")));
        }
        assert_eq!(addresses.0.lock().len(), ADDRESSES_MAX);
    }
}
