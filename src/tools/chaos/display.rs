//! The live view: one line per fault and, on a terminal, a continuously updated line per node.

use super::history::{Effect, Slot, seconds};
use super::monitor::Monitor;
use super::recorder::{Recorder, lock};
use crate::cli::output;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const REDRAW: Duration = Duration::from_millis(200);

pub(super) struct Display {
    recorder: Arc<Recorder>,
    /// Hidden unless stdout is a terminal.
    live: ProgressBar,
    faults: Mutex<BTreeMap<Slot, String>>,
}

impl Display {
    pub(super) fn new(recorder: Arc<Recorder>) -> Self {
        let live = ProgressBar::with_draw_target(None, ProgressDrawTarget::stdout());
        live.set_style(
            ProgressStyle::with_template("{msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()),
        );
        Self { recorder, live, faults: Mutex::default() }
    }

    /// Prints a timestamped line. A closed stdout must not keep the run from healing its faults.
    pub(super) fn event(&self, text: &str) {
        drop(self.live.suspend(|| output::line(&format!("{:6.1} s  {text}", seconds(self.recorder.now())))));
    }

    pub(super) fn injected(&self, node: Slot, effect: Effect, kind: &str) {
        lock(&self.faults).insert(node, format!("{} ({kind})", effect.name()));
    }

    pub(super) fn healed(&self, node: Slot) {
        lock(&self.faults).remove(&node);
    }

    /// Redraws the node lines until the future is dropped.
    pub(super) async fn follow(&self, monitor: &Monitor) {
        loop {
            let mut text =
                format!("\n NODE  ROLE       TERM  REVISION  FAULT at {:.0} s", seconds(self.recorder.now()));
            for status in monitor.statuses() {
                let fault = lock(&self.faults).get(&status.node).cloned().unwrap_or_default();
                let [term, revision] = [status.term, status.revision]
                    .map(|number| if number == 0 { "-".to_owned() } else { number.to_string() });
                text += &format!(
                    "\n {:<4}  {:<9}  {term:<4}  {revision:<8}  {fault}",
                    status.node,
                    status.role.name()
                );
            }
            self.live.set_message(text);
            tokio::time::sleep(REDRAW).await;
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.live.finish_and_clear();
    }
}
