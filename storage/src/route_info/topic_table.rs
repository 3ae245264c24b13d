//! The topic table: a persistent B+ tree from topic name to version and queue data ids.
//!
//! Readers always hold the previous tables, so a change copies every node that it touches, and one
//! registration touches most leaves. A leaf therefore stores its rows as plain numbers in flat arrays, which
//! are copied without updating a reference count per row. Changes are applied in sorted batches, so each node
//! is copied once.
//!
//! Nodes are split when they overflow and dropped when they become empty, but never merged.

use super::Topic;
use super::queue_data::QueueDataId;
use super::sorted_names::SortedNames;
use crate::Position;
use crate::command::Name;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

// Both limits are low in tests, so that small tables are deep trees.
/// Maximum rows in a leaf.
const ROWS_MAX: usize = if cfg!(test) { 3 } else { 128 };
/// Maximum children of a branch.
const CHILDREN_MAX: usize = if cfg!(test) { 3 } else { 32 };

#[derive(Debug, Clone, Default)]
pub(super) struct TopicTable {
    root: Arc<Node>,
    totals: Totals,
}

/// Sums over all rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) topics: usize,
    pub(super) name_bytes: usize,
    /// (Topic, broker group) pairs.
    pub(super) pairs: usize,
}

/// One topic, borrowed from its leaf.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row<'a> {
    pub(super) name: &'a Name,
    pub(super) version: Position,
    /// Sorted by broker name, and never empty.
    pub(super) ids: &'a [QueueDataId],
}

#[derive(Debug, Clone)]
enum Node {
    Leaf(Leaf),
    Branch(Branch),
}

#[derive(Debug, Clone)]
struct Branch {
    /// The lower bound of the names in each child but the first.
    bounds: Arc<SortedNames>,
    children: Vec<Arc<Node>>,
}

/// A node and the lower bound of its names. The first node in a list needs no bound.
type Child = (Name, Arc<Node>);

#[derive(Debug, Clone, Default)]
pub(super) struct Leaf {
    /// Shared with the previous leaf unless a topic was added or removed.
    names: Arc<SortedNames>,
    /// One per name.
    heads: Box<[RowHead]>,
    /// The ids of all rows, concatenated.
    ids: Box<[QueueDataId]>,
    /// The rows in the form of the deprecated accessors, built on first use.
    pub(super) expanded: OnceLock<Box<[Topic]>>,
}

/// A row's version and the end offset of its ids. The version is unpacked to avoid padding.
#[derive(Debug, Clone, Copy)]
struct RowHead {
    index: u64,
    number: u32,
    end: u32,
}

impl Default for Node {
    fn default() -> Self {
        Self::Leaf(Leaf::default())
    }
}

impl TopicTable {
    pub(super) fn totals(&self) -> Totals {
        self.totals
    }

    /// Estimates the bytes that are copied to update this many scattered rows.
    pub(super) fn bytes_copied_by(&self, rows: usize) -> usize {
        let Totals { topics, pairs, .. } = self.totals;
        let row_bytes = size_of::<RowHead>() + size_of::<QueueDataId>() * pairs / topics.max(1);
        rows.saturating_mul(ROWS_MAX).min(topics) * row_bytes
    }

    pub(super) fn get(&self, name: &str) -> Option<Row<'_>> {
        self.leaf_for(name).get(name)
    }

    /// Returns the only leaf that may contain `name`.
    pub(super) fn leaf_for(&self, name: &str) -> &Leaf {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf,
                Node::Branch(branch) => {
                    let index = branch.bounds.search(name).map_or_else(|index| index, |index| index + 1);
                    node = &branch.children[index];
                }
            }
        }
    }

    /// Returns a lookup function for names in ascending order, which stays in a leaf for as long as it can.
    pub(super) fn ascending_lookup<'a>(&'a self) -> impl FnMut(&Name) -> Option<Row<'a>> {
        let mut current: Option<&Leaf> = None;
        move |name| {
            let same = current.filter(|leaf| leaf.names.last().is_some_and(|last| name <= last));
            current.insert(same.unwrap_or_else(|| self.leaf_for(name))).get(name)
        }
    }

    /// Returns all leaves, in name order.
    pub(super) fn leaves(&self) -> impl Iterator<Item = &Leaf> {
        let mut stack = vec![&*self.root];
        std::iter::from_fn(move || {
            loop {
                match stack.pop()? {
                    Node::Leaf(leaf) => return Some(leaf),
                    Node::Branch(branch) => stack.extend(branch.children.iter().rev().map(Arc::as_ref)),
                }
            }
        })
    }

    /// Returns all rows, in name order.
    pub(super) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.leaves().flat_map(Leaf::rows)
    }

    /// Inserts, replaces or removes the rows of `names`, which must be sorted and distinct.
    ///
    /// `rewrite` is called once per name, in order, with its index in `names` and the row's ids, which are
    /// empty for an unknown topic. It appends the new ids to its third argument and returns the new version.
    /// A row without ids is removed.
    pub(super) fn update(
        &mut self,
        names: &[&Name],
        mut rewrite: impl FnMut(usize, &[QueueDataId], &mut Vec<QueueDataId>) -> Position,
    ) {
        if names.is_empty() {
            return;
        }
        let mut batch = Batch { rewrite: &mut rewrite, next: 0, totals: &mut self.totals };
        let mut siblings = update_node(&mut self.root, names, &mut batch);
        while !siblings.is_empty() {
            let mut children = vec![(Name::default(), Arc::clone(&self.root))];
            children.append(&mut siblings);
            siblings = replace_with_first(&mut self.root, split_branch(&children));
        }
    }
}

