//! Tests for the cost estimate of a change.

use super::world::{Reg, World, asked};
use crate::Change;
use crate::command::{DeleteTopic, PutKv, SetWritePermission};

#[test]
fn small_command_touching_many_topics_is_expensive() {
    const TOPICS: usize = 3_000;
    let names: Vec<String> = (0..TOPICS).map(|number| format!("t{number}")).collect();
    let topics: Vec<(&str, i32)> = names.iter().map(|name| (name.as_str(), 4)).collect();
    let mut w = World::default();
    w.reg(Reg::new("c", "b", 0, "a0").topics(&topics));
    let rows = |change| w.table.rows_touched(&change);
    let few = [("t1", 5)];
    for expensive in [
        asked("c", "b", "a0"),
        Change::SetWritePermission(SetWritePermission { broker: "b".into(), writable: false }),
        // The address moves to another group, or the group loses its master.
        Reg::new("c", "other", 0, "a0").topics(&few).change(),
        Reg::new("c", "b", 1, "a0").topics(&few).change(),
    ] {
        assert!(rows(expensive) >= TOPICS);
    }
    let put = PutKv { namespace: "n".into(), key: "k".into(), value: None };
    assert_eq!(rows(Change::PutKv(put)), 1);
    let delete = Change::DeleteTopic(DeleteTopic { topic: "t1".into(), cluster: None });
    for cheap in [Reg::new("c", "b", 0, "a0").topics(&few).change(), delete] {
        assert!(rows(cheap) <= 2);
    }
}
