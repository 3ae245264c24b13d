//! Metrics of TLS and access.

use super::out::Out;
use crate::node::RunningNode;
use crate::security::access::Verdict;
use prometheus_client::registry::Unit;
use std::fmt;

pub(super) fn write(out: &mut Out<'_>, running: &RunningNode) -> fmt::Result {
    let tls = running.server.counters().tls_connections.get();
    out.counter("tls_connections", "Connections to the RocketMQ port that began a TLS handshake", None, tls)?;
    let audited =
        Verdict::ALL.map(|verdict| (verdict.text().replace(' ', "_"), running.service.audit.total(verdict)));
    out.counters(
        "audited_requests",
        "Changing and refused requests, by the verdict on their access",
        "verdict",
        audited,
    )?;
    let ends = running.credentials.certificate_ends();
    out.gauges(
        "certificate_expiry_timestamp",
        "When a certificate of this node expires",
        Some(&Unit::Seconds),
        "use",
        ends,
    )
}
