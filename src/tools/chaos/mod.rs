//! `chaos`: injects faults into a cluster under load, records a history, and checks it. `docs/chaos.md` is
//! the manual.

mod args;
mod attach;
mod checker;
mod cluster;
mod display;
mod history;
mod monitor;
mod nemesis;
mod recorder;
mod report;
mod run;
mod workload;

pub(crate) use args::Args;

use crate::cli::Failure;
use args::Action;
use checker::Conclusion;
use history::History;
use std::path::Path;

const VIOLATION: u8 = 6;
const INCONCLUSIVE: u8 = 7;

/// Runs the experiment, or checks an earlier one.
///
/// # Errors
/// The run cannot start, violates a rule, or is inconclusive.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    if let Some(Action::Check { file, report }) = &args.action {
        return check(file, report.as_deref());
    }
    let (directory, target) = run::run(args).await?;
    check(&directory.join(run::HISTORY_FILE), Some(&directory.join("report.html")))?;
    // Keep the nodes' data as evidence unless the run passed.
    target.remove_data();
    Ok(())
}

fn check(file: &Path, page: Option<&Path>) -> Result<(), Failure> {
    page.map_or(Ok(()), |page| crate::cli::arguments::check_output(page, Some(file)))?;
    let history = History::read(file)?;
    let verdict = checker::check(&history);
    let report = report::Report::new(&history, &verdict);
    if let Some(page) = page {
        crate::cli::export::replace(page, report.html().as_bytes()).map_err(|e| {
            Failure::refused(format!(
                "cannot write {}: {e}. Choose another path for the report.",
                page.display()
            ))
        })?;
    }
    report.print(file, page)?;
    let (exit_code, message) = match verdict.conclusion() {
        Conclusion::Pass => return Ok(()),
        Conclusion::Violation => (VIOLATION, "the history violates a rule. Keep it for the bug report."),
        Conclusion::Inconclusive if !history.problems.is_empty() => {
            (INCONCLUSIVE, "the run is inconclusive. Fix the problem that it reports, and run it again.")
        }
        Conclusion::Inconclusive => {
            (INCONCLUSIVE, "the run is inconclusive. Run it longer, or on a less busy machine.")
        }
    };
    Err(Failure { exit_code, ..Failure::refused(message.to_owned()) })
}
