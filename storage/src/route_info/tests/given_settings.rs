//! What the members' settings change in the cluster.

use super::overrides::reloaded;
use super::world::World;
use crate::command::{Name, SetUser, SettingsReport, UpdateSettings};
use crate::controller::{ControlledGroup, GroupChange, Replica, UpdateGroup};
use crate::limits::MISSED_EDITS_MAX;
use crate::user::{Role, User};
use crate::{Change, ClusterVersion, format};
use proptest::prelude::*;

fn pairs(text: &str) -> Vec<(Name, Name)> {
    let split = text.split_whitespace().map(|line| line.split_once('=').unwrap());
    split.map(|(key, value)| (key.into(), value.into())).collect()
}

fn report(node: u64, lines: &str, former_members: &[u64]) -> Change {
    let lines = pairs(lines).into_iter().collect();
    Change::ReportSettings(Box::new(SettingsReport { node, lines, former_members: former_members.to_vec() }))
}

struct Cluster(World);

impl Cluster {
    /// Members 1 to `size` have created the cluster with these lines.
    fn founded(size: u64, lines: &str) -> Self {
        Self::founded_at(ClusterVersion::KNOWN, size, lines)
    }

    fn founded_at(version: ClusterVersion, size: u64, lines: &str) -> Self {
        let mut cluster = Self(World::default());
        cluster.0.run(Change::RaiseClusterVersion(version));
        cluster.set(lines);
        (1..=size).for_each(|node| _ = cluster.start(node, lines));
        cluster
    }

    /// As `settings set` does.
    fn set(&mut self, lines: &str) -> &mut Self {
        let update = UpdateSettings { properties: pairs(lines) };
        self.0.entry(vec![Change::UpdateSettings(update.clone()), Change::UpdateAccess(update)]);
        self
    }

    fn start(&mut self, node: u64, lines: &str) -> &mut Self {
        self.0.run(report(node, lines, &[]));
        self.0.table = reloaded(&self.0.table);
        self
    }

    #[track_caller]
    fn has(&mut self, lines: &str) -> &mut Self {
        let values = self.0.table.setting_values();
        for (key, value) in pairs(lines) {
            assert_eq!(values[&*key], value, "{key}");
        }
        self
    }
}

const ON: &str = "enableElectUncleanMaster=true";
const OFF: &str = "enableElectUncleanMaster=false";

#[test]
fn edit_counts_once_and_so_does_the_way_back() {
    let mut cluster = Cluster::founded(3, OFF);
    cluster.start(1, ON).has(ON).set(OFF);
    cluster.start(2, ON).has(OFF).start(1, ON).has(OFF).set(ON);
    cluster.start(1, OFF).has(OFF).start(1, ON).has(ON);
    // It was never restarted with the edit.
    cluster.start(3, OFF).has(ON);
}

fn wait(seconds: usize) -> String {
    format!("waitSecondsForService={seconds}")
}

#[test]
fn late_restart_does_not_bring_back_a_replaced_edit() {
    for first in [wait(1), String::new()] {
        let mut cluster = Cluster::founded(3, &first);
        cluster.start(1, &wait(2)).start(1, &wait(3)).start(2, &wait(2)).has(&wait(3));
        // A restart in between makes the same line an edit.
        cluster.start(3, &first).start(3, &wait(2)).has(&wait(2));
    }
    // Version 10 must replay as 0.3.0 does.
    let mut cluster = Cluster::founded_at(ClusterVersion::TENTH, 2, &wait(1));
    cluster.start(1, &wait(2)).start(1, &wait(3)).start(2, &wait(2)).has(&wait(2));
}

#[test]
fn missed_edits_are_bounded_and_end_with_their_member() {
    let mut cluster = Cluster::founded(3, "");
    (1..=40).for_each(|seconds| _ = cluster.start(1, &wait(seconds)));
    let counts = |cluster: &Cluster| [1, 2, 3].map(|node| cluster.0.table.edits_missed_by(node).count());
    assert_eq!(counts(&cluster), [0, MISSED_EDITS_MAX, MISSED_EDITS_MAX]);
    cluster.0.run(report(1, &wait(40), &[3]));
    assert_eq!(counts(&cluster), [0, MISSED_EDITS_MAX, 0]);
    cluster.0.table.forget_given_settings();
    assert_eq!(counts(&cluster), [0; 3]);
}

