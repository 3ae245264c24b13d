//! A change of access locks out a registered broker only by force, and such a broker is reported as refused.

use super::{Files, connect, signed, words};
use crate::client::{Client, registration, request};
use crate::cluster::partitions::{behind_proxies, partition};
use crate::controller::ON;
use crate::operator::{until_exits, until_prints};
use crate::process::{NO_DIALS, STABLE, cluster_with, leader, metric, retry, run, until};
use raft_namesrv::test_kit::wire::RemotingCommand;
use serde_json::Value;

const REFUSED: i32 = 16;

fn registration_of(name: &str) -> RemotingCommand {
    registration(name, "0", &format!("{name}:10911"), &[name, "TBW102"])
}

fn until_accepted(client: &mut Client, command: &RemotingCommand) {
    until("the request is accepted", || client.call(command).unwrap().code == 0);
}

/// Repeats a command until it exits with `code`, and has `text` in its errors and warnings. Returns those.
pub(super) fn until_says(code: i32, line: &str, text: &str) -> String {
    retry(|| {
        let output = run(&words(line));
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        let fits = output.status.code() == Some(code) && said.contains(text);
        if fits { Ok(said) } else { Err(format!("`{line}` says '{text}': {output:?}")) }
    })
}

#[test]
fn every_change_of_access_spares_a_broker_that_only_another_node_hears() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &[&[NO_DIALS], STABLE].concat());
    let at = format!("--http {}", nodes[0].http());
    files.add_user(&nodes[0], "broker");
    files.add_user(&nodes[0], "client");
    let (mut signing, mut unsigned, mut shop) = (connect(&nodes[1]), connect(&nodes[2]), connect(&nodes[1]));
    until_prints(0, &format!("users list --http {}", nodes[1].http()), "client");
    let register = signed(registration_of("signing"), "broker");
    until_accepted(&mut signing, &register);
    until_accepted(&mut unsigned, &registration_of("plain"));
    shop.call_ok(&signed(request(106, &[]), "client"));

    let enforce = format!("settings set aclMode enforce {at}");
    let said = until_says(1, &enforce, "plain at plain:10911: the request is not signed");
    assert!(said.contains("--force") && !said.contains("signing"), "{said}");
    let listed =
        until_prints(1, &format!("{enforce} --dry-run"), "1 registered broker and 1 connected caller");
    assert!(listed.contains("plain:10911"), "{listed}");
    until_prints(0, &format!("{enforce} --dry-run --force"), "Nothing was changed");
    unsigned.call_ok(&registration_of("plain"));
    // Nobody depends on a user while the nodes only warn.
    until_prints(
        0,
        &format!("users delete broker --dry-run {at}"),
        "0 registered brokers and 0 connected callers",
    );
    until_says(0, &format!("{enforce} --force"), "this locks out plain at");

    let other = files.write("other", "another-secret");
    for change in [
        "users delete broker",
        "users put broker --role client --keep-secrets",
        &format!("users put broker --role broker --secret-from {other}"),
        "settings set writeNetworks 10.0.0.0/8",
    ] {
        let said = until_says(1, &format!("{change} {at}"), "signing at signing:10911");
        assert!(!said.contains("plain"), "it is refused already: {said}");
    }
    until_exits(0, &format!("users rotate broker {at}"));
    until_says(1, &format!("users rotate broker --finish {at}"), "signing at signing:10911");
    signing.call_ok(&register);

    until_says(0, &format!("users delete client {at}"), "this locks out 1 connected caller");
    for admitting in ["writeNetworks 127.0.0.0/8", "aclOpenReads true", "aclMode warn"] {
        until_exits(0, &format!("settings set {admitting} {at}"));
    }
    until_says(1, &format!("users delete nobody --dry-run {at}"), "there is no user nobody");
    until_says(2, &format!("settings set orderMessageEnable true --dry-run {at}"), "nothing was changed");
}

#[test]
fn member_that_lags_or_hangs_does_not_block_a_harmless_change() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (nodes, proxies) = behind_proxies(dir.path(), &[&[NO_DIALS], STABLE].concat());
    let (current, behind) = (&nodes[leader(&nodes)], (leader(&nodes) + 1) % 3);
    let at = format!("--http {}", current.http());
    let (mut here, mut there) = (connect(current), connect(&nodes[behind]));
    until_accepted(&mut there, &registration_of("signing"));
    let heartbeat = request(904, &[("clusterName", "C"), ("brokerAddr", "signing:10911")]);
    let heartbeat = signed(heartbeat, "broker");

    partition(behind, true, &proxies);
    files.add_user(current, "broker");
    here.call_ok(&heartbeat);
    there.call_ok(&heartbeat);
    partition(behind, false, &proxies);
    until("the member's failed proof is overruled", || {
        let output = run(&words(&format!("settings set aclMode enforce --dry-run --json {at}")));
        let found: Value = serde_json::from_slice(&output.stdout).unwrap();
        output.status.success() && found["clients"]["nodes"][behind]["answer"].is_object()
    });

    nodes[behind].pause(true);
    let warning = format!("the callers of node {} were not checked", behind + 1);
    until_says(0, &format!("settings set aclMode enforce {at}"), &warning);
    here.call_ok(&heartbeat);
}

