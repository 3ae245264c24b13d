//! The addresses from which a broker or an admin has signed a request.
//!
//! A signature covers the body, so a node must receive a whole frame before it knows the sender. This set
//! decides only which budget is charged for the frame, never what is allowed.

use crate::limits::KNOWN_WRITERS_MAX;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The writers' addresses seen since startup.
#[derive(Debug, Default)]
pub(crate) struct KnownWriters(Mutex<BTreeSet<IpAddr>>);

impl KnownWriters {
    pub(crate) fn add(&self, address: IpAddr) {
        let mut all = self.0.lock();
        if all.len() == KNOWN_WRITERS_MAX && !all.contains(&address) {
            all.clear();
        }
        all.insert(address);
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.0.lock().contains(&address)
    }
}
