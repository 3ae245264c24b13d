//! A change is sent once, and is reported only if it took effect.

use crate::client::Client;
use crate::process::{Node, free_address, run, stdout_of};
use bytes::BytesMut;
use raft_namesrv::test_kit::wire::{Decoder, RemotingCommand, codes::request as code, encode};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The request that carries drains, views and the like.
const OPERATE: i32 = 30_001;
const CHANGES: [i32; 4] = [code::PUT_KV_CONFIG, code::DELETE_KV_CONFIG, code::UPDATE_NAMESRV_CONFIG, OPERATE];

/// Serves each connection in a thread, and returns the address.
fn listen(serve: impl Fn(TcpStream) + Send + Sync + 'static) -> String {
    let (listener, serve) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(serve));
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let serve = serve.clone();
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

/// Stands in front of a node. `answer` gets each request and a connection to the node; `None` hangs up.
fn relay(
    node: &Node,
    answer: impl Fn(RemotingCommand, &mut Client) -> Option<RemotingCommand> + Send + Sync + 'static,
) -> String {
    let address = node.address;
    listen(move |mut stream| {
        let Ok(mut node) = Client::connect(address) else { return };
        let (mut decoder, mut received, mut buffer) = (Decoder::for_client(), BytesMut::new(), [0; 4096]);
        while let Ok(read @ 1..) = stream.read(&mut buffer) {
            received.extend_from_slice(&buffer[..read]);
            while let Some(request) = decoder.next(&mut received).unwrap() {
                let Some(reply) = answer(request, &mut node) else { return };
                let mut out = BytesMut::new();
                encode(&reply.head(), &reply.body, reply.serialization, &mut out);
                drop(stream.write_all(&out));
            }
        }
    })
}

/// Returns the `code` with which a command fails.
fn failure_code(line: &str) -> String {
    let output = run(&format!("{line} --json --timeout-ms 60000").split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["code"].as_str().unwrap().to_owned()
}

fn settings_file(dir: &tempfile::TempDir, text: &str) -> String {
    std::fs::write(dir.path().join("settings"), text).unwrap();
    dir.path().join("settings").display().to_string()
}

#[test]
fn change_whose_reply_is_lost_is_not_sent_again() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let sent = Arc::new(AtomicUsize::new(0));
    let losing = || {
        let sent = sent.clone();
        relay(&node, move |request, node| {
            let is_change = CHANGES.contains(&request.code);
            sent.fetch_add(is_change.into(), Ordering::SeqCst);
            node.call(&request).ok().filter(|_| !is_change)
        })
    };
    let both = format!("{},{}", losing(), losing());
    let import = format!("settings import {}", settings_file(&dir, "orderMessageEnable=false"));
    for command in [
        "kv put n k v",
        "kv delete n k",
        "settings set orderMessageEnable true",
        "settings set ofAnotherRelease true",
        "views set v --clients 192.0.2.0/24",
        &import,
    ] {
        assert_eq!(failure_code(&format!("{command} -n {both}")), "outcome-unknown", "{command}");
        assert_eq!(sent.swap(0, Ordering::SeqCst), 1, "{command}");
    }

    // Nothing was changed at these first addresses.
    for (command, first) in
        [("kv put n k v", free_address()), ("views set w --clients 198.51.100.0/24 --dry-run", losing())]
    {
        let line = format!("{command} --timeout-ms 60000 -n {first},{}", node.at());
        stdout_of(&line.split(' ').collect::<Vec<_>>());
    }
}

#[test]
fn acknowledged_change_is_not_sent_again_if_what_follows_fails() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let sent = Arc::new(AtomicUsize::new(0));
    let failing = || {
        let sent = sent.clone();
        relay(&node, move |request, node| {
            let is_change = CHANGES.contains(&request.code);
            let has_changed = sent.fetch_add(is_change.into(), Ordering::SeqCst) > 0;
            let reply = node.call(&request).ok()?;
            if is_change { Some(reply.with_body(b"{".to_vec())) } else { (!has_changed).then_some(reply) }
        })
    };
    let both = format!("{},{}", failing(), failing());
    for command in ["settings set ofAnotherRelease true", "views set v --clients 192.0.2.0/24"] {
        assert_eq!(failure_code(&format!("{command} -n {both}")), "outcome-unknown", "{command}");
        assert_eq!(sent.swap(0, Ordering::SeqCst), 1, "{command}");
    }
}

#[test]
fn change_is_not_sent_again_after_a_proxy_has_lost_the_response() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    for response in ["", "HTTP/1.1 504 Gateway Timeout\r\nContent-Length: 0\r\n\r\n"] {
        let (sent, http) = (Arc::new(AtomicUsize::new(0)), node.http());
        let counted = sent.clone();
        let proxy = move |mut stream: TcpStream| {
            let head =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let head: String = head.collect();
            let reply = match head.split(' ').collect::<Vec<_>>()[..] {
                ["GET", path, ..] => crate::process::get(&http, path),
                _ => {
                    counted.fetch_add(1, Ordering::SeqCst);
                    response.to_owned()
                }
            };
            drop(stream.write_all(reply.as_bytes()));
            // Closing with an unread body would reset the connection.
            drop(stream.shutdown(Shutdown::Write));
            drop(stream.read_to_end(&mut Vec::new()));
        };
        let both = format!("{},{}", listen(proxy.clone()), listen(proxy));
        assert_eq!(failure_code(&format!("alerts unack disk-1 --http {both}")), "outcome-unknown");
        assert_eq!(sent.load(Ordering::SeqCst), 1);
    }
}

#[test]
fn setting_that_the_nameserver_ignores_is_not_reported_as_changed() {
    const KEY: &str = "divertFromFrozenMasters";
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let file = settings_file(&dir, &format!("{KEY}=true\norderMessageEnable=true\n"));
    let without_key = |command: RemotingCommand| {
        let text = String::from_utf8_lossy(&command.body).into_owned();
        let others = text.lines().filter(|line| !line.starts_with(KEY));
        command.with_body(others.collect::<Vec<_>>().join("\n").into_bytes())
    };
    let older = relay(&node, move |request, node| node.call(&without_key(request)).ok().map(without_key));
    let ignoring = relay(&node, move |request, node| node.call(&without_key(request)).ok());
    let get = |key| stdout_of(&["settings", "get", key, "-n", &node.at()]);
    for at in [&older, &ignoring] {
        assert_eq!(get("orderMessageEnable"), "orderMessageEnable=false\n", "half of the file was imported");
        assert_eq!(failure_code(&format!("settings set {KEY} true -n {at}")), "failed");
        assert_eq!(failure_code(&format!("settings import {file} -n {at}")), "failed");
    }
    // A value that needs escapes must still be recognized when it is read back.
    for value in ["蓝色 \\ a=b", ""] {
        stdout_of(&["settings", "set", "productEnvName", value, "-n", &node.at()]);
    }
}

#[test]
fn setting_is_changed_at_a_node_that_serves_no_routes_yet() {
    let dir = tempfile::tempdir().unwrap();
    for (name, flag) in
        [("adopting", format!("-DadoptFrom={}", free_address())), ("new", "-DneedWaitForService=true".into())]
    {
        let node = Node::start(&dir.path().join(name), &[&flag]);
        stdout_of(&[
            "settings",
            "set",
            "orderMessageEnable",
            "true",
            "--timeout-ms",
            "60000",
            "-n",
            &node.at(),
        ]);
    }
}
