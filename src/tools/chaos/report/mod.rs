//! The result of a run, as text and as one self-contained HTML page.

mod figures;
mod markup;
mod stays;
mod timeline;

use super::checker::{self, Conclusion, Verdict};
use super::history::{History, Micros, Outcome, seconds};
use crate::cli::output;
use markup::{escape, table};
use std::io;
use std::path::Path;

const RULE_COLUMNS: [&str; 3] = ["RULE", "EXERCISED", "VIOLATIONS"];
const FAULT_COLUMNS: [&str; 6] = [
    "FAULT",
    "COUNT",
    "MEDIAN WRITE OUTAGE",
    "LONGEST",
    "FAILED LOOKUPS AT HEALTHY NODES",
    "DEAD BROKER STAYED",
];
const WHY_FAILURES_PASS: &str =
    "Failed operations are expected: clients keep asking nodes that are down, cut off or without a leader.";
const WHY_THROUGHPUT_FALLS: &str = "In the final checks, the clients have stopped, so throughput falls. The run then waits for the nodes to \
     converge and for a frozen broker to leave, and reads each key once more.";
/// CSS classes and their labels.
const LEGEND: [(&str, &str); 13] = [
    ("leader", "Raft leader"),
    ("follower", "follower"),
    ("leaderless", "no leader"),
    ("unreachable", "no answer"),
    ("down", "down"),
    ("paused", "paused"),
    ("cut-off", "cut off"),
    ("slow", "slowed"),
    ("death", "broker dies"),
    ("election", "controller elects a broker master"),
    ("violated", "violation"),
    ("lookups", "lookups"),
    ("writes", "writes"),
];

pub(super) struct Report<'a> {
    history: &'a History,
    verdict: &'a Verdict,
    faults: Vec<[String; 6]>,
    /// The lines about dead brokers that stayed long.
    stays: Vec<String>,
}

impl<'a> Report<'a> {
    pub(super) fn new(history: &'a History, verdict: &'a Verdict) -> Self {
        let duration = |time: Option<&Micros>| {
            time.map_or_else(|| "-".to_owned(), |time| format!("{:.2} s", seconds(*time)))
        };
        let row = |(kind, figures): (&str, figures::Figures)| {
            [
                kind.to_owned(),
                figures.count.to_string(),
                duration(figures.median_write_outage().as_ref()),
                duration(figures.write_outages.last()),
                figures.failed_lookups.to_string(),
                duration(figures.dead_broker.as_ref()),
            ]
        };
        let stays = checker::stays(history);
        let faults = figures::by_kind(history, &stays).into_iter().map(row).collect();
        Self { history, verdict, faults, stays: stays::explain(history, &stays) }
    }

    fn conclusion(&self) -> &'static str {
        match self.verdict.conclusion() {
            Conclusion::Pass => "pass",
            Conclusion::Violation => "violation",
            Conclusion::Inconclusive => "inconclusive",
        }
    }

    fn totals(&self) -> String {
        let ops = &self.history.ops;
        let count = |outcomes: &[Outcome]| ops.iter().filter(|op| outcomes.contains(&op.outcome)).count();
        format!(
            "{} operations ({} ok, {} failed, {} unknown) in {:.0} s; faults: {}",
            ops.len(),
            count(&[Outcome::Ok]),
            count(&[Outcome::Failed, Outcome::NotSent]),
            count(&[Outcome::Unknown, Outcome::TimedOut, Outcome::Abandoned]),
            seconds(ops.last().map_or(0, |op| op.end)),
            self.history.faults.len(),
        )
    }

    fn explanation(&self) -> Option<&'static str> {
        let has_failures = self.history.ops.iter().any(|op| !op.is_ok());
        (has_failures && !self.history.faults.is_empty()).then_some(WHY_FAILURES_PASS)
    }

    fn rules(&self) -> Vec<[String; 3]> {
        let rules = self.verdict.rules.iter();
        rules
            .map(|(name, found)| {
                [(*name).to_owned(), found.exercised.to_string(), found.violated.to_string()]
            })
            .collect()
    }

    /// The violations with their evidence, and the reasons why checks were inconclusive.
    fn findings(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (rule, finding) in &self.verdict.rules {
            for violation in &finding.violations {
                let clock =
                    self.history.clock(violation.at).map_or_else(String::new, |at| format!(" at {at}"));
                lines.push(format!("Violation of \"{rule}\"{clock}: {}", violation.summary));
                lines.extend(violation.proof.iter().map(|line| format!("    {line}")));
            }
        }
        lines.extend(self.verdict.doubts.iter().map(|doubt| format!("Inconclusive: {doubt}")));
        lines.extend(self.verdict.omissions.iter().cloned());
        lines
    }

    pub(super) fn print(&self, file: &Path, page: Option<&Path>) -> io::Result<()> {
        output::line("")?;
        output::table(FAULT_COLUMNS, self.faults.clone())?;
        if !self.stays.is_empty() {
            output::line("")?;
            output::lines(&self.stays)?;
        }
        output::line("")?;
        output::table(RULE_COLUMNS, self.rules())?;
        let mut lines = self.findings();
        if !lines.is_empty() {
            lines.insert(0, String::new());
        }
        lines.extend([String::new(), format!("History: {}", file.display())]);
        lines.extend(page.map(|page| format!("Report:  {}", page.display())));
        lines.push(format!("Repeat:  {}", self.history.run.command));
        lines.extend(self.explanation().map(str::to_owned));
        lines.push(format!("{}: {}", self.conclusion(), self.totals()));
        output::lines(&lines)
    }

    pub(super) fn html(&self) -> String {
        let (conclusion, seed) = (self.conclusion(), self.history.run.seed);
        let legend: String =
            LEGEND.iter().map(|(class, label)| format!(r#"<span class="{class}">{label}</span> "#)).collect();
        format!(
            r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Chaos run {seed}: {conclusion}</title>
<style>{style}</style>
<h1>Chaos run: <span class="{conclusion}">{conclusion}</span></h1>
<p>{totals}{started}<br>{explanation}</p>
<p><code>{command}</code></p>
<pre>{findings}</pre>
<p class="narrow">Scroll sideways for the whole timeline.</p>
<div class="wide" tabindex="0">{timeline}</div>
<p class="legend">{legend}</p>
<p>{final_checks}</p>
<h2>Faults</h2>
{faults}<pre>{stays}</pre>
<h2>Rules</h2>
{rules}</html>
"#,
            style = include_str!("style.css"),
            explanation = self.explanation().unwrap_or_default(),
            totals = self.totals(),
            started = self.history.clock(0).map_or_else(String::new, |at| format!("; started at {at}")),
            command = escape(&self.history.run.command),
            findings = escape(&self.findings().join("\n")),
            timeline = timeline::render(self.history, self.verdict),
            final_checks = self.history.healed.map_or("", |_| WHY_THROUGHPUT_FALLS),
            stays = escape(&self.stays.join("\n")),
            faults = table(FAULT_COLUMNS, &self.faults),
            rules = table(RULE_COLUMNS, &self.rules()),
        )
    }
}
