//! Brokers that an address view would give the same address. They would receive each other's messages.

use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::Name;
use storage::overrides::{AddressView, MASTER_PREFIX};

/// Returns the registered addresses that `view` must leave unmapped, so that no two brokers share an address.
pub(crate) fn clashing<'t>(table: &'t RouteInfo, view: &AddressView) -> BTreeSet<&'t Name> {
    let mut claims = BTreeMap::<Name, BTreeSet<&Name>>::new();
    for (key, _) in table.live_brokers() {
        claims.entry(view.map(&key.address)).or_default().insert(&key.address);
    }
    let mut disputed: Vec<&Name> = claims.iter().filter(|(_, all)| all.len() > 1).map(|(to, _)| to).collect();
    let fixed: BTreeSet<&Name> = view.masters().map(|(_, address)| address).collect();
    disputed.extend(&fixed);
    let mut clashing: BTreeSet<&Name> =
        table.live_brokers().map(|(key, _)| &key.address).filter(|address| fixed.contains(address)).collect();
    while let Some(address) = disputed.pop() {
        for source in claims.get(address).into_iter().flatten().copied().filter(|source| *source != address) {
            // An unmapped broker needs its own address back from whichever is mapped to it.
            if clashing.insert(source) {
                disputed.push(source);
            }
        }
    }
    clashing
}

/// Returns the view without its effect on clashing brokers, or `None` if there are none.
pub(super) fn without_clashes(table: &RouteInfo, view: &AddressView) -> Option<AddressView> {
    let clashing = clashing(table, view);
    (!clashing.is_empty()).then(|| {
        let mut safe = view.clone();
        safe.addresses.retain(|from, to| !(from.starts_with(MASTER_PREFIX) && clashing.contains(to)));
        safe.addresses.extend(clashing.into_iter().map(|address| (address.clone(), address.clone())));
        safe
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namesrv::health::tests::Fleet;

    /// Returns what clients get for `a:1`, `a:2`, `b:1` and `b:2`.
    fn served(mappings: &[(&str, &str)]) -> [Name; 4] {
        let addresses = mappings.iter().map(|(from, to)| ((*from).into(), (*to).into())).collect();
        let view = AddressView { networks: Vec::new(), addresses };
        let view = without_clashes(&Fleet::new().table, &view).unwrap_or(view);
        ["a:1", "a:2", "b:1", "b:2"].map(|address| view.map(&address.into()))
    }

    #[test]
    fn no_broker_is_served_at_the_fixed_address_of_a_master() {
        assert_eq!(served(&[("master@a", "x:1"), ("b", "x")]), ["a:1", "a:2", "b:1", "x:2"]);
        let view =
            AddressView { networks: Vec::new(), addresses: [("master@a".into(), "b:1".into())].into() };
        assert_eq!(without_clashes(&Fleet::new().table, &view).unwrap().master("a"), None);
    }

    #[test]
    fn no_two_brokers_are_served_at_one_address() {
        assert_eq!(served(&[("a", "b"), ("b", "a")]), ["b:1", "b:2", "a:1", "a:2"]);
        assert_eq!(served(&[("a", "x"), ("b:1", "x:1")]), ["a:1", "x:2", "b:1", "b:2"]);
        assert_eq!(served(&[("a:1", "b:1")]), ["a:1", "a:2", "b:1", "b:2"]);
        assert_eq!(served(&[("a:1", "b:1"), ("a:2", "a:1"), ("b:2", "x:1")]), ["a:1", "a:2", "b:1", "x:1"]);
    }
}