proptest! {
    /// Each step is a `settings set`, or a start of one of three members with that value in its file.
    #[test]
    fn value_follows_the_model(steps in prop::collection::vec((prop::option::weighted(0.8, 0..3usize), 1..5usize), 0..40)) {
        let mut cluster = Cluster::founded(3, &wait(1));
        // For each member, its last line and how many edits there were at that start.
        let (mut value, mut edits, mut starts) = (1, vec![1], [(1, 1); 3]);
        for (member, given) in steps {
            if let Some(member) = member {
                cluster.start(member as u64 + 1, &wait(given));
                let (line, seen) = starts[member];
                if given != line && edits.last() != Some(&given) && !edits[seen..].contains(&given) {
                    value = given;
                    edits.push(given);
                }
                starts[member] = (given, edits.len());
            } else {
                cluster.set(&wait(given));
                value = given;
            }
            cluster.has(&wait(value));
        }
    }
}

#[test]
fn new_line_counts_once() {
    Cluster::founded(3, "").start(1, ON).has(ON).set(OFF).start(2, ON).has(OFF);
}

#[test]
fn first_report_changes_nothing() {
    let mut cluster = Cluster::founded(1, "");
    cluster.start(2, &format!("{ON} aclMode=enforce")).has(OFF).has("aclMode=warn");
    cluster.start(2, "").set(ON).start(3, ON).start(3, "").has(OFF);
}

#[test]
fn setting_returns_to_its_default_when_the_last_member_loses_the_line() {
    let mut cluster = Cluster::founded(3, ON);
    cluster.start(1, "").start(2, "").has(ON).start(1, ON).start(3, "").has(ON);
    cluster.start(1, "").has(OFF);
    // That start had lacked `-c`.
    cluster.start(1, ON).has(ON);
}

#[test]
fn deleted_line_does_not_undo_a_command() {
    let mut cluster = Cluster::founded(1, "waitSecondsForService=1");
    cluster.set("waitSecondsForService=2").start(1, "").has("waitSecondsForService=2");
    Cluster::founded(1, "").set(ON).start(1, "orderMessageEnable=true").start(1, "").has(ON);
}

#[test]
fn removed_member_changes_nothing_and_its_lines_no_longer_count() {
    let mut cluster = Cluster::founded(3, "");
    cluster.start(3, &format!("{ON} orderMessageEnable=true")).start(1, "orderMessageEnable=true");
    cluster.0.run(report(1, "", &[3]));
    cluster.has(ON).has("orderMessageEnable=false");
    assert!(cluster.0.table.given_settings().map(|(node, _)| node).eq([1, 2]));
    cluster.set(OFF).start(2, "").start(2, ON).has(ON);
}

#[test]
fn invalid_value_changes_nothing() {
    Cluster::founded(1, ON).start(1, "enableElectUncleanMaster=ture").has(ON).start(1, OFF).has(OFF);
}

#[test]
fn deleted_line_switches_off_only_a_controller_without_groups() {
    const LINE: &str = "enableControllerInNamesrv=true";
    let mut cluster = Cluster::founded(1, LINE);
    cluster.start(1, "").has("enableControllerInNamesrv=false").start(1, LINE);
    let replicas = [(1, Replica { address: "a:1".into(), check_code: "".into() })].into();
    let group = ControlledGroup { replicas, ..ControlledGroup::default() };
    let change = GroupChange::IdAssigned { id: 1, address: "a:1".into() };
    let update = UpdateGroup { broker: "b".into(), group, change, decided_in_term: None };
    assert!(!cluster.0.run(update.into_change()).is_refusal());
    cluster.start(1, "").has(LINE);
}

