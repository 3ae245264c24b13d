//! A leaf of the topic table.
//!
//! One registration changes a few rows in most leaves, and readers hold the previous ones. Copying each leaf would
//! make a registration cost as much as the whole table. A leaf therefore shares a *base* with its predecessors, and
//! owns only a *patch* of the rows that have changed since. A patch that has grown large is merged into a new base.

use super::Topic;
use super::queue_data::QueueDataId;
use super::sorted_names::{SortedNames, touch};
use crate::Position;
use crate::command::Name;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// The size of a row without its name and ids.
pub(super) const ROW_BYTES: usize = size_of::<RowHead>();
/// At most one in this many rows is patched. That bounds both the copying and the outdated rows in the base.
const ROWS_PER_PATCHED_ROW: usize = 4;

/// One topic, borrowed from its leaf.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row<'a> {
    pub(super) name: &'a Name,
    pub(super) version: Position,
    /// Sorted by broker name, and never empty.
    pub(super) ids: &'a [QueueDataId],
}

#[derive(Debug, Clone, Default)]
pub(super) struct Leaf {
    base: Arc<Base>,
    /// One bit for each row that `patch` replaces.
    patched: u128,
    patch: Rows,
    /// The rows in the form of the deprecated accessors, built on first use.
    pub(super) expanded: OnceLock<Box<[Topic]>>,
}

#[derive(Debug, Default)]
struct Base {
    /// Shared with the previous base unless a topic was added or removed.
    names: Arc<SortedNames>,
    /// One per name.
    rows: Rows,
}

/// Rows as plain numbers in flat arrays, which are copied without updating a reference count per row.
#[derive(Debug, Clone, Default)]
struct Rows {
    heads: Vec<RowHead>,
    /// The ids of all rows, concatenated.
    ids: Vec<QueueDataId>,
}

/// A row's version and the end offset of its ids. The version is unpacked to avoid padding.
#[derive(Debug, Clone, Copy)]
struct RowHead {
    index: u64,
    number: u32,
    end: u32,
}

/// Scratch space for [`Leaf::updated`].
#[derive(Default)]
pub(super) struct Edits {
    /// For each name, the old rows that it replaces: one or none.
    places: Vec<Range<usize>>,
    /// For each name, its new row. An empty one is removed.
    rows: Rows,
    /// The rows of the new leaf. They are collected here, so that the leaf allocates exactly what it needs.
    merged: Rows,
}

impl Leaf {
    fn new(names: Arc<SortedNames>, rows: Rows) -> Self {
        Self {
            base: Arc::new(Base { names, rows }),
            patched: 0,
            patch: Rows::default(),
            expanded: OnceLock::new(),
        }
    }

    pub(super) fn names(&self) -> &SortedNames {
        &self.base.names
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.names().search(name).ok()
    }

    pub(super) fn get(&self, name: &str) -> Option<Row<'_>> {
        Some(self.row(self.position(name)?))
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.names().len()).map(|index| self.row(index))
    }

    fn row(&self, index: usize) -> Row<'_> {
        let (rows, at) = if self.patched & bit(index) == 0 {
            (&self.base.rows, index)
        } else {
            (&self.patch, self.patched_before(index))
        };
        let head = rows.heads[at];
        Row {
            name: &self.names()[index],
            version: Position { index: head.index, number: head.number },
            ids: rows.ids(at),
        }
    }

    fn patched_before(&self, index: usize) -> usize {
        (self.patched & bit(index).wrapping_sub(1)).count_ones() as usize
    }

    /// Returns a leaf with the rows of `names` rewritten, as [`super::topic_table::TopicTable::update`] describes.
    /// It may have any number of rows.
    pub(super) fn updated(
        &self,
        names: &[&Name],
        edits: &mut Edits,
        mut rewrite: impl FnMut(&Name, &[QueueDataId], &mut Vec<QueueDataId>) -> Position,
    ) -> Self {
        edits.places.clear();
        edits.rows.clear();
        let (mut done, mut patched, mut keeps_names) = (0, self.patched, true);
        for (edit, name) in names.iter().enumerate() {
            let found = self.names().search_from(done, name);
            let index = found.unwrap_or_else(|index| index);
            done = index + usize::from(found.is_ok());
            let old = if found.is_ok() { self.row(index).ids } else { &[] };
            let version = rewrite(name, old, &mut edits.rows.ids);
            edits.rows.end_row(version);
            edits.places.push(index..done);
            keeps_names &= found.is_ok() && !edits.rows.ids(edit).is_empty();
            patched |= bit(index);
        }
        let len = self.names().len();
        let is_small =
            len <= u128::BITS as usize && patched.count_ones() as usize <= len.div_ceil(ROWS_PER_PATCHED_ROW);
        if keeps_names && is_small {
            let patch = edits.merge(len, |rows, to| {
                to.append(&self.patch, self.patched_before(rows.start)..self.patched_before(rows.end))
            });
            return Self { base: Arc::clone(&self.base), patched, patch, expanded: OnceLock::new() };
        }
        let names = if keeps_names {
            Arc::clone(&self.base.names)
        } else {
            Arc::new(edits.merge_names(self.names(), names))
        };
        Self::new(names, edits.merge(len, |rows, to| self.copy(rows, to)))
    }

    /// Returns a leaf with only these rows.
    pub(super) fn part(&self, rows: Range<usize>) -> Self {
        let mut part = Rows::default();
        self.copy(rows.clone(), &mut part);
        Self::new(Arc::new(SortedNames::new(self.names()[rows].to_vec())), part)
    }

    /// Appends the current value of each row.
    fn copy(&self, rows: Range<usize>, to: &mut Rows) {
        let mut done = rows.start;
        let mut patched = self.patched & !bit(rows.start).wrapping_sub(1);
        while patched != 0 && (patched.trailing_zeros() as usize) < rows.end {
            let index = patched.trailing_zeros() as usize;
            let at = self.patched_before(index);
            to.append(&self.base.rows, done..index);
            to.append(&self.patch, at..at + 1);
            patched ^= bit(index);
            done = index + 1;
        }
        to.append(&self.base.rows, done..rows.end);
    }
}

