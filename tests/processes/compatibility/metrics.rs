//! Metrics with their types, labels and fixed label values.

use super::list::{List, Names};
use super::{http, private_file, stdout};
use crate::binary;
use crate::process::{leader, until};

/// Metrics that appear some time after startup. Only the leader exports the second one.
const LATE: [&str; 2] =
    ["rocketmq_namesrv_disk_free_bytes ", "rocketmq_namesrv_peer_round_trip_seconds_count{"];

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn metrics_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    // A certificate adds the expiry metric.
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let pem = private_file(dir.path(), &(issued.cert.pem() + &issued.signing_key.serialize_pem()));
    let certificate = format!("-Dtls.server.certPath={pem}");
    let key = format!("-Dtls.server.keyPath={pem}");
    let nodes = binary::cluster(dir.path(), 2, &["-Dtls.test.mode.enable=false", &certificate, &key]);
    // A request adds the duration metric.
    for node in &nodes {
        stdout(&format!("topics --timeout-ms 60000 -n {}", node.at()));
    }

    let mut text = String::new();
    until(&format!("the leader exports {LATE:?}"), || {
        text = http::text(&nodes[leader(&nodes)], "GET", "/metrics", "");
        LATE.iter().all(|metric| text.contains(metric))
    });
    List::read("metrics").assert_kept_and_complete(&parse(&text));
}

fn parse(text: &str) -> Names {
    let mut names = Names::default();
    let mut metric = "";
    for line in text.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            metric = name;
            names.add(metric, kind);
        } else if let Some((_, rest)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            for pair in rest.split('}').next().unwrap().split(',') {
                let (label, value) = pair.split_once('=').unwrap();
                let value = if has_fixed_values(metric, label) { value.trim_matches('"') } else { "*" };
                names.add(metric, &format!("{label}={value}"));
            }
        }
    }
    names
}

fn has_fixed_values(metric: &str, label: &str) -> bool {
    !["commit", "le", "peer", "version"].contains(&label)
        && metric != "rocketmq_namesrv_request_duration_seconds"
}
