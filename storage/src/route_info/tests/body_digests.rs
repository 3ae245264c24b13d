//! Tests for registration digests.

use super::hostile::{honest_registration, other_change, resolve};
use super::world::{Reg, TWO, World, asked};
use crate::command::Registration;
use crate::route_info::{BrokerKey, RegistrationCheck, RouteInfo};
use crate::testing::snapshots::reloaded;
use crate::{Change, ClusterVersion, format};
use proptest::collection::vec;
use proptest::prelude::*;

fn is_known(table: &RouteInfo, r: &Registration, digest: u128) -> bool {
    table
        .unchanged_by(&BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() }, digest)
        .is_some()
}

fn with_digest(r: &Registration, digest: u128) -> Change {
    Change::RegisterBrokerWithDigest(Box::new(r.clone()), digest)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn request_with_known_digest_is_a_no_op(
        steps in vec((honest_registration(), any::<bool>(), prop::option::weighted(0.3, other_change())), 1..25),
    ) {
        let mut w = World::default();
        for (digest, (whole, as_difference, other)) in (0..).zip(&steps) {
            w.run(match w.table.check_registration(whole) {
                RegistrationCheck::Differs(difference) if *as_difference => with_digest(&difference, digest),
                _ => with_digest(whole, digest),
            });
            if let Some(other) = other {
                w.run(resolve(&w.table, other.clone()).change);
            }
            for (digest, (sent, ..)) in (0..).zip(&steps) {
                let changes = || w.table.check_registration(sent) != RegistrationCheck::Unchanged;
                prop_assert!(!(is_known(&w.table, sent, digest) && changes()), "{:?}", sent);
            }
        }
    }
}

#[test]
fn digest_survives_slave_registration_and_snapshot_but_not_removal() {
    let (master, slave) =
        (Reg::new("c", "b", 0, "m").topics(TWO).0, Reg::new("c", "b", 1, "s").topics(TWO).0);
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion::THIRD));
    assert!(w.table.check_version(&with_digest(&master, 7)).is_err());
    w.entry(vec![
        Change::RaiseClusterVersion(ClusterVersion::FOURTH),
        with_digest(&master, 7),
        with_digest(&slave, 8),
    ]);
    w.table = reloaded(&w.table);
    assert!(
        is_known(&w.table, &master, 7) && is_known(&w.table, &slave, 8) && !is_known(&w.table, &master, 8)
    );
    w.run(asked("c", "b", "m"));
    assert!(!is_known(&w.table, &master, 7));
    assert!(!is_known(&w.table, &slave, 8), "the slave may stand in for the master");
}

#[test]
fn golden_bytes() {
    let master = Registration::of_master("c".into(), "b".into(), "a".into());
    let change = with_digest(&master, 7);
    assert_eq!(
        format::encode("change", &change).unwrap(),
        b"\x01\x0e\x01c\x01b\0\x01a\0\0\0\0\0\0\0\0\0\0\0\x07"
    );
    let mut w = World { next: 4, ..World::default() };
    w.run(change);
    let stream = super::golden::plain(&w.table.chunks().next().unwrap().unwrap());
    let record = b"\x01\x12\x01c\x01a\x07\x05\0";
    assert!(stream.windows(record.len()).any(|bytes| bytes == record), "{stream:?}");
}
