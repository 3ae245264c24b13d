//! The timeline as SVG: the faults, a row per node, and charts on the same time axis.

use super::markup::escape;
use crate::tools::chaos::checker::Verdict;
use crate::tools::chaos::history::{Effect, Fault, History, Micros, Op, Role, SECOND, Slot, seconds};
use std::collections::BTreeSet;

const LEFT: f64 = 110.0;
const WIDTH: f64 = 980.0;
const ROW_HEIGHT: f64 = 22.0;
const CHARTS: f64 = 3.0;
const CHART_HEIGHT: f64 = 64.0;
const GAP: f64 = 16.0;
const BUCKETS_MAX: u64 = 240;
/// The approximate width of a letter in a label.
const LETTER_WIDTH: f64 = 5.6;
const LINE_HEIGHT: f64 = 12.0;

/// The CSS class of a line, and a value per bucket.
type Series = (&'static str, Vec<Option<f64>>);

struct Timeline<'a> {
    history: &'a History,
    end: Micros,
    svg: String,
    /// The top of the next row.
    y: f64,
}

pub(super) fn render(history: &History, verdict: &Verdict) -> String {
    let end = history.ops.iter().map(|op| op.end).max().unwrap_or(0).max(SECOND);
    let mut timeline = Timeline { history, end, svg: String::new(), y: 0.0 };
    timeline.faults();
    history.slots().for_each(|node| timeline.node(node));
    timeline.brokers();
    timeline.elections();
    timeline.charts();
    timeline.final_checks();
    timeline.violations(verdict);
    timeline.axis();
    let shade = |fault: &Fault| {
        let (x, width) = timeline.span(fault.start, fault.end);
        format!(r#"<rect class="shade" x="{x:.1}" width="{width:.1}" height="{}"/>"#, timeline.y)
    };
    let shades: String = history.faults.iter().map(shade).collect();
    let Timeline { svg, y, .. } = timeline;
    let (width, height) = (LEFT + WIDTH + 20.0, y + 32.0);
    format!(
        r#"<svg viewBox="0 0 {width} {height}" role="img" aria-label="Timeline of the run">{shades}{svg}</svg>"#
    )
}

/// Takes each label's left end and width, and returns that end and the first line on which it overlaps no other.
fn label_places(spans: impl Iterator<Item = (f64, f64)>) -> Vec<(f64, usize)> {
    let mut ends: Vec<f64> = Vec::new();
    let place = |(x, width)| {
        let line = ends.iter().position(|end| *end <= x).unwrap_or(ends.len());
        ends.resize(ends.len().max(line + 1), 0.0);
        ends[line] = x + width + LETTER_WIDTH;
        (x, line)
    };
    spans.map(place).collect()
}

impl Timeline<'_> {
    fn x(&self, time: Micros) -> f64 {
        LEFT + WIDTH * seconds(time.min(self.end)) / seconds(self.end)
    }

    fn span(&self, start: Micros, end: Micros) -> (f64, f64) {
        (self.x(start), (self.x(end) - self.x(start)).max(0.0))
    }

    fn text(&mut self, class: &str, x: f64, y: f64, text: &str) {
        self.svg += &format!(r#"<text class="{class}" x="{x:.1}" y="{y:.1}">{}</text>"#, escape(text));
    }

    /// Draws a bar from `inset` below the top of the row to its bottom.
    fn bar(&mut self, class: &str, (start, end): (Micros, Micros), inset: f64, title: &str) {
        let ((x, width), y, height) = (self.span(start, end), self.y + inset, ROW_HEIGHT - inset);
        let title = escape(&format!("{title}, {:.1} to {:.1} s", seconds(start), seconds(end)));
        self.svg += &format!(
            r#"<rect class="{class}" x="{x:.1}" y="{y}" width="{width:.1}" height="{height}"><title>{title}</title></rect>"#
        );
    }

    fn faults(&mut self) {
        let faults = &self.history.faults;
        let spans = faults.iter().map(|fault| {
            let width = LETTER_WIDTH * fault.kind.len() as f64;
            (self.x(fault.start).min(LEFT + WIDTH + 20.0 - width), width)
        });
        let places = label_places(spans);
        for (fault, (x, line)) in faults.iter().zip(&places) {
            self.text("small", *x, self.y + LINE_HEIGHT * (line + 1) as f64, &fault.kind);
        }
        self.y += LINE_HEIGHT * places.iter().map(|(_, line)| *line).max().unwrap_or(0) as f64;
        self.text("", 0.0, self.y + 20.0, "faults");
        for fault in faults {
            self.bar("fault", (fault.start, fault.end), 16.0, &fault.kind);
        }
        self.y += ROW_HEIGHT + 4.0;
    }

    fn node(&mut self, node: Slot) {
        self.text("", 0.0, self.y + 15.0, &format!("node {node}"));
        let statuses: Vec<_> = self.history.statuses.iter().filter(|status| status.node == node).collect();
        let mut runs = statuses.chunk_by(|a, b| (a.role, a.term) == (b.role, b.term)).peekable();
        while let Some([first, ..]) = runs.next() {
            let class = match first.role {
                Role::Leader => "leader",
                Role::Follower => "follower",
                Role::Leaderless => "leaderless",
                Role::Unreachable => "unreachable",
            };
            let term = if first.term == 0 { String::new() } else { format!(" in term {}", first.term) };
            let end = runs.peek().map_or(self.end, |next| next[0].start);
            self.bar(class, (first.start, end), 0.0, &format!("{}{term}", first.role.name()));
        }
        for impact in self.history.impacts(node, 0, Micros::MAX) {
            // A node with a faulty link still has a role, which stays visible above the fault.
            let (class, inset) = match impact.effect {
                Effect::Down => ("down", 0.0),
                Effect::Paused => ("paused", 0.0),
                Effect::CutOff => ("cut-off", 9.0),
                Effect::Slow => ("slow", 9.0),
            };
            self.bar(class, (impact.start, impact.end), inset, impact.effect.name());
        }
        self.y += ROW_HEIGHT + 4.0;
    }

    /// Draws a vertical line at a time, from `top` to `bottom`.
    fn mark(&mut self, class: &str, at: Micros, (top, bottom): (f64, f64), title: &str) {
        let clock = self.history.clock(at).map_or_else(String::new, |clock| format!(" ({clock})"));
        let (x, title) = (self.x(at) - 1.0, escape(&format!("{title}, at {:.1} s{clock}", seconds(at))));
        self.svg += &format!(
            r#"<rect class="{class}" x="{x:.1}" y="{top}" width="2" height="{}"><title>{title}</title></rect>"#,
            bottom - top
        );
    }

    fn lane(&mut self, name: &str, class: &str, events: impl Iterator<Item = (Micros, String)>) {
        self.text("", 0.0, self.y + 15.0, name);
        events
            .for_each(|(at, title)| self.mark(class, at, (self.y + 4.0, self.y + ROW_HEIGHT - 4.0), &title));
        self.y += ROW_HEIGHT + 4.0;
    }

    fn brokers(&mut self) {
        let plain = self.history.brokers.iter().filter(|event| !event.alive);
        let replicas = self.history.replicas.iter().filter(|event| !event.running);
        let plain = plain.map(|event| (event.at, format!("{} dies", event.broker)));
        let replicas =
            replicas.map(|event| (event.at, format!("replica {} of {} stops", event.id, event.group)));
        self.lane("broker deaths", "death", plain.chain(replicas));
    }

    fn elections(&mut self) {
        let mut seen = BTreeSet::new();
        let elections = self.history.controller_replies.iter().filter_map(|reply| {
            let (group, master, epoch) = (&reply.group, reply.state.master?, reply.state.master_epoch);
            seen.insert((group, epoch))
                .then(|| (reply.end, format!("master {master} of {group} in epoch {epoch}")))
        });
        self.lane("broker elections", "election", elections);
    }

    /// Marks where the clients stop, across the charts. Call it after them.
    fn final_checks(&mut self) {
        let Some(healed) = self.history.healed else { return };
        let (x, width) = self.span(healed, self.end);
        let (top, height) = (self.y - CHARTS * (GAP + CHART_HEIGHT), CHARTS * (GAP + CHART_HEIGHT));
        self.svg += &format!(
            r#"<rect class="final" x="{x:.1}" y="{top}" width="{width:.1}" height="{height}"><title>final checks, from {:.1} s</title></rect>"#,
            seconds(healed)
        );
        self.text("small end", LEFT + WIDTH, top + GAP - 4.0, "final checks: the clients have stopped");
    }

    fn violations(&mut self, verdict: &Verdict) {
        for (rule, finding) in &verdict.rules {
            for violation in &finding.violations {
                self.mark("violated", violation.at, (0.0, self.y), &format!("{rule}: {}", violation.summary));
            }
        }
    }

    fn charts(&mut self) {
        let width = (self.end / BUCKETS_MAX).max(SECOND / 2);
        let mut buckets = vec![Vec::new(); usize::try_from(self.end / width).unwrap_or(0)];
        for op in &self.history.ops {
            // The last, partial bucket would look like a drop in throughput.
            if let Some(bucket) = usize::try_from(op.end / width).ok().and_then(|at| buckets.get_mut(at)) {
                bucket.push(op);
            }
        }
        let series = |is_ok: bool, value: &dyn Fn(Vec<Micros>) -> Option<f64>| {
            [("lookups", Op::is_lookup as fn(&Op) -> bool), ("writes", Op::is_write)].map(
                |(class, is_kind)| {
                    let latencies = |ops: &Vec<&Op>| {
                        let ops = ops.iter().filter(|op| is_kind(op) && op.is_ok() == is_ok);
                        ops.map(|op| op.end.saturating_sub(op.start)).collect()
                    };
                    (class, buckets.iter().map(latencies).map(value).collect())
                },
            )
        };
        let rate = |latencies: Vec<Micros>| Some(latencies.len() as f64 / seconds(width));
        let p99 = |mut latencies: Vec<Micros>| {
            latencies.sort_unstable();
            latencies.get(latencies.len() * 99 / 100).map(|latency| seconds(*latency) * 1000.0)
        };
        self.chart("successes/s", width, &series(true, &rate), |value| value);
        self.chart("p99 ms (log)", width, &series(true, &p99), f64::ln_1p);
        self.chart("errors/s", width, &series(false, &rate), |value| value);
    }

    fn chart(&mut self, name: &str, bucket: Micros, series: &[Series], scale: fn(f64) -> f64) {
        let (top, bottom) = (self.y + GAP, self.y + GAP + CHART_HEIGHT);
        let highest = series.iter().flat_map(|(_, values)| values).flatten().copied().fold(1.0, f64::max);
        self.text("", 0.0, top + CHART_HEIGHT / 2.0 + 4.0, name);
        self.text("small end", LEFT - 6.0, top + 4.0, &format!("{highest:.0}"));
        self.text("small end", LEFT - 6.0, bottom + 3.0, "0");
        self.svg += &format!(r#"<path class="grid" d="M{LEFT} {top}h{WIDTH}M{LEFT} {bottom}h{WIDTH}"/>"#);
        for (class, values) in series {
            let (mut path, mut command) = (String::new(), 'M');
            for (index, value) in (0..).zip(values) {
                if let Some(value) = value {
                    let y = bottom - CHART_HEIGHT * scale(*value) / scale(highest);
                    path += &format!("{command}{:.1} {y:.1}", self.x(index * bucket + bucket / 2));
                }
                command = if value.is_some() { 'L' } else { 'M' };
            }
            self.svg += &format!(r#"<path class="{class}" d="{path}"/>"#);
        }
        self.y = bottom;
    }

    fn axis(&mut self) {
        let total = self.end / SECOND;
        if self.history.clock(0).is_some() {
            self.text("small", 0.0, self.y + 28.0, "UTC");
        }
        let step = [1, 2, 5, 10, 30, 60, 120, 300, 600]
            .into_iter()
            .find(|step| total / step <= 15)
            .unwrap_or(total / 10);
        for second in (0..=total / step).map(|tick| tick * step) {
            self.text("small middle", self.x(second * SECOND), self.y + 16.0, &format!("{second} s"));
            if let Some(clock) =
                self.history.clock(second * SECOND).as_ref().and_then(|time| time.get(11..19))
            {
                self.text("small middle", self.x(second * SECOND), self.y + 28.0, clock);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_label_gets_a_line_on_which_it_is_free() {
        let spans = [(0.0, 100.0), (20.0, 100.0), (40.0, 10.0), (60.0, 10.0), (110.0, 10.0)];
        let lines = Vec::from_iter(super::label_places(spans.into_iter()).into_iter().map(|(_, line)| line));
        assert_eq!(lines, [0, 1, 2, 2, 0]);
    }
}
