//! Tokens and TLS on the HTTP port.

use super::{Authority, Files, words};
use crate::operator::until_exits;
use crate::process::{Node, PATIENCE, exit_status, failure_of, follow, get, stdout_of};
use raft_namesrv::ClientCredentials;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;

const UNDRAIN: &str = "DELETE /api/v1/drain";
const HOST: &str = "Host: 127.0.0.1";

pub(super) fn status_of(node: &Node, request: &str, headers: &str) -> u16 {
    let mut stream = std::net::TcpStream::connect(node.http()).unwrap();
    let mut line = [0; 12];
    stream.write_all(format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
    stream.read_exact(&mut line).unwrap();
    str::from_utf8(&line[9..]).unwrap().parse().unwrap()
}

#[test]
fn changes_need_a_token_that_can_be_added_and_revoked_live() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut program = crate::process::program();
    program.env_remove("RAFT_NAMESRV_HTTP_TRUST_LOOPBACK");
    program.args(["serve", "--listen", "127.0.0.1:0", "--data", &files.path("data")]);
    let node = Node::spawn(program);
    node.boot_line();
    for path in words("/ /livez /readyz /metrics /api/v1/cluster /api/v1/topics") {
        assert_eq!(status_of(&node, &format!("GET {path}"), HOST), 200, "{path}");
    }
    let private = "backup backup?stale=true log users requests";
    for (method, paths) in [
        (
            "POST",
            "members transfer drain alerts users controller/elect controller/import controller/maintenance",
        ),
        ("GET", private),
        ("HEAD", private),
    ] {
        for path in words(paths) {
            assert_eq!(status_of(&node, &format!("{method} /api/v1/{path}"), HOST), 401, "{method} {path}");
        }
    }
    for path in words("//api/v1/backup /api/v1/%62ackup /livez/../api/v1/backup /API/v1/backup") {
        assert_eq!(status_of(&node, &format!("GET {path}"), HOST), 404, "{path}");
    }
    let backup = format!("backup {} -n {}", files.path("backup"), node.at());
    assert!(failure_of(&words(&backup)).1.contains("raft-namesrv token NAME --add-to DATA/http-tokens"));

    let utf16 = files.path("utf16-tokens");
    std::fs::write(&utf16, b"\xff\xfe#\0\n\0").unwrap();
    assert!(failure_of(&["token", "alice", "--add-to", &utf16]).1.contains("save it as UTF-8"));
    assert_eq!(std::fs::read(&utf16).unwrap(), b"\xff\xfe#\0\n\0");

    let hashes = files.path("data/http-tokens");
    let [alice, bob] = ["alice", "bob"].map(|name| stdout_of(&["token", name, "--add-to", &hashes]));
    until_exits(0, &format!("{backup} --token-file {}", files.write("token", &alice)));
    node.logged_until("audit: allowed user=\"alice\"");
    let stored = std::fs::read_to_string(&hashes).unwrap();
    assert!(!stored.contains(alice.trim()));
    let with = |token: &str| status_of(&node, UNDRAIN, &format!("Authorization: Bearer {}", token.trim()));
    assert_eq!([&*alice, &bob, &alice[1..], &stored[..64], ""].map(with), [200, 200, 401, 401, 401]);
    std::fs::write(&hashes, stored.lines().last().unwrap()).unwrap();
    assert_eq!([&*alice, &bob].map(with), [401, 200]);
    std::fs::set_permissions(&hashes, PermissionsExt::from_mode(0o666)).unwrap();
    assert_eq!(with(&bob), 401);
    node.logged_until("other users can add tokens");
    drop(node);
    assert!(
        files
            .refusal(&format!("-DhttpTokenFile={}", files.path("token")))
            .contains("token:1: expected a SHA-256 and a name")
    );
}

#[test]
fn token_file_may_exist_before_the_first_start() {
    let dir = tempfile::tempdir().unwrap();
    let token = stdout_of(&["token", "alice", "--add-to", &Files(dir.path()).path("http-tokens")]);
    let node = Node::start(dir.path(), &[]);
    assert_eq!(status_of(&node, UNDRAIN, &format!("Authorization: Bearer {}", token.trim())), 200);
}

#[test]
fn loopback_trust_excludes_web_pages_and_proxies() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DhttpTrustLoopback=true");
    assert_eq!([HOST, "Host: rebound.example"].map(|host| status_of(&node, UNDRAIN, host)), [200, 401]);
    for header in ["Origin: null", "Sec-Fetch-Site: cross-site", "X-Forwarded-For: 10.0.0.1"] {
        assert_eq!(status_of(&node, UNDRAIN, &format!("{HOST}\r\n{header}")), 401, "{header}");
    }
}

