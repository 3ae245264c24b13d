//! Orders names by integers made from their bytes. Topics share long prefixes, and long names are stored on the
//! heap, so comparing the names themselves is slow.

use crate::command::Name;

/// The number of leading bytes that a key holds.
pub(crate) const KEY_BYTES: usize = 7;

/// Packs the leading bytes, padded with zeros, and the capped length into an integer. Keys that differ order
/// like the bytes. Equal keys mean equal bytes, unless there are more than [`KEY_BYTES`].
#[inline]
pub(crate) fn key(bytes: &[u8]) -> u64 {
    let head =
        (0..KEY_BYTES).fold(0, |key, index| key << 8 | u64::from(bytes.get(index).copied().unwrap_or(0)));
    head << 8 | bytes.len().min(KEY_BYTES + 1) as u64
}

/// Sorts by name and removes duplicates. As in a Java map, the last occurrence wins.
pub fn sorted_by_name<T>(items: &[T], name: impl Fn(&T) -> &Name) -> Vec<&T> {
    if items.is_sorted_by(|a, b| name(a) < name(b)) {
        return items.iter().collect();
    }
    let names: Vec<_> = items.iter().map(|item| name(item).as_bytes()).collect();
    distinct_order(&names).map(|index| &items[index]).collect()
}

/// Returns the index of each name's last occurrence, in name order.
fn distinct_order(names: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
    const DUPLICATE: usize = usize::MAX;
    let mut order: Vec<(u64, usize)> = (0..names.len()).map(|index| (0, index)).collect();
    // Ranges of `order`, each with the number of bytes that its names share. Recursion would be as deep as
    // a name is long.
    let mut unsorted = vec![(0..names.len(), 0)];
    while let Some((range, shared)) = unsorted.pop() {
        let mut start = range.start;
        let part = &mut order[range];
        part.iter_mut().for_each(|(next, index)| *next = key(&names[*index][shared..]));
        part.sort_unstable_by_key(|(next, _)| *next);
        for ties in part.chunk_by_mut(|a, b| a.0 == b.0) {
            let range = start..start + ties.len();
            start = range.end;
            if ties.len() == 1 {
                continue;
            }
            if names[ties[0].1].len() > shared + KEY_BYTES {
                unsorted.push((range, shared + KEY_BYTES));
            } else {
                ties.sort_unstable();
                ties[..range.len() - 1].fill((0, DUPLICATE));
            }
        }
    }
    order.into_iter().map(|(_, index)| index).filter(|index| *index != DUPLICATE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn numbered(names: &[String]) -> Vec<(Name, usize)> {
        names.iter().map(Name::from).zip(0..).collect()
    }

    proptest! {
        /// The names are prefixes of each other, have zero bytes, and end on both sides of a key's last byte.
        #[test]
        fn order_is_that_of_a_map(names in prop::collection::vec("(|topic|topic-012345)[\0aé]{0,4}", 0..80)) {
            let items = numbered(&names);
            let map: BTreeMap<_, _> = items.iter().map(|item| (&item.0, item)).collect();
            prop_assert_eq!(sorted_by_name(&items, |(name, _)| name), Vec::from_iter(map.into_values()));
        }
    }

    #[test]
    fn very_long_names_do_not_overflow_the_stack() {
        let items = numbered(&["b", "a", "b"].map(|last| "x".repeat(1 << 20) + last));
        let numbers: Vec<_> = sorted_by_name(&items, |(name, _)| name).iter().map(|item| item.1).collect();
        assert_eq!(numbers, [1, 2]);
    }
}
