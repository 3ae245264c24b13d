//! Large leaves. In the table's own tests, they have only three rows.

use super::*;
use crate::command::QueueConfig;
use crate::route_info::topics::queue_data::QueueDataPool;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Default)]
struct Modeled {
    leaf: Leaf,
    model: BTreeMap<Name, (Position, Vec<QueueDataId>)>,
    pool: QueueDataPool,
    edits: Edits,
}

impl Modeled {
    fn with_rows(rows: usize) -> Self {
        let mut modeled = Self::default();
        modeled.set((0..rows).map(|row| (row, 2)).collect());
        modeled
    }

    /// Gives each row that many ids, of a value that no other row has.
    fn set(&mut self, lengths: BTreeMap<usize, usize>) {
        let names: Vec<Name> = lengths.keys().map(|row| format!("{row:04}").into()).collect();
        self.leaf = self.leaf.updated(&Vec::from_iter(&names), &mut self.edits, |name, old, new| {
            assert_eq!(old, self.model.remove(name).unwrap_or_default().1);
            let queue = QueueConfig { read: self.pool.len() as i32, write: 0, perm: 0, sys_flag: 0 };
            let ids = vec![self.pool.acquire(name, queue, 1); lengths[&name.parse().unwrap()]];
            let version = Position { index: self.pool.len() as u64, number: 1 };
            new.extend(&ids);
            self.model.extend((!ids.is_empty()).then(|| (name.clone(), (version, ids))));
            version
        });
        let rows = self.leaf.rows().map(|row| (row.name.clone(), (row.version, row.ids.to_vec())));
        assert_eq!(Vec::from_iter(rows), Vec::from_iter(self.model.clone()));
        assert_eq!(self.leaf.pairs(), self.model.values().map(|(_, ids)| ids.len()).sum::<usize>());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_leaf_matches_a_plain_map(
        rows in 508..515usize,
        steps in vec(btree_map(0..514usize, prop_oneof![1 => Just(0usize), 200 => 1..5usize], 1..30), 1..30),
    ) {
        let mut modeled = Modeled::with_rows(rows);
        steps.into_iter().for_each(|step| modeled.set(step));
    }
}

#[test]
fn the_base_is_shared_until_a_quarter_of_the_rows_have_changed() {
    let mut modeled = Modeled::with_rows(128);
    let base = Arc::clone(&modeled.leaf.base);
    for row in 96..128 {
        modeled.set([(row, 3)].into());
    }
    assert!(Arc::ptr_eq(&base, &modeled.leaf.base));
    modeled.set([(0, 3)].into());
    assert!(modeled.leaf.patch.ids.is_empty() && Arc::ptr_eq(&base.names, &modeled.leaf.base.names));
}

#[test]
fn repeated_changes_of_one_row_keep_the_patch_small() {
    // The second leaf would allow more rows in its patch than a byte can count.
    for (rows, ids) in [(512, 1_000), (1_100, 1)] {
        let mut modeled = Modeled::with_rows(rows);
        for _ in 0..300 {
            modeled.set([(7, ids)].into());
            assert!(modeled.leaf.patch.ids.len() <= modeled.leaf.pairs());
        }
    }
}
