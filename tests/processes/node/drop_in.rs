//! Drop-in replacement for the Java nameserver: launch environment, health checks, IPv6 and shared variables.

use crate::client::{Client, request};
use crate::process::{Node, command_for, free_address, program, stdout_of, until};
use std::io::{Read, Write};
use std::net::{Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};

/// Its data is in `dir`, and so stays out of the developer's home directory.
pub(super) fn mqnamesrv(dir: &Path) -> Command {
    let link = dir.join("mqnamesrv");
    if !link.exists() {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_raft-namesrv"), &link).unwrap();
    }
    let mut command = command_for(link.to_str().unwrap());
    command.current_dir(dir).env("HOME", dir).env("RAFT_NAMESRV_DATA", dir.join("data"));
    command
}

/// Runs a command that must succeed. Returns its stdout and stderr.
fn printed(command: &mut Command) -> (String, String) {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let [stdout, stderr] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(status.success(), "{status}: {stderr}");
    (stdout, stderr)
}

#[test]
fn mqnamesrv_symlink_accepts_javas_options() {
    let dir = tempfile::tempdir().unwrap();
    let settings = "bindAddress=127.0.0.1\r\nlistenPort=0\r\norderMessageEnable=true\r\n";
    std::fs::write(dir.path().join("namesrv.conf"), settings).unwrap();
    let mut command = mqnamesrv(dir.path());
    command.args(["-n", "127.0.0.1:9876", "-c", "namesrv.conf"]);
    let node = Node::spawn(command);
    node.boot_line();
    assert_eq!(
        stdout_of(&["settings", "get", "orderMessageEnable", "-n", &node.at()]),
        "orderMessageEnable=true\n"
    );
    let log = node.startup_log.concat();
    assert!(log.contains("-n has no effect"), "{log}");

    assert!(printed(mqnamesrv(dir.path()).arg("-h")).0.contains("Usage: mqnamesrv [OPTIONS]"));
    let (shown, _) =
        printed(mqnamesrv(dir.path()).args(["--configFile", "namesrv.conf", "--printConfigItem"]));
    assert!(shown.contains("\nlistenPort=0\n"), "{shown}");
}

#[test]
fn extra_words_are_ignored_with_a_warning_as_in_java() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("namesrv.conf"), "listenPort=9911").unwrap();
    let line = ["start", "-c", "namesrv.conf", "listenPort=1", "peerSecret=sesame", "-p"];
    let (shown, warnings) = printed(mqnamesrv(dir.path()).args(line));
    assert!(shown.contains("\nlistenPort=9911\n"), "{shown}");
    assert!(warnings.contains("as in Java: start, listenPort=…, peerSecret=…;"), "{warnings}");

    let exit_code = |command: &mut Command| command.output().unwrap().status.code();
    assert_eq!(exit_code(mqnamesrv(dir.path()).args(["-p", "--unknown"])), Some(2));
    assert_eq!(exit_code(program().args(["serve", "-p", "start"])), Some(2));
}

#[test]
fn upstream_comes_from_java_opt_and_never_from_namesrv_addr() {
    let dir = tempfile::tempdir().unwrap();
    let given = [
        "clusterTest=true",
        "productEnvName=blue",
        "rocketmq.namesrv.domain=web:81",
        "rocketmq.namesrv.domain.subgroup=g",
    ];
    let options = given.map(|setting| format!("-D{setting}")).join(" ");
    let (shown, warnings) = printed(mqnamesrv(dir.path()).env("JAVA_OPT", options).arg("-p"));
    assert!(given.iter().all(|setting| shown.lines().any(|line| line == *setting)), "{shown}");
    assert!(!warnings.contains("no effect"), "{warnings}");

    let variables = [("JAVA_OPT", "-DclusterTest=true"), ("NAMESRV_ADDR", "a:1")];
    let (_, warnings) = printed(mqnamesrv(dir.path()).envs(variables).arg("-p"));
    assert!(warnings.contains("knows no upstream nameservers"), "{warnings}");
}

#[test]
fn java_opt_applies_under_the_symlink_and_warns_otherwise() {
    let dir = tempfile::tempdir().unwrap();
    let options = [
        ("JAVA_OPT", "-Xmx4g -Duser.timezone=UTC -Dtls.server.mode=disabled -Dtls.server.keyPassword=sesame"),
        ("JAVA_OPT_EXT", "\" -Dtls.server.mode=enforcing\n-Drocketmq.serialize.type=ROCKETMQ\""),
    ];
    let (shown, warnings) = printed(mqnamesrv(dir.path()).envs(options).arg("-p"));
    assert!(
        shown.contains("tls.server.mode=enforcing") && shown.contains("serializeType=ROCKETMQ"),
        "{shown}"
    );
    assert!(!warnings.contains("JAVA_OPT"), "{warnings}");

    let (shown, warnings) = printed(program().envs(options).args(["serve", "-p"]));
    assert!(shown.contains("tls.server.mode=permissive"), "{shown}");
    assert!(
        warnings.contains("JAVA_OPT is ignored, but sets tls.server.mode, tls.server.keyPassword;"),
        "{warnings}"
    );
    assert!(warnings.contains("JAVA_OPT_EXT is ignored") && !warnings.contains("sesame"), "{warnings}");
}

