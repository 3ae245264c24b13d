//! The result of checking one rule.

use crate::tools::chaos::history::Micros;

/// Maximum violations shown per rule. The rest are only counted.
const SHOWN_MAX: usize = 3;

#[derive(Debug, Default)]
pub(in crate::tools::chaos) struct Finding {
    /// How many times the history exercised the rule.
    pub(in crate::tools::chaos) exercised: usize,
    pub(in crate::tools::chaos) violated: usize,
    /// The first violations.
    pub(in crate::tools::chaos) violations: Vec<Violation>,
    /// Why the check was inconclusive.
    pub(in crate::tools::chaos) doubt: Option<String>,
}

#[derive(Debug)]
pub(in crate::tools::chaos) struct Violation {
    pub(in crate::tools::chaos) at: Micros,
    pub(in crate::tools::chaos) summary: String,
    /// The few records that demonstrate the violation.
    pub(in crate::tools::chaos) proof: Vec<String>,
}

impl Finding {
    pub(super) fn is_full(&self) -> bool {
        self.violations.len() >= SHOWN_MAX
    }

    pub(super) fn violation(&mut self, at: Micros, summary: String, proof: impl FnOnce() -> Vec<String>) {
        self.violated += 1;
        if !self.is_full() {
            self.violations.push(Violation { at, summary, proof: proof() });
        }
    }
}
