//! Groups that got their ids and roles from another controller, which has since been stopped.

use super::{CLUSTER, Groups, View};
use crate::host::Moment;
use serde_json::{Value, json};
use storage::command::Name;

impl Groups {
    /// In some runs, gives the replicas that have just started their roles. Returns what there is to import.
    pub(crate) fn inherit(&self) -> Vec<(Name, Value)> {
        if !self.is_imported {
            return Vec::new();
        }
        self.names.iter().map(|group| (group.clone(), self.inherit_group(group))).collect()
    }

    fn inherit_group(&self, group: &Name) -> Value {
        let set = (1..).take(self.members(group).count()).collect();
        let view = View { master: Some(2), master_epoch: 5, set, set_epoch: 9 };
        let mut members = Vec::new();
        for (replica, id) in self.members(group).zip(1..) {
            let mut state = replica.state();
            state.id = Some(id);
            state.process.is_listening = true;
            state.process.has_joined = true;
            state.process.foreign_until = Moment::MAX;
            state.change_role(Moment::ZERO, &view);
            members.push(json!({"brokerId": id, "brokerAddress": &*replica.shared.address}));
        }
        let state = json!({
            "inSyncReplicas": members,
            "notInSyncReplicas": [],
            "masterBrokerId": view.master,
            "masterEpoch": view.master_epoch,
            "syncStateSetEpoch": view.set_epoch,
        });
        json!({"cluster": CLUSTER, "nextId": members.len() + 1, "state": state})
    }

    /// Each broker rereads `controllerAddr` at a time of its own, or when it restarts.
    pub(crate) fn move_controller(&mut self, now: Moment) {
        for replica in &self.replicas {
            replica.state().process.foreign_until = now + self.dice.ms(0, 9_000);
        }
    }
}