type Rewrite<'a> = dyn FnMut(usize, &[QueueDataId], &mut Vec<QueueDataId>) -> Position + 'a;

/// The state of one [`TopicTable::update`].
struct Batch<'a> {
    rewrite: &'a mut Rewrite<'a>,
    /// The index of the next name.
    next: usize,
    totals: &'a mut Totals,
}

/// Updates a subtree. If its root overflows, returns the new siblings that follow it. An empty subtree
/// becomes an empty leaf.
fn update_node(node: &mut Arc<Node>, names: &[&Name], batch: &mut Batch<'_>) -> Vec<Child> {
    if let Node::Leaf(leaf) = &**node {
        let leaf = leaf.updated(names, batch);
        if leaf.names.len() > ROWS_MAX {
            return replace_with_first(node, leaf.split());
        }
        *node = Arc::new(Node::Leaf(leaf));
    } else if let Node::Branch(branch) = Arc::make_mut(node)
        && let Some(children) = branch.update(names, batch)
    {
        return replace_with_first(node, split_branch(&children));
    }
    Vec::new()
}

/// Stores the first of `nodes` in `node`, or an empty leaf if there is none, and returns the others.
fn replace_with_first(node: &mut Arc<Node>, nodes: Vec<Child>) -> Vec<Child> {
    let mut nodes = nodes.into_iter();
    *node = nodes.next().map(|(_, first)| first).unwrap_or_default();
    nodes.collect()
}

/// Divides `len` items evenly among as few nodes as possible.
fn even_ranges(len: usize, per_node_max: usize) -> impl Iterator<Item = Range<usize>> {
    let nodes = len.div_ceil(per_node_max);
    (0..nodes).map(move |node| node * len / nodes..(node + 1) * len / nodes)
}

fn split_branch(children: &[Child]) -> Vec<Child> {
    let branch = |range: Range<usize>| {
        let (mut bounds, children): (Vec<_>, _) = children[range].iter().cloned().unzip();
        let lower_bound = bounds.remove(0);
        (lower_bound, Arc::new(Node::Branch(Branch { bounds: Arc::new(SortedNames::new(bounds)), children })))
    };
    even_ranges(children.len(), CHILDREN_MAX).map(branch).collect()
}

impl Node {
    fn is_empty(&self) -> bool {
        matches!(self, Self::Leaf(leaf) if leaf.names.is_empty())
    }
}

impl Branch {
    /// Updates the children in place. If any was split or emptied, returns the new list of children.
    fn update(&mut self, mut names: &[&Name], batch: &mut Batch<'_>) -> Option<Vec<Child>> {
        let mut splits = Vec::new();
        let mut is_reshaped = false;
        for (index, child) in self.children.iter_mut().enumerate() {
            let count = match self.bounds.get(index) {
                Some(next) => names.iter().take_while(|name| **name < next).count(),
                None => names.len(),
            };
            let Some(own) = names.split_off(..count).filter(|own| !own.is_empty()) else { continue };
            let siblings = update_node(child, own, batch);
            is_reshaped |= child.is_empty() || !siblings.is_empty();
            splits.extend(siblings.into_iter().map(|sibling| (index, sibling)));
        }
        is_reshaped.then(|| {
            let bounds = std::iter::once(Name::default()).chain(self.bounds.iter().cloned());
            let old = bounds.zip(self.children.drain(..)).enumerate();
            let mut all: Vec<_> = old.chain(splits).collect();
            // The sort is stable, so new siblings follow the child that they were split from.
            all.sort_by_key(|(index, _)| *index);
            all.into_iter().map(|(_, child)| child).filter(|(_, node)| !node.is_empty()).collect()
        })
    }
}

