//! Logs, metrics and the debug bundle.

mod debug_bundle;
mod log_lines;
mod logging;
mod metrics;
