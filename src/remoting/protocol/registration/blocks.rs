//! Block digests of a topic table, so that a broker's next registration is parsed only where it differs.
//!
//! A broker with thousands of topics resends all of them whenever one changes. Parsing a topic costs several
//! times as much as hashing its bytes, so a node keeps one digest per block of topics and skips the blocks
//! that it has already seen.

use storage::command::Name;
use twox_hash::{XxHash3_64, XxHash3_128};

/// Number of topics per block.
const BLOCK_TOPICS: usize = 16;
/// A run of up to this many topics stays in one block, so that a block that gained a few topics is not split.
const BLOCK_TOPICS_MAX: usize = 24;
/// If more consecutive known blocks than this are missing, the rest of the table is parsed in full.
const MISSING_MAX: usize = 4;

/// The block digests of a topic table. The digests need only a few bytes per topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Blocks {
    blocks: Vec<Block>,
    /// A short hash of each topic name, in table order.
    names: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Block {
    digest: [u64; 2],
    bytes: u32,
    /// Index of the block's first topic in `names`.
    first: u32,
}

impl Blocks {
    /// Returns the number of topics in the table, including duplicates.
    #[must_use]
    pub fn topics(&self) -> usize {
        self.names.len()
    }

    pub(super) fn name_digests(&self) -> &[u32] {
        &self.names
    }

    fn names_of(&self, block: usize) -> &[u32] {
        let begin = |block: usize| self.blocks.get(block).map_or(self.names.len(), |b| b.first as usize);
        self.names.get(begin(block)..begin(block + 1)).unwrap_or_default()
    }

    /// Returns the block's length in bytes if `text` starts with it.
    fn matches(&self, text: &[u8], block: usize) -> Option<usize> {
        let Block { digest: expected, bytes, .. } = *self.blocks.get(block)?;
        let bytes = bytes as usize;
        (digest(text.get(..bytes)?) == expected).then_some(bytes)
    }
}

/// A single pass over a table that skips known blocks and computes the blocks of the whole table.
#[derive(Debug, Default)]
pub(super) struct BlockWalk<'a> {
    known: Option<&'a Blocks>,
    /// Index of the known block that is expected next.
    next: usize,
    computed: Blocks,
    /// Parsed topics that are not yet part of a block.
    run: Vec<Topic<'a>>,
    skipped: SkippedTopics,
}

#[derive(Debug)]
struct Topic<'a> {
    name: u32,
    /// The rest of the table, starting at this topic.
    text: &'a [u8],
    bytes: usize,
}

/// The skipped topics, as index ranges into [`Blocks::names`].
#[derive(Debug, Default)]
pub(super) struct SkippedTopics {
    ranges: Vec<std::ops::Range<usize>>,
    pub(super) topics: usize,
}

impl<'a> BlockWalk<'a> {
    pub(super) fn new(known: Option<&'a Blocks>) -> Self {
        Self { known, ..Self::default() }
    }

    /// Called before each topic, with the rest of the table. Returns the number of bytes to skip if a known
    /// block starts here.
    pub(super) fn skip(&mut self, text: &'a [u8]) -> Option<usize> {
        // After a parsed topic, only the next topic's name can tell which known block follows.
        if !self.run.is_empty() {
            return None;
        }
        let bytes = self.known?.matches(text, self.next)?;
        self.reuse(self.next, bytes);
        Some(bytes)
    }

    /// Called after a topic was parsed from the first `bytes` of `text`. If the topic starts a known block,
    /// returns the number of bytes to skip from the start of `text`, and the topic counts as skipped.
    pub(super) fn read(&mut self, name: &Name, text: &'a [u8], bytes: usize) -> Option<usize> {
        let name = name_digest(name);
        if let Some((block, bytes)) = self.find(name, text) {
            self.close_run();
            self.reuse(block, bytes);
            return Some(bytes);
        }
        self.run.push(Topic { name, text, bytes });
        None
    }