/// Reads into the CPU cache what an update of these names in these leaves will need.
///
/// Updating one leaf after another waits for memory at each pointer. Each loop here follows one pointer in all
/// leaves, so that the waits overlap.
pub(super) fn preload<'a>(leaves: impl Iterator<Item = (&'a Leaf, &'a [&'a Name])>) {
    let leaves: Vec<_> =
        leaves.filter(|(leaf, names)| names.len() * ROWS_PER_PATCHED_ROW <= leaf.names().len()).collect();
    for (leaf, _) in &leaves {
        leaf.names().preload();
        touch(&leaf.patch.heads);
        touch(&leaf.patch.ids);
    }
    let mut places = Vec::with_capacity(leaves.iter().map(|(_, names)| names.len()).sum());
    for (leaf, names) in leaves {
        places.extend(names.iter().filter_map(|name| Some((&leaf.base.rows, leaf.position(name)?))));
    }
    let rows: Vec<_> = places.iter().map(|(rows, index)| rows.ids(*index)).collect();
    rows.into_iter().for_each(touch);
}

/// Returns a row's bit in [`Leaf::patched`], or zero if there is none for it.
fn bit(index: usize) -> u128 {
    if index < u128::BITS as usize { 1 << index } else { 0 }
}

impl Edits {
    /// Returns the new rows, and between them what `keep` appends for each untouched range of the `len` old ones.
    fn merge(&mut self, len: usize, keep: impl Fn(Range<usize>, &mut Rows)) -> Rows {
        self.merged.clear();
        let mut done = 0;
        for (edit, place) in self.places.iter().enumerate() {
            keep(done..place.start, &mut self.merged);
            if !self.rows.ids(edit).is_empty() {
                self.merged.append(&self.rows, edit..edit + 1);
            }
            done = place.end;
        }
        keep(done..len, &mut self.merged);
        self.merged.clone()
    }

    fn merge_names(&self, old: &[Name], edited: &[&Name]) -> SortedNames {
        let mut names =
            Vec::with_capacity(old.len() + self.places.iter().filter(|place| place.is_empty()).count());
        let mut done = 0;
        for (edit, place) in self.places.iter().enumerate() {
            names.extend_from_slice(&old[done..place.start]);
            if !self.rows.ids(edit).is_empty() {
                names.push(edited[edit].clone());
            }
            done = place.end;
        }
        names.extend_from_slice(&old[done..]);
        SortedNames::new(names)
    }
}

impl Rows {
    fn ids(&self, index: usize) -> &[QueueDataId] {
        &self.ids[self.offset(index)..self.offset(index + 1)]
    }

    /// Returns the offset in `ids` at which the row at `index` starts.
    fn offset(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |previous| self.heads[previous].end as usize)
    }

    fn append(&mut self, source: &Self, rows: Range<usize>) {
        if rows.is_empty() {
            return;
        }
        let (from, to) = (source.offset(rows.start), source.offset(rows.end));
        let shift = to_offset(self.ids.len()).wrapping_sub(to_offset(from));
        let shifted = |head: &RowHead| RowHead { end: head.end.wrapping_add(shift), ..*head };
        self.heads.extend(source.heads[rows].iter().map(shifted));
        self.ids.extend_from_slice(&source.ids[from..to]);
    }

    /// Completes a row whose ids have been appended.
    fn end_row(&mut self, Position { index, number }: Position) {
        self.heads.push(RowHead { index, number, end: to_offset(self.ids.len()) });
    }

    fn clear(&mut self) {
        self.heads.clear();
        self.ids.clear();
    }
}

/// A leaf holds a few rows plus part of one command, which is far fewer than 2³² ids.
fn to_offset(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
