//! What the cluster has withdrawn, a node that lacks that change does not grant.

use super::operators::{UNTRUSTING, all_routes, first_token, status_with};
use super::{Files, words};
use crate::cluster::partitions::{behind_proxies, partition};
use crate::operator::until_exits;
use crate::process::{SLOW_ELECTIONS, failure_of, leader, stdout_of, until};

#[test]
fn withdrawn_operator_changes_nothing_through_a_node_that_lags() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (nodes, proxies) = behind_proxies(dir.path(), &[&[UNTRUSTING], SLOW_ELECTIONS].concat());
    let (current, behind) = (&nodes[leader(&nodes)], (leader(&nodes) + 1) % 3);
    let by_first = format!("--http {} {}", current.http(), first_token(files, current));
    let put = |name: &str, role: &str, secret: &str| {
        let file = files.write("secret", secret);
        until_exits(0, &format!("users put {name} --role {role} --secret-from {file} {by_first}"));
        format!("{name}:{secret}")
    };
    let [deleted, rotated, demoted, staying] =
        ["deleted", "rotated", "demoted", "staying"].map(|name| put(name, "operator", "sesame-old"));
    let lagging = &nodes[behind];
    let own = stdout_of(&["token", "own", "--add-to", lagging.data().join("http-tokens").to_str().unwrap()]);
    until("the node knows the operators", || status_with(lagging, "GET /api/v1/log", &staying) == 200);

    partition(behind, true, &proxies);
    until_exits(0, &format!("users delete deleted {by_first}"));
    put("rotated", "operator", "sesame-new");
    put("demoted", "admin", "sesame-old");
    let uses_the_cluster = |(method, path): &(String, String)| {
        method == "POST" && path != "/api/v1/drain" || path == "/api/v1/backup"
    };
    let routes = all_routes(lagging).into_iter().filter(uses_the_cluster);
    let requests: Vec<_> = routes.map(|(method, path)| format!("{method} {path}")).collect();
    assert!(requests.len() >= 10);
    for request in &requests {
        for token in [&deleted, &rotated, &demoted] {
            assert_eq!(status_with(lagging, request, token), 503, "{request} by {token}");
        }
        // Without a body, a change that is admitted fails later.
        assert!(!request.starts_with("POST") || status_with(lagging, request, &own) == 415, "{request}");
    }
    for request in ["GET /api/v1/log", "GET /api/v1/backup?stale=true", "DELETE /api/v1/drain"] {
        assert_eq!([&staying, &own].map(|token| status_with(lagging, request, token)), [200; 2], "{request}");
    }

    let by_staying = format!("--timeout-ms 20000 --token-file {}", files.write("staying", &staying));
    let (_, error) = failure_of(&words(&format!("transfer --http {} {by_staying}", lagging.http())));
    assert!(error.contains("nothing was changed"), "{error}");
    // Either node may answer first.
    let both = format!("--http {},{}", lagging.http(), current.http());
    for value in ["true", "false"].repeat(3) {
        stdout_of(&words(&format!("settings set aclOpenReads {value} {both} {by_staying}")));
    }

    partition(behind, false, &proxies);
    for request in &requests {
        until(request, || {
            [&deleted, &rotated, &demoted].map(|token| status_with(lagging, request, token))
                == [401, 401, 403]
        });
    }
}
