//! Decides what a member's settings change in the cluster. Since cluster version 10.
//!
//! Only an edit counts, and only once, however many members are restarted with it and however late. See
//! `docs/configuration.md`.

use crate::Position;
use crate::access::AccessPolicy;
use crate::cluster_version::Feature;
use crate::command::{Lines, Name, SettingsReport};
use crate::limits::MISSED_EDITS_MAX;
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;
use crate::route_info::tables::ReportedSettings;
use crate::settings::{default_value, is_valid};
use std::sync::Arc;

impl RouteInfo {
    /// Returns the settings that each node has last reported. This may include former members.
    pub fn given_settings(&self) -> impl ExactSizeIterator<Item = (u64, &Lines)> {
        self.given.by_member.iter().map(|(node, lines)| (*node, lines))
    }

    /// Returns the settings that a node has last reported.
    #[must_use]
    pub fn given_to(&self, node: u64) -> Option<&Lines> {
        self.given.by_member.get(&node)
    }

    /// Returns each key and value that other members' edits have set since a node's last report.
    pub fn edits_missed_by(&self, node: u64) -> impl Iterator<Item = (&Name, &Name)> {
        let keys = self.missed_edits.get(&node).into_iter().flatten();
        keys.flat_map(|(key, values)| values.iter().map(move |value| (key, value)))
    }

    /// Forgets all reports, for a restore: its node may have any settings, and no difference is an edit.
    pub fn forget_given_settings(&mut self) {
        self.given = Arc::default();
        self.missed_edits = Arc::default();
    }

    pub(in crate::route_info) fn take_report(
        &mut self,
        at: Position,
        report: &SettingsReport,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let (before, missed_before) = (Arc::clone(&self.given), Arc::clone(&self.missed_edits));
        let mut given = ReportedSettings::clone(&before);
        given.by_member.retain(|node, _| !report.former_members.contains(node));
        let earlier = given.by_member.insert(report.node, report.lines.clone());
        let updates = match &earlier {
            Some(earlier) => {
                let mut updates = self.edits(earlier, report, &mut given);
                self.note_as_missed(&updates, &given);
                updates.extend(self.deletions(earlier, &report.lines, &mut given));
                updates
            }
            // The first report of all follows a restore, unless the cluster has these values anyway.
            None if before.by_member.is_empty() => {
                self.access.closed_by(&AccessPolicy::default().updated(&report.lines)).to_update()
            }
            None => Vec::new(),
        };
        self.update_settings(at, &updates, &updates, events);
        if earlier.is_none() {
            let values = self.setting_values();
            let is_in_effect = |key: &str, line: &str| values.get(key).is_some_and(|value| value == line);
            let in_effect = report.lines.iter().filter(|(key, line)| is_in_effect(key, line));
            given.last_from_a_file.extend(in_effect.map(|(key, line)| (key.clone(), line.clone())));
        }
        let ReportedSettings { by_member, last_from_a_file } = &mut given;
        // A line that would open the cluster stays known, so that it is no edit if it comes back.
        last_from_a_file.retain(|key, value| {
            by_member.values().any(|lines| lines.contains_key(key)) || self.access.is_weakened_by(key, value)
        });
        self.given = Arc::new(given);
        Arc::make_mut(&mut self.missed_edits)
            .retain(|node, _| *node != report.node && !report.former_members.contains(node));
        Outcome::Done { changed: self.given != before || self.missed_edits != missed_before }
    }

    fn note_as_missed(&mut self, edits: &[(Name, Name)], given: &ReportedSettings) {
        if !self.cluster_version.has(Feature::MissedEdits) {
            return;
        }
        let missed = Arc::make_mut(&mut self.missed_edits);
        for (key, value) in edits {
            for node in given.by_member.keys() {
                let values = missed.entry(*node).or_default().entry(key.clone()).or_default();
                values.retain(|known| known != value);
                values.push(value.clone());
                values.drain(..values.len().saturating_sub(MISSED_EDITS_MAX));
            }
        }
    }

    /// Returns the lines that are new or changed, unless another member has brought the same edit.
    fn edits(
        &self,
        earlier: &Lines,
        report: &SettingsReport,
        given: &mut ReportedSettings,
    ) -> Vec<(Name, Name)> {
        let is_edit = |(key, value): &(&Name, &Name)| {
            let is_known =
                [earlier, &given.last_from_a_file].iter().any(|known| known.get(*key) == Some(value))
                    || self.edits_missed_by(report.node).any(|missed| missed == (*key, *value));
            // `serve -p` writes every default, and that is no wish to open the cluster.
            let is_idle = !earlier.contains_key(*key)
                && default_value(key).is_some_and(|default| default == **value)
                && self.access.is_weakened_by(key, value);
            is_valid(key, value) && !is_known && !is_idle
        };
        let edits: Vec<_> =
            report.lines.iter().filter(is_edit).map(|(key, value)| (key.clone(), value.clone())).collect();
        given.last_from_a_file.extend(edits.iter().cloned());
        edits
    }

    /// Returns the defaults of the settings that no member has anymore, if their values came from a file.
    fn deletions(&self, earlier: &Lines, lines: &Lines, given: &mut ReportedSettings) -> Vec<(Name, Name)> {
        let values = self.setting_values();
        let mut defaults = Vec::new();
        for (key, line) in earlier.iter().filter(|(key, _)| !lines.contains_key(*key)) {
            let Some((value, default)) = values.get(key.as_str()).zip(default_value(key)) else { continue };
            let default = Name::from(default);
            if self.access.is_weakened_by(key, line) {
                given.last_from_a_file.insert(key.clone(), line.clone());
            } else if given.last_from_a_file.get(key).is_some_and(|last| last == value)
                && given.by_member.values().all(|lines| !lines.contains_key(key))
                && !self.must_outlast_its_line(key, &default)
            {
                defaults.push((key.clone(), default));
            }
        }
        defaults
    }

    /// A line can be missing by accident, such as in a start without `-c`.
    fn must_outlast_its_line(&self, key: &Name, default: &Name) -> bool {
        let has_groups = || self.controlled_groups().any(|(_, group)| !group.is_absent());
        self.access.is_weakened_by(key, default) || key == "enableControllerInNamesrv" && has_groups()
    }
}
