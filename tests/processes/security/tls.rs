//! TLS on the RocketMQ port.

use super::{Authority, Files, connect, server_flags, words};
use crate::client::{Client, registration, request};
use crate::operator::{alerted, healthy};
use crate::process::{Node, failure_of, metric, run, until};
use rustls::version::{TLS12, TLS13};

fn is_served(client: &mut Client) -> bool {
    client.call(&request(106, &[])).is_ok_and(|response| response.code == 0)
}

fn lists_topics(node: &Node, flags: &str) -> bool {
    run(&words(&format!("topics --timeout-ms 20000 -n {} {flags}", node.at()))).status.success()
}

const ANY_TLS: &str = "--tls --insecure-skip-tls-verify";

#[test]
fn tls_mode_selects_the_connections_and_needs_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let java = files.write("tls.properties", "tls.server.mode=enforcing\n");
    let lax = files.write("lax.properties", "tls.server.mode=permissive\n");
    for (flags, served) in [
        ("", [true, true]),
        ("-Dtls.server.mode=disabled", [true, false]),
        (&format!("-Dtls.server.mode=disabled -Dtls.config.file={java}"), [false, true]),
        (&format!("-Dtls.server.mode=enforcing -Dtls.config.file={lax}"), [false, true]),
    ] {
        let node = files.node(flags);
        assert_eq!(["", ANY_TLS].map(|flags| lists_topics(&node, flags)), served, "{flags}");
    }
}

#[test]
fn client_certificates_are_checked_as_in_java() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let server = files.write("server", &ca.issue("127.0.0.1"));
    let trust = files.write("ca", &ca.0.pem());
    // No certificate, a valid one, one from another CA, and an expired one.
    let identities = [String::new(), ca.issue("a"), Authority::new().issue("a"), ca.issue_until("a", 2001)];
    for (need, checked, served) in [
        ("none", true, [true, true, true, true]),
        ("optional", false, [true, true, true, true]),
        ("optional", true, [true, true, false, false]),
        ("require", false, [false, true, true, true]),
        ("REQUIRE", true, [false, true, false, false]),
    ] {
        let node = files.node(&format!(
            "{} -Dtls.server.mode=permissive -Dtls.server.need.client.auth={need} -Dtls.server.authClient={checked} -Dtls.server.trustCertPath={trust}",
            server_flags(&server)
        ));
        let tried = identities.each_ref().map(|own| is_served(&mut connect(&node).with_tls(ca.client(own))));
        assert_eq!(tried, served, "{need} {checked}");
        let own = files.write("client", &identities[1]);
        assert!(lists_topics(&node, &format!("--tls --cacert {trust} --cert {own}")));
    }
}

#[test]
fn required_certificate_needs_a_choice_of_both_keys_that_can_undo_it() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let own = files.write("own", &Authority::new().issue("127.0.0.1"));
    let require = format!(
        "{} -Dtls.server.need.client.auth=require -Dtls.server.trustCertPath={own}",
        server_flags(&own)
    );
    for given in ["", "-Dtls.server.authClient=true", "-Dtls.server.mode=enforcing"] {
        let refusal = files.refusal(&format!("{require} {given}"));
        assert!(
            refusal.contains("authClient=true and") && refusal.contains("authClient=false and"),
            "{refusal}"
        );
    }
    assert!(lists_topics(&files.node(&format!("{require} -Dtls.server.mode=disabled")), ""));
}

#[test]
fn openssl_files_work_and_each_mistake_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let data = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/data/tls");
    let with = |key: &str, password: &str| {
        let key = files.write(key, &std::fs::read_to_string(format!("{data}/{key}")).unwrap());
        let certificate = files.write("certificate", include_str!("../data/tls/version-1.pem"));
        format!(
            "{} -Dtls.server.keyPath={key} -Dtls.server.keyPassword={password}",
            server_flags(&certificate)
        )
    };
    for flags in [with("pkcs1.key", ""), with("pkcs1.key", "unused"), with("pbes2.key", "server")] {
        assert!(lists_topics(&files.node(&flags), ANY_TLS), "{flags}");
    }
    let other = files.write("other", &Authority::new().issue("a"));
    for (flags, message) in [
        (&*with("pbes2.key", ""), "no keyPassword"),
        (&with("pbes2.key", "sesame"), "keyPassword is wrong"),
        (&with("pbes1.key", "server"), "-provider legacy -provider default"),
        (&format!("{} -Dtls.server.certPath={other}", with("pkcs1.key", "")), "does not match"),
        (&server_flags("/missing"), "cannot read /missing"),
        ("-Dtls.test.mode.enable=false", "needs tls.server.certPath"),
        ("-Dtls.server.need.client.auth=required", "is not none, optional or require"),
        ("-Dtls.server.need.client.auth=require", "needs tls.test.mode.enable=false"),
        ("-Dtls.server.mode=enforce", "is not disabled, permissive or enforcing"),
        ("-Dtls.sever.mode=enforcing", "unknown security setting tls.sever.mode"),
    ] {
        let refusal = files.refusal(flags);
        assert!(refusal.contains(message) && !refusal.contains("sesame"), "{flags}: {refusal}");
    }
}

