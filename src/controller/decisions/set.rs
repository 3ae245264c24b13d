//! The one way to change a SyncStateSet. Only `recovery` does otherwise, because it must skip set epochs.

use std::collections::BTreeSet;
use storage::controller::ControlledGroup;

/// Returns the group with these members, in the next set epoch. A master accepts a set only with a higher epoch, so a
/// rise makes it accept even unchanged members again. The epoch saturates, because a failover must still work at the
/// maximum.
pub(super) fn change(mut group: ControlledGroup, members: BTreeSet<i64>) -> ControlledGroup {
    group.notes.restarted.retain(|id| members.contains(id));
    ControlledGroup { sync_state_set: members, set_epoch: group.set_epoch.saturating_add(1), ..group }
}

/// Returns the group with the same members, in the next set epoch.
pub(super) fn renew(group: &ControlledGroup) -> ControlledGroup {
    change(group.clone(), group.sync_state_set.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_raises_the_epoch_and_forgets_the_restarts_of_former_members() {
        let mut group = ControlledGroup {
            sync_state_set: [1, 2, 3].into(),
            set_epoch: i32::MAX - 1,
            ..Default::default()
        };
        group.notes.restarted = [2, 3].into();
        let group = change(group, [1, 2].into());
        assert_eq!((group.set_epoch, &group.notes.restarted), (i32::MAX, &[2].into()));
        assert_eq!(renew(&group), group);
    }
}
