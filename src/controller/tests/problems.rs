//! What the status and the alerts report.

use super::{Fleet, in_epoch, three};
use crate::controller::reports::alerts::Troubles;
use storage::controller::{ControlledGroup, Decided};
use tokio::time::Instant;

#[test]
fn winner_that_does_not_register_as_master_is_reported() {
    let is_reported = |unix_ms, revision, (id, role, state_version)| {
        let mut group = ControlledGroup { master_epoch: 2, sync_state_set: [1].into(), ..three() };
        group.notes.elected = Some(Decided { revision, unix_ms: 0 });
        let mut fleet = Fleet::new(1, &group);
        fleet.route("c", id, role, state_version);
        let has_alert =
            Troubles::default().summary(&fleet.table, Instant::now(), unix_ms).without_master == ["g0"];
        assert_eq!(
            fleet.problem(unix_ms, &[in_epoch(1, 2)]).as_deref(),
            has_alert.then_some("role-not-taken")
        );
        has_alert
    };
    assert!(is_reported(15_000, 50, (1, 0, 1)));
    assert!(!is_reported(14_999, 50, (1, 0, 1)));
    assert!(!is_reported(15_000, 50, (1, 0, 2)));
    assert!(is_reported(15_000, 50, (2, 2, 2)), "only a slave is in the routes");
    assert!(is_reported(15_000, 500, (1, 0, 0)), "RocksDB, registered before the election");
    assert!(!is_reported(15_000, 50, (1, 0, 0)), "RocksDB, registered since");
}
