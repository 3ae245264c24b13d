//! The contents of a simulated file, both as seen by a process and as they would survive a power loss.

use crate::split_mix::SplitMix;

/// The unit of atomicity for writes during a power loss.
const SECTOR_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct Inode {
    /// The contents as seen by a process.
    pub(super) bytes: Vec<u8>,
    /// The contents that survive a power loss.
    pub(super) durable: Vec<u8>,
    /// Unsynced changes, in order.
    pub(super) pending: Vec<DataChange>,
}

/// An unsynced change to a file's contents.
pub(super) enum DataChange {
    Write(usize, Vec<u8>),
    Length(usize),
}

impl Inode {
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        put_bytes(&mut self.bytes, offset, bytes);
        self.pending.push(DataChange::Write(offset, bytes.to_vec()));
    }

    pub(super) fn sync(&mut self) {
        for change in self.pending.drain(..) {
            match change {
                DataChange::Write(offset, bytes) => put_bytes(&mut self.durable, offset, &bytes),
                DataChange::Length(length) => self.durable.resize(length, 0),
            }
        }
    }

    /// Simulates a power loss: each sector of each unsynced write may or may not survive, regardless of
    /// order.
    pub(super) fn power_cut(&mut self, random: &mut SplitMix) {
        let whole = coin(random);
        for change in self.pending.drain(..) {
            match change {
                DataChange::Length(length) if coin(random) => self.durable.resize(length, 0),
                DataChange::Length(_) => {}
                DataChange::Write(offset, bytes) => {
                    for (number, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                        if whole || coin(random) {
                            put_bytes(&mut self.durable, offset + number * SECTOR_BYTES, sector);
                        }
                    }
                }
            }
        }
        self.bytes.clone_from(&self.durable);
    }
}

fn put_bytes(target: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    if target.len() < offset + bytes.len() {
        target.resize(offset + bytes.len(), 0);
    }
    target[offset..offset + bytes.len()].copy_from_slice(bytes);
}

/// Flips a fair coin.
pub(super) fn coin(random: &mut SplitMix) -> bool {
    random.next_u64() & 1 == 1
}
