//! A sorted list of names that is fast to search.

use crate::command::Name;
use crate::name_order::{KEY_BYTES, key};
use std::hint::black_box;
use std::ops::Deref;

/// Sorted, distinct names. A search compares keys of the bytes after the common prefix, and reads few of the names.
#[derive(Debug, Default)]
pub(in crate::route_info) struct SortedNames {
    names: Box<[Name]>,
    /// The prefix that all names share.
    prefix: Box<[u8]>,
    /// One per name; see [`key`].
    keys: Box<[u64]>,
}

/// A search first compares every `STRIDE`th key. Unlike in a binary search, those reads do not depend on each
/// other, so their cache misses overlap.
const STRIDE: usize = 16;

/// Reads each cache line of `items`.
pub(super) fn touch<T: Copy>(items: &[T]) {
    const LINE_BYTES: usize = 64;
    for line in items.chunks(LINE_BYTES / size_of::<T>()) {
        black_box(line[0]);
    }
    black_box(items.last().copied());
}

impl SortedNames {
    pub(in crate::route_info) fn new(names: Vec<Name>) -> Self {
        let prefix_len = names
            .first()
            .zip(names.last())
            .map_or(0, |(first, last)| first.bytes().zip(last.bytes()).take_while(|(a, b)| a == b).count());
        let keys = names.iter().map(|name| key(&name.as_bytes()[prefix_len..])).collect();
        let prefix = names.first().map(|first| first.as_bytes()[..prefix_len].into()).unwrap_or_default();
        Self { names: names.into(), prefix, keys }
    }

    /// Reads into the CPU cache what a search needs.
    pub(super) fn preload(&self) {
        touch(&self.prefix);
        touch(&self.keys);
    }

    /// Like [`slice::binary_search`].
    pub(in crate::route_info) fn search(&self, name: &str) -> Result<usize, usize> {
        self.search_by(name, |wanted| {
            let strides =
                self.keys.iter().skip(STRIDE - 1).step_by(STRIDE).filter(|key| **key < wanted).count();
            let stride = self.keys.iter().skip(strides * STRIDE).take(STRIDE);
            strides * STRIDE + stride.filter(|key| **key < wanted).count()
        })
    }

    /// Like [`Self::search`], but scans forward from index `from`. The name must sort after all names before that index,
    /// and should be close to it.
    pub(super) fn search_from(&self, from: usize, name: &str) -> Result<usize, usize> {
        self.search_by(name, |wanted| {
            let (strides, _) = self.keys[from..].as_chunks::<STRIDE>();
            let start = from + STRIDE * strides.iter().take_while(|keys| keys[STRIDE - 1] < wanted).count();
            start + self.keys[start..].iter().take(STRIDE).filter(|key| **key < wanted).count()
        })
    }

    /// Searches for `name`. Given its key, `first_candidate` returns the index of the first key that is not smaller.
    fn search_by(&self, name: &str, first_candidate: impl FnOnce(u64) -> usize) -> Result<usize, usize> {
        let Some(rest) = name.as_bytes().strip_prefix(&*self.prefix) else {
            return Err(if *name.as_bytes() < *self.prefix { 0 } else { self.names.len() });
        };
        let wanted = key(rest);
        let start = first_candidate(wanted);
        let ties = self.keys[start..].iter().take_while(|key| **key == wanted).count();
        if rest.len() <= KEY_BYTES {
            return if ties > 0 { Ok(start) } else { Err(start) };
        }
        let found = self.names[start..start + ties].binary_search_by(|other| other.as_str().cmp(name));
        found.map(|index| start + index).map_err(|index| start + index)
    }
}

impl Deref for SortedNames {
    type Target = [Name];

    fn deref(&self) -> &[Name] {
        &self.names
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    /// Prefixes of each other, zero bytes, ties beyond the key, and characters that share their first byte.
    const NAME: &str = "(|topic-|topic-0123456789)[\0aéè]{0,3}";

    proptest! {
        #[test]
        fn search_agrees_with_binary_search(
            names in prop_oneof![btree_set(NAME, 0..40), btree_set("topic-0123[0-9]{0,9}", 0..40)],
            others in prop::collection::vec(NAME, 8),
        ) {
            let sorted = SortedNames::new(names.iter().map(Name::from).collect());
            for name in names.iter().chain(&others) {
                let expected = sorted.binary_search(&Name::from(name));
                prop_assert_eq!(sorted.search(name), expected);
                prop_assert_eq!(sorted.search_from(expected.unwrap_or_else(|index| index) / 2, name), expected);
            }
        }
    }
}