#[test]
fn invalid_client_variables_fail_only_client_commands() {
    for (variable, value) in [
        ("RAFT_NAMESRV_TOKEN_FILE", "/missing"),
        ("RAFT_NAMESRV_ACCESS_KEY", "ops"),
        ("RAFT_NAMESRV_CACERT", "/missing"),
        ("RAFT_NAMESRV_TLS", "1"),
        ("RAFT_NAMESRV_HTTPS", "maybe"),
    ] {
        let (_, warnings) = printed(program().env(variable, value).args(["serve", "-p"]));
        assert!(warnings.contains("ignoring the environment variables"), "{variable}: {warnings}");
        let client = program().env(variable, value).args(["topics", "-n", &free_address()]).output().unwrap();
        assert_eq!(client.status.code(), Some(2), "{variable}");
    }
    let probe = program()
        .env("RAFT_NAMESRV_TOKEN_FILE", "/missing")
        .args(["probe", "--http", &free_address()])
        .output();
    assert_eq!(probe.unwrap().status.code(), Some(1), "a health check needs no token");
    let explicit = program().args(["serve", "-p", "--token-file", "/missing"]).output().unwrap();
    assert_eq!(explicit.status.code(), Some(2));
}

#[test]
fn wildcard_address_accepts_ipv4_and_ipv6() {
    let dir = tempfile::tempdir().unwrap();
    let any = ["--listen", "--peer-listen", "--http-listen"].map(|flag| [flag, "0.0.0.0:0"]).concat();
    let node = Node::start(dir.path(), &[&any[..], &["--peer-secret", "sesame-of-this-year"]].concat());
    let [clients, peers, http] = [node.at(), node.peers(), node.http()].map(|address| {
        address.strip_prefix("0.0.0.0:").unwrap_or_else(|| panic!("{address}")).parse::<u16>().unwrap()
    });
    let put = request(100, &[("namespace", "n"), ("key", "k"), ("value", "v")]);
    Client::connect(SocketAddr::from(([127, 0, 0, 1], clients))).unwrap().call_ok(&put);
    let history = stdout_of(&["why", "kv", "n", "k", "--http", &format!("127.0.0.1:{http}")]);
    assert!(history.contains(" 127.0.0.1:"), "{history}");
    // On a host without IPv6, the checks above have covered the fallback to IPv4.
    if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() {
        assert_eq!(stdout_of(&["kv", "get", "n", "k", "-n", &format!("[::1]:{clients}")]), "v\n");
        stdout_of(&["probe", "--http", &format!("[::1]:{http}")]);
        TcpStream::connect((Ipv6Addr::LOCALHOST, peers)).unwrap();
    }
}

#[test]
fn options_checks_follow_readiness_and_are_not_audited() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let check = |path: &str| {
        let mut stream = TcpStream::connect(node.http()).unwrap();
        write!(stream, "OPTIONS {path} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response.split(' ').nth(1).unwrap().to_owned()
    };
    let paths = ["/", "/readyz", "/livez"];
    assert_eq!(paths.map(check), ["200"; 3]);
    assert_eq!(check("/api/v1/drain"), "405");
    assert_eq!(stdout_of(&["why", "--refused", "--http", &node.http()]).lines().count(), 1);
    stdout_of(&["drain", "--force", "--http", &node.http()]);
    assert_eq!(paths.map(check), ["503", "503", "200"]);
}

#[test]
fn probe_finds_the_configured_http_address() {
    let dir = tempfile::tempdir().unwrap();
    let http = free_address();
    let file = dir.path().join("namesrv.conf");
    let _node = Node::start(&dir.path().join("data"), &["--http-listen", &http]);
    let wildcard = http.replace("127.0.0.1", "0.0.0.0");
    std::fs::write(&file, format!("httpListen={wildcard}\n")).unwrap();
    let file = file.to_str().unwrap();
    until("the node is ready", || program().args(["probe", "-c", file]).output().unwrap().status.success());
    for variable in [("RAFT_NAMESRV_HTTP_LISTEN", &*wildcard), ("RAFT_NAMESRV_CONFIG", file)] {
        assert_eq!(printed(program().envs([variable]).arg("probe")).0, "ready\n");
    }
}

#[test]
fn wrapper_runs_through_a_shell() {
    let dir = tempfile::tempdir().unwrap();
    let bin = dir.path().join("with space");
    std::fs::create_dir(&bin).unwrap();
    std::fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/mqnamesrv"), bin.join("mqnamesrv")).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_raft-namesrv"), bin.join("raft-namesrv")).unwrap();
    std::fs::write(bin.join("name srv.conf"), "listenPort=9911").unwrap();
    for shell in ["sh", "bash"] {
        let arguments = ["mqnamesrv", "-n", "a:1", "-c", "name srv.conf", "-p"];
        let (shown, _) = printed(command_for(shell).current_dir(&bin).args(arguments));
        assert!(shown.contains("listenPort=9911"), "{shown}");
    }
}