const CLOSED: &str = "aclMode=enforce aclOpenReads=false writeNetworks=10.0.0.0/8";
const DEFAULTS: &str = "aclMode=warn aclOpenReads=false writeNetworks=";
const OPEN: &str = "aclMode=off aclOpenReads=true writeNetworks=0.0.0.0/0";

#[test]
fn only_an_edit_opens_the_cluster() {
    Cluster::founded(1, CLOSED).start(1, "").has(CLOSED).start(1, DEFAULTS).has(CLOSED);
    for old in [DEFAULTS, OPEN] {
        // Its lines go and come back, before and after a restore.
        let mut cluster = Cluster::founded(1, old);
        cluster.set(CLOSED).start(1, "").has(CLOSED).start(1, old).has(CLOSED);
        cluster.0.table.forget_given_settings();
        cluster.start(1, old).has(CLOSED).start(1, "").start(1, old).has(CLOSED);
        // A new member has them.
        cluster.start(2, old).has(CLOSED).start(2, "").start(2, old).has(CLOSED);
        Cluster::founded(3, CLOSED).start(1, old).has(old);
    }
}

#[test]
fn access_lines_count_together_and_a_late_restart_does_not_undo_an_emergency_switch() {
    const LINES: &str = "aclMode=enforce aclOpenReads=true";
    let mut cluster = Cluster::founded(2, "");
    cluster.start(1, LINES).has(LINES).set("aclMode=warn").start(2, LINES).has("aclMode=warn");
    cluster.set("aclMode=enforce").start(1, "").start(2, "").has("aclMode=enforce aclOpenReads=false");
}

#[test]
fn restored_cluster_is_as_strict_as_the_backup_and_as_the_lines_and_no_stricter() {
    for (backup, lines, expected) in [
        (CLOSED, OPEN, CLOSED),
        (
            OPEN,
            "aclMode=enforce writeNetworks=10.0.0.0/8",
            "aclMode=enforce aclOpenReads=false writeNetworks=0.0.0.0/0",
        ),
        (DEFAULTS, CLOSED, CLOSED),
        (DEFAULTS, "aclMode=enforce aclOpenReads=true", "aclMode=enforce aclOpenReads=true"),
        (CLOSED, "aclMode=enforce aclOpenReads=true", CLOSED),
        ("aclMode=enforce aclOpenReads=true", "aclOpenReads=false", "aclOpenReads=true"),
        (ON, OFF, ON),
    ] {
        let mut cluster = Cluster::founded(3, backup);
        cluster.0.table.forget_given_settings();
        cluster.start(1, lines).has(expected);
    }
}

#[test]
fn recovered_cluster_keeps_its_values() {
    let mut cluster = Cluster::founded(3, CLOSED);
    cluster.set(DEFAULTS).0.table.forget_members(2);
    cluster.start(2, CLOSED).has(DEFAULTS).start(1, OPEN).has(DEFAULTS);
}

#[test]
fn code_318_cannot_reach_the_access_settings() {
    let mut cluster = Cluster::founded(1, CLOSED);
    cluster.0.run(Change::UpdateSettings(UpdateSettings { properties: pairs(OPEN) }));
    cluster.has(CLOSED);
}

#[test]
fn new_commands_have_a_fixed_encoding_and_need_version_10() {
    let user = Some(User { role: Role::Operator, secrets: Vec::new() });
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion::NINTH));
    for (change, bytes) in [
        (Change::UpdateAccess(UpdateSettings { properties: pairs("a=b") }), &b"\x01\x16\x01\x01a\x01b"[..]),
        (report(7, "a=b", &[3]), b"\x01\x17\x07\x01\x01a\x01b\x01\x03"),
        (
            Change::SetUser(SetUser { access_key: "k".into(), user, force: false }),
            b"\x01\x0d\x01k\x01\x03\0\0",
        ),
    ] {
        assert_eq!(format::encode("change", &change).unwrap(), bytes);
        assert!(w.table.check_version(&change).is_err());
    }
}