#[test]
fn port_on_loopback_shows_nothing_under_a_foreign_host_name() {
    let own_name = format!("Host: {}:1", dns_lookup::get_hostname().unwrap().to_uppercase());
    // The second is a container whose port is published on loopback.
    for flags in ["", "--http-listen 0.0.0.0:0 --advertise-http-address 127.0.0.1:1"] {
        let dir = tempfile::tempdir().unwrap();
        let token = stdout_of(&["token", "alice", "--add-to", &Files(dir.path()).path("http-tokens")]);
        let node = Node::start(dir.path(), &words(&format!("--advertise-address ns.example:1 {flags}")));
        for host in ["rebound.example:1", "localhost.rebound.example", "127.0.0.1.rebound.example", "a b", ""]
        {
            for path in words("kv status route?topic=t settings watch") {
                assert_eq!(
                    status_of(&node, &format!("GET /api/v1/{path}"), &format!("Host: {host}")),
                    401,
                    "{host} {path}"
                );
            }
        }
        let with_token = format!("Host: rebound.example\r\nAuthorization: Bearer {}", token.trim());
        let program = "Host: alias.example\r\nSec-Program: raft-namesrv";
        for headers in
            [HOST, "Host: [::1]:1", "Host: LOCALHOST.:1", "Host: ns.example", &own_name, &with_token, program]
        {
            assert_eq!(status_of(&node, "GET /api/v1/kv", headers), 200, "{headers}");
        }
        for path in words("/livez /readyz /metrics /rocketmq/nsaddr") {
            assert_ne!(status_of(&node, &format!("GET {path}"), "Host: rebound.example"), 401, "{path}");
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let open = Node::start(dir.path(), &["--http-listen", "0.0.0.0:0"]);
    assert_eq!(status_of(&open, "GET /api/v1/kv", "Host: balancer.example"), 200);
}

/// Starts a node that has a KV entry and a token file, and does not trust loopback. Returns it with the token.
fn node_with_an_entry(files: Files) -> (Node, String) {
    let token = stdout_of(&["token", "ops", "--add-to", &files.path("tokens")]);
    let node = files.node(&format!("-DhttpTrustLoopback=false -DhttpTokenFile={}", files.path("tokens")));
    until_exits(0, &format!("kv put shop key made-up-value -n {}", node.at()));
    (node, token)
}

fn add_reader(files: Files, node: &Node, token: &str) {
    let (secret, token) = (files.write("secret", "sesame-reader"), files.write("token", token));
    until_exits(
        0,
        &format!(
            "users put reader:1 --role client --secret-from {secret} --token-file {token} --http {}",
            node.http()
        ),
    );
}

fn set(files: Files, node: &Node, setting: &str) {
    until_exits(
        0,
        &format!("settings set {setting} --token-file {} --http {}", files.path("token"), node.http()),
    );
}

#[test]
fn enforced_reads_need_a_token_or_a_signature() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (node, token) = node_with_an_entry(files);
    let mut early = std::net::TcpStream::connect(node.http()).unwrap();
    early.write_all(b"GET /api/v1/watch HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut line = [0; 12];
    early.read_exact(&mut line).unwrap();
    assert_eq!(&line, b"HTTP/1.1 200");
    add_reader(files, &node, &token);
    set(files, &node, "aclMode enforce");
    let (sender, ended) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(std::io::read_to_string(early).is_ok()));
    assert_eq!(ended.recv_timeout(PATIENCE), Ok(true), "the open watch goes on");

    let with_token = format!("{HOST}\r\nAuthorization: Bearer {}", token.trim());
    // The signature of `/api/v1/kv`, as `openssl dgst -sha256 -hmac sesame-reader -binary | base64` prints it.
    let signed = format!("{HOST}\r\nx-signature: reader:1:1+Crnk56nQ+sx9YvIAjzOQ3386wfEPWvsokRlTfx6CU=");
    assert_eq!(status_of(&node, "GET /api/v1/kv", &signed), 200);
    for path in words(
        "kv?linearizable=true kv/entries route?topic=t topics topics/lost cluster/route?topic=t cluster/topics brokers fleet views \
         settings config changes history?section=admin watch",
    ) {
        let statuses = [HOST, &signed, &with_token]
            .map(|headers| status_of(&node, &format!("GET /api/v1/{path}"), headers));
        assert_eq!(statuses, [401, 401, 200], "{path}");
    }
    for path in words(
        "/ /readyz /metrics /rocketmq/nsaddr /api/v1 /api/v1/status /api/v1/cluster?hash=true /api/v1/controller",
    ) {
        assert_ne!(status_of(&node, &format!("GET {path}"), HOST), 401, "{path}");
    }

    let list = format!("kv list --http {}", node.http());
    assert!(failure_of(&words(&list)).1.contains("--access-key"));
    let user = format!("--access-key reader:1 --secret-key-file {}", files.path("secret"));
    let other_token = format!("{user} --token-file {}", files.write("other", "of-another-node"));
    for credentials in [&user, &other_token, &format!("--token-file {}", files.path("token"))] {
        assert!(
            stdout_of(&words(&format!("{list} {credentials}"))).contains("made-up-value"),
            "{credentials}"
        );
    }
    assert!(failure_of(&words(&format!("users list --http {} {user}", node.http()))).1.contains("401"));
    until_exits(0, &format!("status --http {}", node.http()));
    for command in ["status --check-brokers", "watch"] {
        assert!(
            failure_of(&words(&format!("{command} --http {}", node.http()))).1.contains("401"),
            "{command}"
        );
    }
    files.write("secret", "wrong");
    assert!(failure_of(&words(&format!("{list} {user}"))).1.contains("401"));
}

#[test]
fn watches_of_the_command_and_of_a_client_sign_and_end_with_their_user() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (node, token) = node_with_an_entry(files);
    add_reader(files, &node, &token);
    set(files, &node, "aclMode enforce");
    let (secret, operator) =
        (files.path("secret"), format!("--token-file {} --http {}", files.path("token"), node.http()));
    until_exits(0, &format!("users put ops --role admin --secret-from {secret} {operator}"));

    let mut credentials = ClientCredentials::default();
    (credentials.access_key, credentials.secret_key_file) = (Some("ops".to_owned()), Some(secret.clone()));
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = raft_namesrv::Client::with_credentials(node.at(), &credentials).unwrap();
        client.watch(1).recv().await.unwrap();
    });

    let mut command = crate::process::program();
    command.args(words(&format!(
        "watch --http {} --access-key reader:1 --secret-key-file {secret}",
        node.http()
    )));
    let mut watch = command.stderr(std::process::Stdio::piped()).spawn().unwrap();
    let errors = follow(watch.stderr.take().unwrap());
    assert!(errors.recv_timeout(PATIENCE).unwrap().contains("watching at node"));
    until_exits(0, &format!("users delete reader:1 {operator}"));
    assert_eq!(exit_status(&mut watch).code(), Some(1));
    assert!(errors.iter().any(|line| line.contains("returned 401")));
}

