//! The benchmark report, including the nameservers' resource usage.

use super::load::Tally;
use crate::cli::Failure;
use crate::cli::output::{self, Format};
use serde::Serialize;
use std::time::Duration;

/// `/proc` reports CPU time in hundredths of a second, regardless of the kernel's tick (proc_pid_stat(5)).
const TICKS_PER_SECOND: f64 = 100.0;

/// The result of a benchmark.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    pub(super) seconds: f64,
    pub(super) loads: Vec<LoadReport>,
    pub(super) usage: Option<Usage>,
}

/// The result for one kind of request. The rate and latencies cover only successful requests.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LoadReport {
    name: &'static str,
    succeeded: u64,
    failed: u64,
    first_failure: Option<String>,
    per_second: f64,
    p50_us: u64,
    p99_us: u64,
    p999_us: u64,
    max_us: u64,
}

impl LoadReport {
    pub(super) fn new(name: &'static str, tally: &Tally, elapsed: Duration) -> Self {
        let latency = &tally.latency_us;
        Self {
            name,
            succeeded: latency.len(),
            failed: tally.failed,
            first_failure: tally.first_failure.clone(),
            per_second: latency.len() as f64 / elapsed.as_secs_f64(),
            p50_us: latency.value_at_quantile(0.5),
            p99_us: latency.value_at_quantile(0.99),
            p999_us: latency.value_at_quantile(0.999),
            max_us: latency.max(),
        }
    }

    fn row(&self) -> [String; 8] {
        let ms = |us| format!("{:.2}", us as f64 / 1000.0);
        let [p50, p99, p999, max] = [self.p50_us, self.p99_us, self.p999_us, self.max_us].map(ms);
        let succeeded = self.succeeded.to_string();
        let failed = self.failed.to_string();
        [self.name.to_owned(), format!("{:.0}", self.per_second), succeeded, failed, p50, p99, p999, max]
    }
}

/// Resource usage of local processes.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Usage {
    /// The sum over all processes.
    pub(super) cpu_seconds: f64,
    /// The maximum over all processes.
    resident_bytes: u64,
    /// The highest RSS that any of the processes has reached since it started.
    peak_resident_bytes: u64,
}

impl Usage {
    /// Reads the usage since the processes started.
    pub(super) fn of(pids: &[u32]) -> Result<Self, Failure> {
        let mut usage = Self::default();
        for pid in pids {
            let why = if cfg!(target_os = "linux") {
                "no such process on this machine"
            } else {
                "this needs Linux; leave it out"
            };
            let unknown = || Failure::refused(format!("--pid {pid}: {why}"));
            usage.add(*pid).ok_or_else(unknown)?;
        }
        Ok(usage)
    }

    fn add(&mut self, pid: u32) -> Option<()> {
        let read = |file| std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok();
        let stat = read("stat")?;
        let status = read("status")?;
        // The parenthesized name may contain spaces. `utime` and `stime` are fields 12 and 13 after it.
        for ticks in stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2) {
            self.cpu_seconds += ticks.parse::<f64>().ok()? / TICKS_PER_SECOND;
        }
        let kib = |key| status.split_once(key)?.1.split_whitespace().next()?.parse::<u64>().ok();
        self.resident_bytes = self.resident_bytes.max(kib("VmRSS:")? << 10);
        self.peak_resident_bytes = self.peak_resident_bytes.max(kib("VmHWM:")? << 10);
        Some(())
    }
}

impl Report {
    /// Prints the report.
    ///
    /// # Errors
    /// Fails if any request failed.
    pub(super) fn print(&self, format: Format) -> Result<(), Failure> {
        match format {
            Format::Json => output::json(self)?,
            Format::Text => self.print_table()?,
        }
        let failure = |load: &LoadReport| {
            Some(format!(
                "{} {} failed; first error: {}",
                load.failed,
                load.name,
                load.first_failure.as_ref()?
            ))
        };
        self.loads.iter().find_map(failure).map_or(Ok(()), |text| Err(Failure::refused(text)))
    }

    fn print_table(&self) -> std::io::Result<()> {
        let header = ["LOAD", "PER SECOND", "SUCCEEDED", "FAILED", "P50 MS", "P99 MS", "P99.9 MS", "MAX MS"];
        output::table(header, self.loads.iter().map(LoadReport::row).collect())?;
        let Some(usage) = &self.usage else { return Ok(()) };
        let requests: u64 = self.loads.iter().map(|load| load.succeeded + load.failed).sum();
        output::line(&format!(
            "CPU per request {:.1} µs; resident {} MiB, {} MiB at peak",
            usage.cpu_seconds * 1e6 / requests.max(1) as f64,
            usage.resident_bytes >> 20,
            usage.peak_resident_bytes >> 20,
        ))
    }
}
