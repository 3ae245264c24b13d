//! The table of callers: who has sent requests to this node's RocketMQ port. It is only displayed, and decides nothing.
//!
//! A connection counts its requests in its own [`Activity`], so a lookup takes no shared lock. It visits the table
//! when it joins or leaves a row. An activity is always locked before the table.

mod activity;
mod connection;
#[cfg(test)]
mod tests;

pub(crate) use activity::{Activity, Refusal};
pub(crate) use connection::{Batch, CallerNotes};

use super::Claim;
use crate::limits::{CALLERS_BYTES_MAX, CALLERS_KEPT_FOR, CALLERS_PER_ADDRESS_MAX};
use crate::remoting::wire::Language;
use foldhash::HashMap;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::time::Instant;

/// What a row costs without its topics, if its names are as long as they can be.
const ROW_BYTES: usize = 1 << 10;

/// What tells the callers of one address apart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) claim: Claim,
    pub(crate) language: Language,
    pub(crate) version: i32,
}

/// A row as a query sees it.
#[derive(Debug)]
pub(crate) struct Caller {
    /// `None` for the row that the callers beyond the address's limit share.
    pub(crate) identity: Option<Identity>,
    pub(crate) connections: usize,
    pub(crate) activity: Activity,
}

#[derive(Clone)]
struct Row {
    identity: Option<Identity>,
    /// By the number of each connection's [`Seat`].
    open: HashMap<u64, Arc<Mutex<Activity>>>,
    /// The sum of the connections that have left.
    ended: Option<Arc<Activity>>,
    /// Its key in [`Table::idle`], while it has no connection.
    idle_as: Option<u64>,
}

#[derive(Default)]
struct Table {
    rows: BTreeMap<IpAddr, Vec<Row>>,
    /// The rows without a connection, in the order in which they lost it.
    idle: BTreeMap<u64, (IpAddr, Instant)>,
    /// Counts up for seats and idle rows.
    number: u64,
    /// When the last row that was dropped for lack of space had lost its connection.
    dropped_until: Option<Instant>,
}

/// This node's callers since its start.
pub(crate) struct Callers {
    table: Mutex<Table>,
    bytes: AtomicUsize,
    bytes_max: usize,
    started: Instant,
}

/// A connection's place in a row. Dropping it leaves the row.
struct Seat {
    callers: Arc<Callers>,
    address: IpAddr,
    number: u64,
    activity: Arc<Mutex<Activity>>,
}

impl Default for Callers {
    fn default() -> Self {
        Self {
            table: Mutex::default(),
            bytes: AtomicUsize::new(0),
            bytes_max: CALLERS_BYTES_MAX,
            started: Instant::now(),
        }
    }
}

impl Callers {
    /// Returns the addresses that follow `after`, in order and with their callers. The table is locked for one
    /// address at a time.
    pub(crate) fn after(&self, mut after: Option<IpAddr>) -> impl Iterator<Item = (IpAddr, Vec<Caller>)> {
        self.trim(&mut self.table.lock());
        std::iter::from_fn(move || {
            let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
            let (address, rows) =
                self.table.lock().rows.range(range).next().map(|(address, rows)| (*address, rows.clone()))?;
            after = Some(address);
            Some((address, rows.into_iter().filter_map(Row::into_caller).collect()))
        })
    }

    /// Returns since when callers are recorded, and until when some had to be dropped.
    pub(crate) fn coverage(&self) -> (Instant, Option<Instant>) {
        let since =
            Instant::now().checked_sub(CALLERS_KEPT_FOR).map_or(self.started, |at| at.max(self.started));
        (since, self.table.lock().dropped_until.filter(|until| *until >= since))
    }

    fn join(self: &Arc<Self>, address: IpAddr, identity: &Identity, at: Instant) -> Seat {
        let activity = Arc::new(Mutex::new(Activity::new(at)));
        let mut table = self.table.lock();
        let Table { rows, idle, number, .. } = &mut *table;
        let rows = rows.entry(address).or_default();
        let place = |identity| rows.iter().position(|row| row.identity.as_ref() == identity);
        let has_room = rows.iter().filter(|row| row.identity.is_some()).count() < CALLERS_PER_ADDRESS_MAX;
        let index =
            place(Some(identity)).or_else(|| place(None).filter(|_| !has_room)).unwrap_or_else(|| {
                let identity = has_room.then(|| identity.clone());
                // Most addresses have one row.
                rows.reserve_exact(1);
                rows.push(Row { identity, open: HashMap::default(), ended: None, idle_as: None });
                self.resize(0, ROW_BYTES);
                rows.len() - 1
            });
        *number += 1;
        let (row, number) = (&mut rows[index], *number);
        row.idle_as.take().and_then(|key| idle.remove(&key));
        row.open.insert(number, Arc::clone(&activity));
        self.trim(&mut table);
        Seat { callers: Arc::clone(self), address, number, activity }
    }

    fn leave(&self, seat: &Seat) {
        let activity = seat.activity.lock();
        let mut table = self.table.lock();
        let Table { rows, idle, number, .. } = &mut *table;
        let mut rows = rows.get_mut(&seat.address).into_iter().flatten();
        let Some(row) = rows.find(|row| row.open.contains_key(&seat.number)) else { return };
        row.open.remove(&seat.number);
        let ended = Arc::make_mut(row.ended.get_or_insert_with(|| Arc::new(Activity::new(activity.first))));
        let before = ended.bytes() + activity.bytes();
        ended.add(&activity);
        self.resize(before, ended.bytes());
        if row.open.is_empty() {
            *number += 1;
            (row.open, row.idle_as) = (HashMap::default(), Some(*number));
            idle.insert(*number, (seat.address, Instant::now()));
        }
        self.trim(&mut table);
    }

    fn resize(&self, before: usize, after: usize) {
        self.bytes.fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
    }

    fn is_full(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > self.bytes_max
    }

    /// Returns whether the table fits into its budget, if need be without idle rows.
    fn make_room(&self) -> bool {
        if self.is_full() {
            self.trim(&mut self.table.lock());
        }
        !self.is_full()
    }

    /// Drops the idle rows that have expired, and further ones while the table is full.
    fn trim(&self, table: &mut Table) {
        while let Some(oldest) = table.idle.first_entry() {
            let (address, since) = *oldest.get();
            if since.elapsed() < CALLERS_KEPT_FOR {
                if !self.is_full() {
                    return;
                }
                table.dropped_until = Some(since);
            }
            let (key, _) = oldest.remove_entry();
            let rows = table.rows.entry(address).or_default();
            for row in rows.extract_if(.., |row| row.idle_as == Some(key)) {
                self.resize(ROW_BYTES + row.ended.map_or(0, |ended| ended.bytes()), 0);
            }
            if rows.is_empty() {
                table.rows.remove(&address);
            }
        }
    }
}

impl Row {
    /// Returns `None` while the first request is being noted.
    fn into_caller(self) -> Option<Caller> {
        let mut sum = self.ended.map(Arc::unwrap_or_clone);
        for activity in self.open.values() {
            let activity = activity.lock();
            sum.get_or_insert_with(|| Activity::new(activity.first)).add(&activity);
        }
        let activity = sum.filter(|sum| sum.requests > 0)?;
        Some(Caller { identity: self.identity, connections: self.open.len(), activity })
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.callers.leave(self);
    }
}