#[test]
fn reads_stay_open_while_the_rocketmq_port_admits_them() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (node, token) = node_with_an_entry(files);
    add_reader(files, &node, &token);
    for setting in ["aclMode warn", "aclOpenReads true", "aclMode enforce"] {
        set(files, &node, setting);
        for headers in [HOST, "Authorization: Bearer of-another-node"] {
            assert_eq!(status_of(&node, "GET /api/v1/kv", headers), 200, "{setting}");
        }
    }
}

#[test]
fn with_tls_only_probes_and_the_address_list_stay_plaintext() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let own = files.write("own", &ca.issue("127.0.0.1"));
    let trust = files.write("ca", &ca.0.pem());
    let node = files.node(&format!("-DhttpTlsCertPath={own} -DhttpTlsKeyPath={own}"));
    until_exits(0, &format!("backup {} -n {} --https --cacert {trust}", files.path("backup"), node.at()));
    assert_eq!(
        ["GET /readyz", "GET /metrics", UNDRAIN].map(|request| status_of(&node, request, HOST)),
        [200, 403, 403]
    );
    assert!(get(&node.http(), "/rocketmq/nsaddr").ends_with(&node.at()));
    let status = format!("status -n {}", node.at());
    assert!(failure_of(&words(&status)).1.contains("--https"));
    files.write("own", &ca.issue("another.example"));
    node.logged_until("credentials for http reloaded");
    assert!(
        failure_of(&words(&format!("{status} --https --cacert {trust}"))).1.contains("not valid for name")
    );
}

#[test]
fn pod_that_could_not_query_its_peers_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let pod = "-DpodName=ns-0 --members 1=a:1,2=b:1 -DinsecurePeers=true";
    let own = Files(dir.path()).write("own", &Authority::new().issue("127.0.0.1"));
    for (flags, needed) in [
        ("--peer-listen 0.0.0.0:0", "httpListen"),
        ("--peer-listen 0.0.0.0:0 --http-listen 0.0.0.0:0", "--token-file"),
        (&format!("-DhttpTlsCertPath={own} -DhttpTlsKeyPath={own}"), "--https"),
    ] {
        assert!(Files(dir.path()).refusal(&format!("{pod} {flags}")).contains(needed), "{flags}");
    }
}
