//! Secrets and certificates on the peer port.

use super::{Authority, Files, words};
use crate::operator::{healthy, until_exits, until_prints};
use crate::process::{Node, cluster_behind, cluster_with, leader, status, until};
use crate::tcp_proxy::TcpProxy;
use rcgen::ExtendedKeyUsagePurpose;
use std::os::unix::fs::PermissionsExt;

const OLD: &str = "sesame-of-last-year";
const NEW: &str = "sesame-of-this-year";

fn mutual_flags(own: &str, trust: &str) -> String {
    format!("-DpeerTlsCertPath={own} -DpeerTlsKeyPath={own} -DpeerTlsTrustCertPath={trust}")
}

/// Restarts a node with extra flags.
fn restart(node: Node, flags: &str) -> Node {
    let stopped = node.stop();
    Node::start_unready(stopped.data(), &words(&format!("{} {flags}", stopped.arguments().join(" "))))
}

/// Asserts that a write through one node reaches all of them.
fn replicates(nodes: &[Node], value: &str) {
    until_exits(0, &format!("kv put n k {value} -n {}", nodes[0].at()));
    for node in nodes.iter() {
        until_prints(0, &format!("kv get n k -n {}", node.at()), value);
    }
}

fn until_alert(node: &Node, text: &str) {
    until(text, || status(node)["alerts"].to_string().contains(text));
}

#[test]
fn open_peer_port_and_weak_secrets_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let open = "--peer-listen 0.0.0.0:0";
    let readable = files.write("readable", OLD);
    std::fs::set_permissions(&readable, PermissionsExt::from_mode(0o644)).unwrap();
    for (flags, message) in [
        (open, "insecurePeers=true"),
        ("--peer-secret sesame-15-bytes", "shorter than 16 bytes"),
        (&format!("-DpeerSecretFile={readable}"), "mode 0644"),
        (&format!("{open} -DpeerSecretFile={}", files.write("empty", " \n")), "has 0 secrets"),
        ("-DpeerSecretFile=/missing", "cannot read /missing"),
        ("-DpeerTlsKeyPath=key", "together"),
    ] {
        let refusal = files.refusal(flags);
        assert!(refusal.contains(message) && !refusal.contains("sesame"), "{flags}: {refusal}");
    }
    assert!(
        files
            .node(&format!("{open} -DinsecurePeers=true"))
            .startup_log
            .concat()
            .contains("can impersonate a node")
    );
    let mut program = crate::process::program();
    program.env("RAFT_NAMESRV_PEER_SECRET", OLD);
    program.args(words(&format!("serve --data {} --listen 127.0.0.1:0 {open}", files.path("data"))));
    let node = Node::spawn(program);
    assert!(node.startup_log.concat().contains("peerSecret=(hidden)"));
}

#[test]
fn peer_traffic_is_encrypted_with_a_secret_or_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let mutual = mutual_flags(&files.write("own", &ca.issue("127.0.0.1")), &files.write("ca", &ca.0.pem()));
    for (name, flags) in [("plain", ""), ("secret", &format!("--peer-secret {OLD}")), ("mutual", &mutual)] {
        let mut proxies = Vec::new();
        let nodes = cluster_behind(&dir.path().join(name), &words(flags), |_, own| {
            proxies.push(TcpProxy::to(own));
            proxies[proxies.len() - 1].address
        });
        let recorded = || proxies.iter().flat_map(TcpProxy::record).collect::<Vec<_>>();
        recorded();
        replicates(&nodes, "confidential");
        assert_eq!(String::from_utf8_lossy(&recorded()).contains("confidential"), name == "plain", "{name}");
    }
}

#[test]
fn secret_is_rotated_live_and_the_old_one_is_then_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster_with(dir.path(), &[&format!("-DpeerSecretFile={}", files.write("of-two", OLD))]);
    let steps = [OLD.to_owned(), format!("{OLD}\n{NEW}"), format!("{NEW}\n{OLD}"), NEW.to_owned()];
    // The third node stays one step behind, and its restart opens new connections in both directions.
    for (number, [before, now]) in steps.array_windows().enumerate() {
        files.write("of-two", now);
        for node in nodes[..2].iter() {
            node.logged_until("credentials for peers reloaded");
        }
        let third =
            restart(nodes.pop().unwrap(), &format!("-DpeerSecretFile={}", files.write("of-third", before)));
        nodes.push(third);
        replicates(&nodes, &format!("step-{number}"));
        let advice = healthy(&nodes[2])["advice"].to_string();
        let rotating = ["1, 2;", "1, 2, 3;", "3;"][number];
        assert!(advice.contains(&format!("two secrets are valid at node {rotating}")), "{advice}");
    }
    files.write("of-third", OLD);
    let third = restart(nodes.pop().unwrap(), "");
    nodes[0].logged_until("does not know the peer secret");
    until_alert(&third, "rejects this node's peer secret");
    assert_eq!(status(&third)["leader"], serde_json::Value::Null);
    files.write("of-third", NEW);
    assert_eq!(healthy(&third)["advice"], serde_json::json!([]));
}

