//! Detects registrations that race with a pending removal.
//!
//! Until the removal is applied, a registration from the same broker looks like a no-op when compared with
//! the tables.

use crate::Change;
use crate::command::Name;

/// The brokers that a change removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovedBrokers {
    /// Unordered.
    addresses: Vec<Name>,
}

impl Change {
    /// Returns the brokers that this change removes, or `None` if it is not a removal.
    #[must_use]
    pub fn removed_brokers(&self) -> Option<RemovedBrokers> {
        let Self::RemoveBrokers(removals) = self else { return None };
        let addresses = removals.brokers.iter().map(|removal| removal.address.clone()).collect();
        Some(RemovedBrokers { addresses })
    }

    /// Returns whether this change registers one of the `removed` brokers. If applied after the removal, the
    /// registration restores the broker, even if it would have been a no-op earlier.
    #[must_use]
    pub fn registers_one_of(&self, removed: &RemovedBrokers) -> bool {
        let (Self::RegisterBroker(registration) | Self::RegisterBrokerWithDigest(registration, _)) = self
        else {
            return false;
        };
        removed.addresses.contains(&registration.address)
    }
}

#[cfg(test)]
mod tests {
    use crate::Change;
    use crate::command::{Cause, DeleteKv, Registration, Removal, RemoveBrokers, SetWritePermission};

    fn removal_of(addresses: &[&str]) -> Change {
        let removal = |address: &&str| Removal {
            cluster: "c".into(),
            broker: "b".into(),
            address: (*address).into(),
            incarnation: None,
            cause: Cause::Asked,
        };
        let brokers = addresses.iter().map(removal).collect();
        Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: None })
    }

    fn registration_of(address: &str) -> Change {
        Change::RegisterBroker(Box::new(Registration::of_master("other".into(), "b".into(), address.into())))
    }

    #[test]
    fn only_registration_of_removed_address_matches() {
        let removed = removal_of(&["a:1", "a:2"]).removed_brokers().unwrap();
        // Only the address is compared, because a removal may name the wrong cluster.
        assert!(registration_of("a:2").registers_one_of(&removed));
        assert!(!registration_of("a:3").registers_one_of(&removed));
        assert!(!removal_of(&["a:1"]).registers_one_of(&removed), "a removal registers no broker");
        let wipe = Change::SetWritePermission(SetWritePermission { broker: "a:1".into(), writable: false });
        assert!(!wipe.registers_one_of(&removed));
    }

    #[test]
    fn other_changes_have_no_removed_brokers() {
        assert_eq!(registration_of("a:1").removed_brokers(), None);
        let delete = Change::DeleteKv(DeleteKv { namespace: "n".into(), key: "k".into() });
        assert_eq!(delete.removed_brokers(), None);
    }
}
