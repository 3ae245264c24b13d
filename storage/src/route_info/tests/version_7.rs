//! What apply does differently from cluster version 7 on.

use super::world::{Reg, World};
use crate::command::Basis;
use crate::{Change, ClusterVersion};

fn at_version(version: u8) -> World {
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion(version)));
    w
}

fn master(broker: &str, address: &str) -> Reg {
    Reg::new("c", broker, 0, address).topics(&[("t", 4), ("u", 4)])
}

#[test]
fn absent_topics_of_a_master_are_dropped_without_the_setting() {
    for (version, id, route) in [(6, 0, "b:4/6"), (7, 1, "b:4/6"), (7, 0, "")] {
        let mut w = at_version(version);
        w.reg(master("b", "a0"));
        let mut removal = Reg::new("c", "b", id, &format!("a{id}")).topics(&[]);
        let group_version = w.table.group_version("b");
        removal.0.basis = Basis::Difference { group_version, topic_count: 0, absent: vec!["t".into()] };
        w.reg(removal);
        assert_eq!([w.route("t"), w.route("u")], [route, "b:4/6"]);
    }
}
