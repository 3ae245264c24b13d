//! Caches the answer to GET_BROKER_CLUSTER_INFO. It lists all brokers, and every broker asks for it every 5 s.

use super::View;
use crate::remoting::protocol::body;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use storage::{Position, RouteInfo};

/// The encoded answers for one [`RouteInfo::brokers_version`].
#[derive(Debug)]
pub(crate) struct ClusterInfoCache {
    bytes_max: usize,
    answers: Mutex<Answers>,
}

#[derive(Debug, Default)]
struct Answers {
    version: Position,
    /// By the number of the address view.
    bodies: BTreeMap<Option<u16>, Bytes>,
}

impl ClusterInfoCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, answers: Mutex::default() }
    }

    /// Returns the answer if it need not be encoded.
    pub(crate) fn cached(&self, table: &RouteInfo, view: Option<View<'_>>) -> Option<Bytes> {
        let answers = self.answers.lock();
        answers
            .bodies
            .get(&view.map(|view| view.number))
            .filter(|_| answers.version == table.brokers_version())
            .cloned()
    }

    pub(crate) fn get(&self, table: &RouteInfo, view: Option<View<'_>>) -> Bytes {
        self.cached(table, view).unwrap_or_else(|| {
            let body = body::cluster_info(table, view.map(|view| view.addresses));
            let (version, mut answers) = (table.brokers_version(), self.answers.lock());
            // A slow reader may have older tables.
            if answers.version < version {
                *answers = Answers { version, ..Answers::default() };
            }
            let bytes = body.len() + answers.bodies.values().map(Bytes::len).sum::<usize>();
            if answers.version == version && bytes <= self.bytes_max {
                answers.bodies.insert(view.map(|view| view.number), body.clone());
            }
            body
        })
    }
}
