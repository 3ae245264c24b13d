//! A replica that loses its whole disk, and with it its id. Its successor is a new replica to the controller.

use super::{FIRST_HOST_ID, Groups, HostId, Replica, Shared, State, address_of};
use crate::host::Host;
use crate::invariants::losses::Loss;
use crate::remoting_client::call_once;
use raft::NodeId;
use std::sync::{Arc, Mutex};
use storage::RouteInfo;

const CLEAN_BROKER_DATA: i32 = 1011;

impl Groups {
    /// Ends a replica for good. Returns the index of its successor, which has yet to be started.
    pub(crate) fn replace(&mut self, index: usize, keeps_address: bool) -> usize {
        let host_id = FIRST_HOST_ID + self.replicas.len() as HostId;
        let old = &mut self.replicas[index];
        old.die(true);
        old.is_replaced = true;
        let mut state = State { settings: old.state().settings, ..State::default() };
        state.store.has_misfiled = old.state().store.has_misfiled;
        state.store.flaw = Some(Loss::AllCopies);
        let shared = Shared {
            group: old.shared.group.clone(),
            address: if keeps_address { old.shared.address.clone() } else { address_of(host_id) },
            host_id,
            state: Mutex::new(state),
            network: Arc::clone(&old.shared.network),
            record: Arc::clone(&old.shared.record),
            ..*old.shared
        };
        old.shared.log(|| format!("is replaced by {}", shared.address));
        let (record, successor) = (Arc::clone(&shared.record), Replica::new(shared, old.seed));
        record.occurred(if keeps_address { "new id at the old address" } else { "new id at a new address" });
        record.lock().newest.set_back.insert(old.shared.address.clone());
        record.lock().healthy.replaced.extend(old.state().id.map(|id| (old.shared.group.clone(), id)));
        self.replicas.push(successor);
        record.lock().replicas = self.current().map(|replica| Arc::downgrade(&replica.shared)).collect();
        self.replicas.len() - 1
    }

    /// Runs `mqadmin cleanBrokerMetadata` for the old ids that a group would wait for: members of its set, and those
    /// whose address no replica has any more. Returns whether there was one.
    pub(crate) fn clean_old_ids(&self, table: &RouteInfo, node: NodeId, host: &Host) -> bool {
        let mut has_acted = false;
        for name in &self.names {
            let group = table.controlled_group(name);
            for (id, known) in group.replicas.iter().filter(|(id, _)| self.position(name, **id).is_none()) {
                let has_successor = self.members(name).any(|replica| replica.shared.address == known.address);
                if has_successor && !group.sync_state_set.contains(id) {
                    continue;
                }
                has_acted = true;
                let any = Arc::clone(&self.members(name).next().unwrap().shared);
                let request =
                    any.request(CLEAN_BROKER_DATA).with("brokerControllerIdsToClean", &id.to_string());
                host.spawn(async move { call_once(&any.network, any.clock, node, &request).await });
            }
        }
        has_acted
    }
}