    fn find(&self, name: u32, text: &[u8]) -> Option<(usize, usize)> {
        let known = self.known?;
        (self.next..=self.next + MISSING_MAX)
            .filter(|block| known.names_of(*block).first() == Some(&name))
            .find_map(|block| Some((block, known.matches(text, block)?)))
    }

    /// Appends a known block to the result and marks its topics as skipped.
    fn reuse(&mut self, block: usize, bytes: usize) {
        let Some(known) = self.known else { return };
        let Some(Block { digest, .. }) = known.blocks.get(block) else { return };
        let begin = self.computed.names.len();
        self.computed.names.extend_from_slice(known.names_of(block));
        self.add(*digest, bytes, begin);
        let end = self.computed.names.len();
        self.skipped.topics += end - begin;
        match self.skipped.ranges.last_mut() {
            Some(last) if last.end == begin => last.end = end,
            _ => self.skipped.ranges.push(begin..end),
        }
        self.next = block + 1;
    }

    fn add(&mut self, digest: [u64; 2], bytes: usize, first: usize) {
        // A frame is far smaller than 4 GiB.
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let first = u32::try_from(first).unwrap_or(u32::MAX);
        self.computed.blocks.push(Block { digest, bytes, first });
    }

    /// Groups the pending parsed topics into blocks.
    fn close_run(&mut self) {
        let run = std::mem::take(&mut self.run);
        let size = if run.len() <= BLOCK_TOPICS_MAX { BLOCK_TOPICS_MAX } else { BLOCK_TOPICS };
        for topics in run.chunks(size) {
            let (Some(first), Some(last)) = (topics.first(), topics.last()) else { continue };
            // Both slices extend to the end of the same table.
            let bytes = first.text.len() - last.text.len() + last.bytes;
            let begin = self.computed.names.len();
            self.computed.names.extend(topics.iter().map(|topic| topic.name));
            self.add(digest(first.text.get(..bytes).unwrap_or_default()), bytes, begin);
        }
    }

    /// Returns the number of topics seen so far.
    pub(super) fn topics(&self) -> usize {
        self.computed.names.len() + self.run.len()
    }

    /// Returns the blocks of the whole table, and the skipped topics.
    pub(super) fn end(mut self) -> (Blocks, SkippedTopics) {
        self.close_run();
        (self.computed, self.skipped)
    }
}

impl SkippedTopics {
    /// Returns whether any of `names` may have been skipped. There are no false negatives.
    pub(super) fn may_contain<'n>(&self, blocks: &Blocks, names: impl Iterator<Item = &'n Name>) -> bool {
        if self.ranges.is_empty() {
            return false;
        }
        // A bitmap with one bit per name rules out nearly all other names without a search.
        let mut bits = [0u64; 64];
        let mut wanted: Vec<u32> = names.map(name_digest).collect();
        wanted.sort_unstable();
        for name in &wanted {
            let (index, bit) = bitmap_position(*name);
            if let Some(bits) = bits.get_mut(index) {
                *bits |= bit;
            }
        }
        let mut skipped =
            self.ranges.iter().flat_map(|range| blocks.names.get(range.clone()).unwrap_or_default());
        skipped.any(|name| {
            let (index, bit) = bitmap_position(*name);
            bits.get(index).is_some_and(|bits| bits & bit != 0) && wanted.binary_search(name).is_ok()
        })
    }
}

fn bitmap_position(name: u32) -> (usize, u64) {
    ((name as usize >> 6) & 63, 1 << (name & 63))
}

/// Returns a short hash of a topic name.
#[allow(clippy::cast_possible_truncation)]
pub(crate) fn name_digest(name: &Name) -> u32 {
    XxHash3_64::oneshot(name.as_bytes()) as u32
}

#[allow(clippy::cast_possible_truncation)]
fn digest(text: &[u8]) -> [u64; 2] {
    let hash = XxHash3_128::oneshot(text);
    [hash as u64, (hash >> 64) as u64]
}