impl Leaf {
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.names.search(name).ok()
    }

    fn get(&self, name: &str) -> Option<Row<'_>> {
        Some(self.row(self.position(name)?))
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.names.len()).map(|index| self.row(index))
    }

    fn row(&self, index: usize) -> Row<'_> {
        let head = self.heads[index];
        Row {
            name: &self.names[index],
            version: Position { index: head.index, number: head.number },
            ids: &self.ids[self.offset(index)..head.end as usize],
        }
    }

    /// Returns the offset in `ids` at which the row at `index` starts.
    fn offset(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |previous| self.heads[previous].end as usize)
    }

    /// Returns a copy with the rows of `names` rewritten. It may overflow.
    fn updated(&self, names: &[&Name], batch: &mut Batch<'_>) -> Self {
        let mut new = LeafBuilder::new(self, self.heads.len() + names.len(), self.ids.len() + names.len());
        // The rows of `self` before this index have been copied or rewritten.
        let mut done = 0;
        for &name in names {
            let found = self.names.search_from(done, name);
            let index = found.unwrap_or_else(|index| index);
            new.copy_rows(done..index);
            let old = if found.is_ok() { self.row(index).ids } else { &[] };
            done = index + usize::from(found.is_ok());

            let start = new.ids.len();
            let version = (batch.rewrite)(batch.next, old, &mut new.ids);
            batch.next += 1;
            let pairs = new.ids.len() - start;
            batch.totals.replace(name, old.len(), pairs);
            if found.is_ok() != (pairs > 0) {
                new.unshare_names(index);
            }
            if pairs > 0 {
                new.end_row(name, version);
            }
        }
        new.copy_rows(done..self.names.len());
        new.finish()
    }

    fn split(&self) -> Vec<Child> {
        let part = |rows: Range<usize>| {
            let mut part =
                LeafBuilder::new(self, rows.len(), self.offset(rows.end) - self.offset(rows.start));
            part.unshare_names(0);
            part.copy_rows(rows.clone());
            (self.names[rows.start].clone(), Arc::new(Node::Leaf(part.finish())))
        };
        even_ranges(self.names.len(), ROWS_MAX).map(part).collect()
    }
}

impl Totals {
    /// Accounts for a row that goes from `before` to `after` broker groups. Zero means that there is no row.
    pub(super) fn replace(&mut self, name: &Name, before: usize, after: usize) {
        let (existed, exists) = (usize::from(before > 0), usize::from(after > 0));
        self.topics = self.topics + exists - existed;
        self.name_bytes = self.name_bytes + exists * name.len() - existed * name.len();
        self.pairs = self.pairs + after - before;
    }
}

/// Builds a leaf from new rows and rows of `source`.
struct LeafBuilder<'a> {
    source: &'a Leaf,
    /// `None` while the names are those of `source`.
    names: Option<Vec<Name>>,
    heads: Vec<RowHead>,
    ids: Vec<QueueDataId>,
}

impl<'a> LeafBuilder<'a> {
    fn new(source: &'a Leaf, rows: usize, ids: usize) -> Self {
        Self { source, names: None, heads: Vec::with_capacity(rows), ids: Vec::with_capacity(ids) }
    }

    /// Switches to a separate list of names, given that the first `rows` of the source have been added.
    fn unshare_names(&mut self, rows: usize) {
        self.names.get_or_insert_with(|| self.source.names[..rows].to_vec());
    }

    fn copy_rows(&mut self, rows: Range<usize>) {
        let source = self.source;
        let (from, to) = (source.offset(rows.start), source.offset(rows.end));
        let shift = to_offset(self.ids.len()).wrapping_sub(to_offset(from));
        let shifted = |head: &RowHead| RowHead { end: head.end.wrapping_add(shift), ..*head };
        self.heads.extend(source.heads[rows.clone()].iter().map(shifted));
        self.ids.extend_from_slice(&source.ids[from..to]);
        if let Some(names) = &mut self.names {
            names.extend_from_slice(&source.names[rows]);
        }
    }

    /// Completes a row whose ids have been appended.
    fn end_row(&mut self, name: &Name, Position { index, number }: Position) {
        self.heads.push(RowHead { index, number, end: to_offset(self.ids.len()) });
        if let Some(names) = &mut self.names {
            names.push(name.clone());
        }
    }

    fn finish(self) -> Leaf {
        Leaf {
            names: self
                .names
                .map_or_else(|| Arc::clone(&self.source.names), |names| Arc::new(SortedNames::new(names))),
            heads: self.heads.into(),
            ids: self.ids.into(),
            expanded: OnceLock::new(),
        }
    }
}

/// A leaf holds a few rows plus part of one command, which is far fewer than 2³² ids.
fn to_offset(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}
