//! HTTP routes with their methods, and a minimal client.

use super::list::{List, Names};
use super::start;
use crate::binary;
use crate::process::{Node, PATIENCE};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{BufReader, Write, read_to_string};
use std::net::TcpStream;
use std::path::Path;

/// Sends a request, and returns the response stream. HTTP/1.0 keeps the body free of chunk headers.
pub(super) fn send(node: &Node, method: &str, path: &str, body: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(node.http()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let headers =
        format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    BufReader::new(stream)
}

/// Returns the response body, and asserts status 200.
pub(super) fn text(node: &Node, method: &str, path: &str, body: &str) -> String {
    let response = read_to_string(send(node, method, path, body)).unwrap();
    assert_eq!(response.split(' ').nth(1), Some("200"), "{method} {path}: {response}");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

pub(crate) fn json(node: &Node, method: &str, path: &str, body: &str) -> Value {
    serde_json::from_str(&text(node, method, path, body)).unwrap()
}

#[test]
fn routes_are_kept() {
    let list = List::read("http-routes");
    let dir = tempfile::tempdir().unwrap();
    let node = start(binary::serve(dir.path()));
    let mut paths: BTreeSet<String> = list.names.iter().map(|(path, _)| path.to_owned()).collect();
    add_declared_paths(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/admin"), &mut paths);

    let mut observed = Names::default();
    for path in &paths {
        // No route accepts TRACE, so the response lists the methods allowed for the path, and no handler
        // runs.
        let response = read_to_string(send(&node, "TRACE", &path.replace(['{', '*', '}'], ""), "")).unwrap();
        let allowed = response.lines().filter_map(|line| line.strip_prefix("allow: "));
        for method in allowed.flat_map(|methods| methods.split(',')) {
            observed.add(path, method.trim());
        }
    }
    list.assert_kept_and_complete(&observed);
}

/// A node cannot list its routes, so new ones are discovered in the source: the literals after `.route(`.
fn add_declared_paths(source: &Path, paths: &mut BTreeSet<String>) {
    if source.is_dir() {
        std::fs::read_dir(source)
            .unwrap()
            .for_each(|entry| add_declared_paths(&entry.unwrap().path(), paths));
    } else if source.extension().is_some_and(|extension| extension == "rs") {
        let text = std::fs::read_to_string(source).unwrap();
        let literals = text.split(".route(").skip(1).filter_map(|rest| rest.trim_start().strip_prefix("\"/"));
        paths.extend(literals.map(|rest| format!("/{}", rest.split('"').next().unwrap())));
    }
}