#[test]
fn refused_broker_is_marked_at_every_node_until_it_is_accepted_again() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &[&[NO_DIALS, "-DtrustedProxies=127.0.0.1"], STABLE].concat());
    let at = format!("--http {}", nodes[0].http());
    files.add_user(&nodes[0], "broker");
    let (mut plain, mut signing, mut stranger) = (connect(&nodes[1]), connect(&nodes[1]), connect(&nodes[1]));
    until_accepted(&mut plain, &registration_of("plain"));
    until_accepted(&mut signing, &signed(registration_of("signing"), "broker"));
    until_exits(0, &format!("settings set aclMode enforce --force {at}"));
    until("the broker is refused", || plain.call(&registration_of("plain")).unwrap().code == REFUSED);
    stranger.send_bytes(b"PROXY TCP4 10.0.0.9 127.0.0.1 40000 9876\r\n").unwrap();
    assert_eq!(stranger.call(&registration_of("signing")).unwrap().code, REFUSED);

    let marked = "refused (the request is not signed)";
    let assert_reported = || {
        for (code, command) in [(0, "brokers"), (5, "status --check-brokers"), (0, "why plain")] {
            let text = until_prints(code, &format!("{command} {at}"), marked);
            assert_eq!(text.matches(marked).count(), 1, "{text}");
        }
    };
    assert_reported();
    let gauge = "rocketmq_namesrv_broker_names_marked{mark=\"refused\"}";
    assert_eq!(metric::<u64>(&nodes[1], gauge), 1);

    drop(plain);
    until_prints(0, &format!("brokers {at}"), "lost");
    let mut restarted = connect(&nodes[1]);
    assert_eq!(restarted.call(&registration_of("plain")).unwrap().code, REFUSED);
    assert_reported();

    let mut corrected = connect(&nodes[2]);
    until_accepted(&mut corrected, &signed(registration_of("plain"), "broker"));
    until_exits(0, &format!("status --check-brokers {at}"));
    until("the node that has refused it knows", || metric::<u64>(&nodes[1], gauge) == 0);
}

#[test]
fn slave_that_returns_with_a_wrong_secret_is_marked_and_its_master_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node(&format!("{NO_DIALS} -DaclMode=enforce"));
    files.add_user(&node, "broker");
    let (mut brokers, slave) = (connect(&node), registration("g", "1", "slave:10911", &["g", "TBW102"]));
    until_accepted(&mut brokers, &signed(registration_of("g"), "broker"));
    until_accepted(&mut brokers, &signed(slave.clone(), "broker"));
    until_accepted(&mut brokers, &signed(RemotingCommand { code: 104, ..slave.clone() }, "broker"));
    assert_eq!(connect(&node).call(&signed(slave, "typo")).unwrap().code, REFUSED);
    let table = until_prints(0, &format!("brokers --http {}", node.http()), "slave:10911");
    let row = |address| table.lines().find(|row| row.contains(address)).unwrap().trim_end();
    assert!(row("g:10911").ends_with(" ok"), "{table}");
    assert!(row("slave:10911").ends_with(" refused (User:typo is not found)"), "{table}");
}

#[test]
fn controller_does_not_advise_starting_a_replica_that_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node(&format!("{ON} {NO_DIALS} -DnotifyBrokerRoleChanged=false"));
    let at = format!("--http {}", node.http());
    files.add_user(&node, "broker");
    // It registers with other nameservers.
    let mut replica = connect(&node);
    let of_group = |code, fields| request(code, fields).with("clusterName", "C").with("brokerName", "g");
    until_accepted(
        &mut replica,
        &of_group(1013, &[("appliedBrokerId", "1"), ("registerCheckCode", "g:1;1")]),
    );
    let heartbeat = of_group(
        904,
        &[
            ("brokerId", "1"),
            ("brokerAddr", "g:1"),
            ("heartbeatTimeoutMills", "1000"),
            ("epoch", "0"),
            ("maxOffset", "0"),
        ],
    );
    assert_eq!(replica.call(&heartbeat).unwrap().code, 0);
    replica.call_ok(&of_group(1003, &[("brokerId", "1"), ("brokerAddress", "g:1")]));
    until("it is elected", || {
        assert_eq!(replica.call(&heartbeat).unwrap().code, 0);
        replica.call(&of_group(1002, &[("brokerId", "1")])).unwrap();
        until_exits(0, &format!("controller status {at}")).contains(" master ")
    });

    until_says(1, &format!("settings set aclMode enforce {at}"), "g at g:1");
    until_exits(0, &format!("settings set aclMode enforce --force {at}"));
    assert_eq!(replica.call(&heartbeat).unwrap().code, REFUSED);
    let status = until_prints(0, &format!("controller status {at}"), "the nodes refuse their requests");
    assert!(status.contains(" refused ") && !status.contains("Start"), "{status}");
    until_prints(0, &format!("why g {at}"), "refused (the request is not signed)");
}
