//! The topic table: a persistent B+ tree from topic name to version and queue data ids.
//!
//! Readers always hold the previous tables, so a change copies every node that it touches. Changes are applied
//! in sorted batches, so each node is copied once.
//!
//! Nodes are split when they overflow and dropped when they become empty, but never merged.

use super::leaf::{Edits, Leaf, ROW_BYTES, Row};
use super::queue_data::QueueDataId;
use super::sorted_names::SortedNames;
use crate::Position;
use crate::command::Name;
use std::ops::Range;
use std::sync::Arc;

// The limits are low in tests, so that small tables are deep trees.
/// Maximum rows in a leaf. A registration visits most leaves, and each visit costs cache misses and allocations.
const ROWS_MAX: usize = if cfg!(test) { 3 } else { 512 };
/// A leaf with more ids is split too, so that a new topic among wide rows copies little.
const PAIRS_MAX: usize = if cfg!(test) { 8 } else { 16 << 10 };
/// Maximum children of a branch.
const CHILDREN_MAX: usize = if cfg!(test) { 3 } else { 32 };

#[derive(Debug, Clone, Default)]
pub(in crate::route_info) struct TopicTable {
    root: Arc<Node>,
    totals: Totals,
}

/// Sums over all rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::route_info) struct Totals {
    pub(in crate::route_info) topics: usize,
    pub(in crate::route_info) name_bytes: usize,
    /// (Topic, broker group) pairs.
    pub(in crate::route_info) pairs: usize,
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

impl Default for Node {
    fn default() -> Self {
        Self::Leaf(Leaf::default())
    }
}

impl TopicTable {
    pub(in crate::route_info) fn totals(&self) -> Totals {
        self.totals
    }

    /// Estimates the most bytes that are copied to update this many scattered rows.
    pub(in crate::route_info) fn bytes_copied_by(&self, rows: usize) -> usize {
        let Totals { topics, pairs, .. } = self.totals;
        let row_bytes = ROW_BYTES + size_of::<QueueDataId>() * pairs / topics.max(1);
        rows.saturating_mul(rows_per_leaf(topics, pairs)).min(topics) * row_bytes
    }

    pub(in crate::route_info) fn get(&self, name: &str) -> Option<Row<'_>> {
        self.leaf_for(name).get(name)
    }

    /// Returns the only leaf that may contain `name`.
    pub(in crate::route_info) fn leaf_for(&self, name: &str) -> &Leaf {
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
    pub(in crate::route_info) fn ascending_lookup<'a>(&'a self) -> impl FnMut(&Name) -> Option<Row<'a>> {
        let mut previous: Option<(&Leaf, usize)> = None;
        move |name| {
            let same = previous.filter(|(leaf, _)| leaf.names().last().is_some_and(|last| name <= last));
            let (leaf, from) = same.unwrap_or_else(|| (self.leaf_for(name), 0));
            let found = leaf.names().search_from(from, name);
            previous = Some((leaf, found.unwrap_or_else(|index| index)));
            found.ok().map(|index| leaf.row(index))
        }
    }

    /// Returns all leaves, in name order.
    pub(in crate::route_info) fn leaves(&self) -> impl Iterator<Item = &Leaf> {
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
    pub(in crate::route_info) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.leaves().flat_map(Leaf::rows)
    }

    /// Inserts, replaces or removes the rows of `names`, which must be sorted and distinct.
    ///
    /// `rewrite` is called once per name, in order, with its index in `names` and the row's ids, which are
    /// empty for an unknown topic. It appends the new ids to its third argument and returns the new version.
    /// A row without ids is removed.
    pub(in crate::route_info) fn update(
        &mut self,
        names: &[&Name],
        mut rewrite: impl FnMut(usize, &[QueueDataId], &mut Vec<QueueDataId>) -> Position,
    ) {
        if names.is_empty() {
            return;
        }
        let mut batch =
            Batch { rewrite: &mut rewrite, next: 0, totals: &mut self.totals, edits: Edits::default() };
        let mut siblings = update_node(&mut self.root, names, &mut batch);
        while !siblings.is_empty() {
            let mut children = vec![(Name::default(), Arc::clone(&self.root))];
            children.append(&mut siblings);
            siblings = replace_with_first(&mut self.root, split_branch(&children));
        }
    }
}

/// Returns how many rows fit in a leaf, if `rows` of them have `pairs` ids.
fn rows_per_leaf(rows: usize, pairs: usize) -> usize {
    (PAIRS_MAX.saturating_mul(rows) / pairs.max(1)).clamp(1, ROWS_MAX)
}

type Rewrite<'a> = dyn FnMut(usize, &[QueueDataId], &mut Vec<QueueDataId>) -> Position + 'a;

/// The state of one [`TopicTable::update`].
struct Batch<'a> {
    rewrite: &'a mut Rewrite<'a>,
    /// The index of the next name.
    next: usize,
    totals: &'a mut Totals,
    edits: Edits,
}

/// Updates a subtree. If its root overflows, returns the new siblings that follow it. An empty subtree
/// becomes an empty leaf.
fn update_node(node: &mut Arc<Node>, names: &[&Name], batch: &mut Batch<'_>) -> Vec<Child> {
    if let Node::Leaf(leaf) = &**node {
        let Batch { rewrite, next, totals, edits } = batch;
        let leaf = leaf.updated(names, edits, |name, old, new| {
            let start = new.len();
            let version = rewrite(*next, old, new);
            *next += 1;
            totals.replace(name, old.len(), new.len() - start);
            version
        });
        let len = leaf.names().len();
        let rows_max = rows_per_leaf(len, leaf.pairs());
        if len > rows_max {
            let part = |rows: Range<usize>| {
                (leaf.names()[rows.start].clone(), Arc::new(Node::Leaf(leaf.part(rows))))
            };
            return replace_with_first(node, even_ranges(len, rows_max).map(part).collect());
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
        matches!(self, Self::Leaf(leaf) if leaf.names().is_empty())
    }
}

impl Branch {
    /// Updates the children in place. If any was split or emptied, returns the new list of children.
    fn update(&mut self, mut names: &[&Name], batch: &mut Batch<'_>) -> Option<Vec<Child>> {
        let mut touched = Vec::with_capacity(self.children.len().min(names.len()));
        for index in 0..self.children.len() {
            let count = match self.bounds.get(index) {
                Some(next) => names.partition_point(|name| *name < next),
                None => names.len(),
            };
            touched.extend(names.split_off(..count).filter(|own| !own.is_empty()).map(|own| (index, own)));
        }
        // One leaf after another would wait for memory at each pointer. Here the waits overlap.
        for (index, _) in &touched {
            if let Node::Leaf(leaf) = &*self.children[*index] {
                leaf.preload();
            }
        }
        let mut splits = Vec::new();
        let mut is_reshaped = false;
        for (index, own) in touched {
            let child = &mut self.children[index];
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

impl Totals {
    /// Accounts for a row that goes from `before` to `after` broker groups. Zero means that there is no row.
    pub(in crate::route_info) fn replace(&mut self, name: &Name, before: usize, after: usize) {
        let (existed, exists) = (usize::from(before > 0), usize::from(after > 0));
        self.topics = self.topics + exists - existed;
        self.name_bytes = self.name_bytes + exists * name.len() - existed * name.len();
        self.pairs = self.pairs + after - before;
    }
}
