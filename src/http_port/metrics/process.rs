//! Process metrics, under the standard Prometheus names. Values that the OS does not provide are omitted.

use super::out::MetricWriter;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Unit;
use rustix::process::{Resource, getrlimit};
use std::time::Duration;
use std::{fmt, fs};

/// The unit of process times in `/proc`, regardless of the kernel's tick rate.
const TICK_MS: u64 = 10;
/// Fields of `/proc/self/stat`, numbered as in proc(5).
const USER_TIME: usize = 14;
const SYSTEM_TIME: usize = 15;
const START_TIME: usize = 22;

#[derive(Debug)]
pub(super) struct ProcessMetrics;

impl Collector for ProcessMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let [stat, status, system] = ["/proc/self/stat", "/proc/self/status", "/proc/stat"]
            .map(|path| fs::read_to_string(path).unwrap_or_default());
        if let Some((user, kernel)) = time(&stat, USER_TIME).zip(time(&stat, SYSTEM_TIME)) {
            out.total_seconds("cpu", "User and system CPU time", user + kernel)?;
        }
        if let Some((boot, start)) = number(&system, "btime").zip(time(&stat, START_TIME)) {
            out.seconds("start_time", "Process start as Unix time", Duration::from_secs(boot) + start)?;
        }
        let bytes = |name| number(&status, name).map(|kib| kib << 10);
        let files = fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as u64);
        for (name, help, unit, value) in [
            ("resident_memory", "Resident memory size", Some(&Unit::Bytes), bytes("VmRSS:")),
            ("virtual_memory", "Virtual memory size", Some(&Unit::Bytes), bytes("VmSize:")),
            ("threads", "Threads", None, number(&status, "Threads:")),
            ("open_fds", "Open files and sockets", None, files),
            (
                "max_fds",
                "Files and sockets that the process may open",
                None,
                getrlimit(Resource::Nofile).current,
            ),
        ] {
            value.map_or(Ok(()), |value| out.gauge(name, help, unit, value))?;
        }
        Ok(())
    }
}

fn time(stat: &str, field: usize) -> Option<Duration> {
    // The second field is the program name, which may contain spaces and parentheses.
    let (_, from_third) = stat.rsplit_once(')')?;
    let ticks: u64 = from_third.split_whitespace().nth(field - 3)?.parse().ok()?;
    Some(Duration::from_millis(ticks * TICK_MS))
}

/// Returns the number on the line that starts with `name`.
fn number(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
