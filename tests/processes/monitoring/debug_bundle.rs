//! `debug bundle`, unpacked by the system's tar.

use crate::process::{STABLE, cluster_with, command_for, failure_of, run, stdout_of, until};

#[test]
fn bundle_covers_all_running_nodes_and_contains_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    crate::security::Files(dir.path()).write("secret", "sesame-of-all-peers");
    let settings = format!(
        "peerSecretFile={}\ntls.server.keyPassword=sesame-of-java\nsnapshotEntries=4711\n",
        path("secret")
    );
    std::fs::write(path("settings"), settings).unwrap();
    let mut nodes = cluster_with(dir.path(), &[&["-c", &path("settings")], STABLE].concat());
    let at = nodes[0].at();
    let file = path("bundle.tar.gz");
    until("node 1 is the leader, which logs changes", || {
        run(&["transfer", "--to", "1", "-n", &at]).status.success()
    });
    until("the write succeeds", || {
        run(&["kv", "put", "N", "key", "sesame-of-kv", "-n", &at]).status.success()
    });
    until("node 2 has published its address", || {
        nodes[0].get("/api/v1/cluster").body.contains(&nodes[1].http())
    });
    nodes.pop();

    let printed = stdout_of(&["debug", "bundle", &file, "-n", &at]);
    assert!(printed.contains("node-3") && !printed.contains("node-2"), "{printed}");
    let text = |name: &str| {
        let unpacked =
            command_for("tar").args(["-xzOf", &file, &format!("raft-namesrv-debug/{name}")]).output();
        String::from_utf8(unpacked.unwrap().stdout).unwrap()
    };
    for (id, node) in (1..).zip(&nodes) {
        assert!(text(&format!("node-{id}/log.txt")).contains(&format!("running address={}", node.at())));
        assert!(text(&format!("node-{id}/status.json")).contains(&format!("\"nodeId\":{id}")));
        assert!(text(&format!("node-{id}/metrics.txt")).contains("rocketmq_namesrv_"));
        let settings = text(&format!("node-{id}/settings.json"));
        assert!(
            settings.contains("\"snapshotEntries\":\"4711\"") && settings.contains("orderMessageEnable"),
            "{settings}"
        );
    }
    assert!(text("missing.txt").contains("node-3"));
    let all = text("");
    assert!(all.contains("failureTolerance"));
    assert_eq!(all.lines().find(|line| line.contains("sesame")), None);

    assert!(failure_of(&["debug", "bundle", &file, "-n", &at]).1.contains("exists"));
    assert!(text("") == all);
}