#[test]
fn certificate_reload_keeps_connections_and_skips_bad_files() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let old = Authority::new();
    let new = Authority::new();
    let certificate = files.write("certificate", &old.issue("127.0.0.1"));
    let key = files.path("key");
    std::fs::copy(&certificate, &key).unwrap();
    let node = files.node(&format!("{} -Dtls.server.keyPath={key}", server_flags(&certificate)));
    let shows = |ca: &Authority| is_served(&mut connect(&node).with_tls(ca.client("")));
    let mut lasting = connect(&node).with_tls(old.client(""));
    assert!(is_served(&mut lasting));

    files.write("certificate", &new.issue_until("127.0.0.1", 2100));
    node.logged_until("does not match");
    alerted(&node, &["credentials-rocketmq-1"]);
    assert!(shows(&old) && !shows(&new));
    // Swap in a symlink, as Kubernetes does.
    std::os::unix::fs::symlink(&certificate, files.path("link")).unwrap();
    std::fs::rename(files.path("link"), &key).unwrap();
    healthy(&node);
    assert!(shows(&new) && !shows(&old) && is_served(&mut lasting));
    let expiry: u64 =
        metric(&node, "rocketmq_namesrv_certificate_expiry_timestamp_seconds{use=\"rocketmq\"}");
    assert_eq!(expiry, 4_102_444_800);

    for (wrong, message) in
        [(new.issue_until("127.0.0.1", 2001), "expired"), (String::new(), "no PEM certificate")]
    {
        files.write("certificate", &wrong);
        node.logged_until(message);
        assert!(shows(&new) && is_served(&mut lasting));
    }
}

#[test]
fn large_frames_reach_a_slow_reader_and_disconnects_are_seen() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let node = files.node(&server_flags(&files.write("server", &ca.issue("127.0.0.1"))));
    let topics: Vec<_> = (0..2_000).map(|number| format!("{number:0200}")).collect();
    let mut broker = connect(&node).with_tls(ca.client(""));
    broker.call_ok(&registration(
        "a",
        "0",
        "10.0.0.1:10911",
        &topics.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
    let list = connect(&node).call_ok(&request(206, &[])).body;
    // Not the broker's connection, whose close after a slow response would count as a timeout.
    let mut reader = connect(&node).with_tls(ca.client(""));
    // More than the socket buffers hold.
    for _ in 0..40 {
        reader.send(&request(206, &[])).unwrap();
    }
    for _ in 0..40 {
        until("the next list arrives", || {
            let response = reader.next().unwrap();
            // A list that has queued for too long gets SYSTEM_BUSY.
            if response.code == 2 {
                reader.send(&request(206, &[])).unwrap();
                return false;
            }
            assert!(response.body == list, "code {}, {} bytes", response.code, response.body.len());
            true
        });
    }
    drop(broker);
    until("the broker is removed", || crate::process::removed(&node) == (0, 1));
}

#[test]
fn handshake_has_time_and_size_limits() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DframeTimeoutSeconds=1");
    let record = [&[0x16, 3, 1, 0x40, 0, 1, 0, 0xff, 0][..], &[0; (16 << 10) - 4]].concat();
    for (closed, bytes) in [(1, &*record.repeat(2)), (2, &record[..20])] {
        let mut stream = std::net::TcpStream::connect(node.address).unwrap();
        drop(std::io::Write::write_all(&mut stream, bytes));
        until("the connection is closed", || {
            metric::<u8>(&node, "rocketmq_namesrv_connections_closed_total{reason=\"tls\"}") == closed
        });
    }
    node.logged_until("HandshakePayloadTooLarge");
}

#[test]
fn self_signed_ca_works_as_its_own_identity() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    // As generated by a plain `openssl req -x509`: CA:TRUE, and no host name.
    let [own, other] = ["own", "other"].map(|name| {
        let ca = Authority::new();
        files.write(name, &(ca.0.pem() + &ca.0.key().serialize_pem()))
    });
    let checks =
        "-Dtls.server.need.client.auth=require -Dtls.server.authClient=true -Dtls.server.mode=enforcing";
    let node = files.node(&format!("{} {checks} -Dtls.server.trustCertPath={own}", server_flags(&own)));
    assert!(lists_topics(&node, &format!("--tls --cacert {own} --cert {own}")));
    assert!(!lists_topics(&node, &format!("--tls --cacert {own} --cert {other}")));
    let (_, text) =
        failure_of(&words(&format!("topics -n {} --tls --cacert {other} --cert {own}", node.at())));
    assert!(text.contains("UnknownIssuer"), "{text}");
}

#[test]
fn tls_protocols_selects_the_versions() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let server = server_flags(&files.write("server", &ca.issue("127.0.0.1")));
    for (protocols, served) in
        [("TLSv1.3", [false, true]), ("TLSv1.1,TLSv1.2", [true, false]), ("TLSv1", [true, true])]
    {
        let node = files.node(&format!("{server} -Dtls.protocols={protocols}"));
        let tried = [&TLS12, &TLS13].map(|version| {
            let mut roots = rustls::RootCertStore::empty();
            roots.add(ca.0.der().clone()).unwrap();
            let client =
                rustls::ClientConfig::builder_with_provider(raft_namesrv::test_kit::credentials::provider());
            let client = client.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots);
            is_served(&mut connect(&node).with_tls(client.with_no_client_auth()))
        });
        assert_eq!(tried, served, "{protocols}");
        assert_eq!(node.startup_log.concat().contains("so both are enabled"), protocols == "TLSv1");
    }
}

#[test]
fn future_certificate_is_used_once_it_becomes_valid() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let old = Authority::new();
    let new = Authority::new();
    let node = files.node(&server_flags(&files.write("server", &old.issue("127.0.0.1"))));
    let soon = std::time::SystemTime::now() + std::time::Duration::from_secs(3);
    files.write("server", &new.issue_with("127.0.0.1", |own| own.not_before = soon.into()));
    node.logged_until("credentials for rocketmq reloaded");
    // Certificate validity has one-second resolution.
    assert!(std::time::SystemTime::now() + std::time::Duration::from_secs(1) >= soon);
    assert!(is_served(&mut connect(&node).with_tls(new.client(""))));
}
