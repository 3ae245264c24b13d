//! Remembers the topics that stay in the routes although their master does not list them, so that `route` and `why`
//! can say so. [`tally`](crate::namesrv::service::tally) finds them.

use crate::namesrv::service::tally::Tally;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::{DataVersion, MASTER_ID, Name};
use storage::route_info::BrokerKey;

#[derive(Debug, Default)]
pub(super) struct KeptTopics(Mutex<BTreeMap<BrokerKey, Kept>>);

#[derive(Debug)]
struct Kept {
    /// That of the last registration that was checked. This node may not parse one with another, which could list them.
    version: DataVersion,
    /// Sorted, and not empty.
    topics: Arc<[Name]>,
}

impl Kept {
    /// Returns the broker name, if the finding still describes its master.
    fn broker<'a>(&self, table: &'a RouteInfo, master: &BrokerKey) -> Option<&'a Name> {
        let live = table.live(master)?;
        (live.id == MASTER_ID && live.data_version == self.version).then_some(&live.broker)
    }
}

impl KeptTopics {
    /// Takes the result of a tally that has ended.
    pub(super) fn set(&self, table: &RouteInfo, master: &BrokerKey, version: DataVersion, topics: &[Name]) {
        let mut all = self.0.lock();
        all.retain(|key, _| key != master && table.live(key).is_some());
        if !topics.is_empty() {
            all.insert(master.clone(), Kept { version, topics: topics.into() });
        }
    }

    /// Carries a finding over to a new version while its tally is open, or a busy master would hardly ever have one.
    pub(super) fn renew(&self, table: &RouteInfo, master: &BrokerKey, version: DataVersion, tally: &Tally) {
        let Some(topics) = self.0.lock().get(master).map(|kept| Arc::clone(&kept.topics)) else { return };
        let unlisted: Vec<Name> = topics.iter().filter(|topic| !tally.has(topic)).cloned().collect();
        self.set(table, master, version, &unlisted);
    }

    pub(super) fn has_any(&self, table: &RouteInfo, master: &BrokerKey) -> bool {
        self.0.lock().get(master).is_some_and(|kept| kept.broker(table, master).is_some())
    }

    /// Returns the sorted topics by broker name. Some may have left the routes since.
    pub(super) fn current(&self, table: &RouteInfo) -> BTreeMap<Name, Arc<[Name]>> {
        let all = self.0.lock();
        let named = all.iter().filter_map(|(master, kept)| Some((kept.broker(table, master)?, kept)));
        named.map(|(broker, kept)| (broker.clone(), Arc::clone(&kept.topics))).collect()
    }
}