#[test]
fn certificate_must_come_from_the_ca_and_name_the_member() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let trust = files.write("ca", &ca.0.pem());
    let flags = mutual_flags(&files.write("own", &ca.issue("127.0.0.1")), &trust);
    let mut nodes = cluster_with(dir.path(), &words(&flags));
    let third =
        restart(nodes.pop().unwrap(), &mutual_flags(&files.write("third", &ca.issue("a.example")), &trust));
    until_alert(&third, "refuses the certificate of node 3");
    until_prints(5, &format!("status --http {}", nodes[0].http()), "not valid for name");
    files.write("third", &Authority::new().issue("127.0.0.1"));
    until_alert(&third, "TLS failed");
    assert_eq!(status(&third)["leader"], serde_json::Value::Null);
    files.write("third", &ca.issue("127.0.0.1"));
    healthy(&third);

    let members = format!("1={},2={},3={}", nodes[0].peers(), nodes[1].peers(), third.peers());
    let fourth = Node::start_unready(
        &dir.path().join("4"),
        &words(&format!("{flags} --node-id 4 --members {members}")),
    );
    until_exits(0, &format!("members add 4={} -n {}", fourth.peers(), third.at()));
    let others = [fourth, third];
    replicates(&others, "joined");

    // A process with the removed member's id and certificate claims to have no membership information.
    let [_, third] = others;
    let stopped = third.stop();
    until_exits(0, &format!("members remove 3 -n {}", nodes[0].at()));
    until_alert(&stopped.wiped().start_unready(), "this node is not a member");
}

#[test]
fn shared_comment_line_does_not_admit_a_wrong_secret() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let flag = |name, secret| {
        format!("-DpeerSecretFile={}", files.write(name, &format!("# the secret of all nodes\n{secret}\n")))
    };
    let mut nodes = cluster_with(dir.path(), &[&flag("right", NEW)]);
    let third = restart(nodes.pop().unwrap(), &flag("wrong", OLD));
    until_prints(5, &format!("status --http {}", nodes[0].http()), "rejects this node's peer secret");
    assert_eq!(status(&third)["leader"], serde_json::Value::Null);
}

#[test]
fn renewed_certificate_and_stalled_leader_cause_no_early_election() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let flags = mutual_flags(&files.write("own", &ca.issue("127.0.0.1")), &files.write("ca", &ca.0.pem()));
    let mut nodes = cluster_with(dir.path(), &words(&flags));
    files.write("own", &ca.issue("127.0.0.1"));
    let mut lines: Vec<_> =
        nodes.iter().flat_map(|node| node.logged_until("credentials for peers reloaded")).collect();
    replicates(&nodes, "renewed");

    // The worst overload: the leader gets no CPU at all. Only the timeout may replace it.
    let stalled = nodes.remove(leader(&nodes));
    stalled.pause(true);
    replicates(&nodes, "stalled");
    stalled.pause(false);
    nodes.push(stalled);
    replicates(&nodes, "resumed");
    lines.extend(nodes.iter().flat_map(Node::logged));
    const EARLY: &str = "campaigns at once";
    assert!(!lines.concat().contains(EARLY), "{lines:#?}");

    // On a busy machine, the timeout can come first.
    until("a killed leader is replaced early", || {
        let killed = nodes.remove(leader(&nodes)).kill();
        leader(&nodes);
        nodes.push(killed.start());
        nodes.iter().any(|node| node.has_logged(EARLY))
    });
}

#[test]
fn invalid_renewed_certificate_is_not_used() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let host = "127.0.0.1";
    let flags = mutual_flags(&files.write("own", &ca.issue(host)), &files.write("ca", &ca.0.pem()));
    let mut nodes = cluster_with(dir.path(), &words(&flags));
    let server_only =
        ca.issue_with(host, |own| own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    for (renewed, why) in [
        (
            ca.issue_with(host, |own| own.not_before = rcgen::date_time_ymd(2100, 1, 1)),
            "is not valid until 2100",
        ),
        (ca.issue("a.example"), "is not valid for this node's host, 127.0.0.1"),
        (Authority::new().issue(host), "is not trusted by peerTlsTrustCertPath"),
        (server_only, "lacks the extended key usage clientAuth"),
    ] {
        files.write("own", &renewed);
        for node in nodes.iter() {
            until_alert(node, why);
        }
    }
    // The other two still use their previous certificate, so a restarted node is accepted.
    let good = mutual_flags(&files.write("third", &ca.issue(host)), &files.path("ca"));
    let third = restart(nodes.pop().unwrap(), &good);
    nodes.push(third);
    replicates(&nodes, "renewed");
    files.write("own", &ca.issue(host));
    healthy(&nodes[0]);
}

#[test]
fn certificate_that_peers_do_not_trust_raises_an_alert() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let old = Authority::new();
    let new = Authority::new();
    let own = files.write("own", &old.issue("127.0.0.1"));
    let trust = files.write("ca", &old.0.pem());
    let mut nodes = cluster_with(dir.path(), &words(&mutual_flags(&own, &trust)));
    let both = old.0.pem() + &new.0.pem();
    let flags = mutual_flags(&files.write("third", &old.issue("127.0.0.1")), &files.write("both", &both));
    let third = restart(nodes.pop().unwrap(), &flags);
    healthy(&third);
    files.write("third", &new.issue("127.0.0.1"));
    until_alert(&third, "TLS failed");
    files.write("ca", &both);
    healthy(&third);
}
