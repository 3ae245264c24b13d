//! Each occasion for an election, against each flaw of the only other replica.

use super::maintenance::directed;
use super::*;
use crate::controller::decisions::candidacy::Target;
use crate::controller::decisions::winner::{Occasion, choose};
use storage::controller::ElectionReason::Disconnected;
use storage::directives::Directive::{Exclude, Pause, Stop};

#[test]
fn each_occasion_tolerates_its_own_flaws() {
    let target = Target { master_epoch: 1, offset: 100 };
    let occasions = [
        ("requested", Occasion::Requested(2), closed(1)),
        ("died", Occasion::MasterDied(Disconnected), closed(1)),
        ("restarted", Occasion::MasterRestarted, closed(1)),
        ("stopping", Occasion::MasterStopping(Disconnected), heard(1, 0)),
        ("designated", Occasion::Designated { wanted: Some(2), target: None }, heard(1, 0)),
        ("fenced", Occasion::Fenced { winner: 2, target, reached: None }, heard(1, 0)),
        ("forced", Occasion::Forced { wanted: Some(2) }, heard(1, 0)),
    ];
    let fit = || heard(2, 0);
    let with = |heartbeat| Sighting { heartbeat, ..fit() };
    let outside = ControlledGroup { sync_state_set: [1, 3].into(), ..three() };
    for (flaw, group, directive, slave, expected) in [
        ("none", three(), None, fit(), "requested died restarted stopping designated fenced forced"),
        ("paused", three(), Some(Pause), fit(), "designated fenced forced"),
        ("excluded", three(), Some(Exclude(2)), fit(), "forced"),
        ("stopping", three(), Some(Stop(2)), fit(), "requested died restarted"),
        (
            "behind",
            three(),
            None,
            with(Heartbeat { max_offset: 99, ..fit().heartbeat }),
            "requested died restarted forced",
        ),
        ("lost log", three(), None, with(Heartbeat { has_lost_log: true, ..fit().heartbeat }), "forced"),
        ("late", three(), None, heard(2, TIMEOUT / 2), "died"),
        ("dead", three(), None, closed(2), ""),
        ("outside the set", outside, None, fit(), "forced"),
    ] {
        let mut fleet = directed(&group, directive.as_slice());
        fleet.route("c", 2, 2, 1);
        let won = occasions.iter().filter(|(_, occasion, master)| {
            matches!(
                fleet.apply(&[master.clone(), slave.clone()], |seen| choose(seen, *occasion)),
                Ok((2, _))
            )
        });
        assert_eq!(won.map(|(name, ..)| *name).collect::<Vec<_>>().join(" "), expected, "{flaw}");
    }
}
