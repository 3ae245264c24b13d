//! The forms in which a user's secret arrives.

use super::{Files, words};
use crate::process::{Node, failure_of, get};
use serde_json::json;
use std::io::Write;

/// Returns the status line of the response.
fn post_user(node: &Node, secrets: &str) -> String {
    let body =
        json!({"change": "put", "accessKey": "shop", "role": "client", "secrets": secrets}).to_string();
    let mut stream = std::net::TcpStream::connect(node.http()).unwrap();
    let head = "POST /api/v1/users HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json";
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    std::io::read_to_string(stream).unwrap().lines().next().unwrap_or_default().to_owned()
}

#[test]
fn hostile_yaml_aborts_neither_a_node_nor_a_command() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("");
    let nested = format!("secretKey: sesame-1\nx:\n{}y\n", "- ".repeat(30_000));
    for secrets in [&*nested, "secretKey: sesame-1", "accessKey: shop\nsesame-1"] {
        assert!(post_user(&node, secrets).contains(" 400 "), "{secrets:.40}");
    }
    let file = files.write("nested", &nested);
    for line in
        [format!("users put shop --role client --secret-from {file}"), format!("topics --token-file {file}")]
    {
        let (code, error) = failure_of(&words(&format!("{line} -n {}", node.at())));
        assert!(code == 1 && error.contains("more than 32 levels"), "{error}");
    }
    assert!(get(&node.http(), "/api/v1/users").ends_with("[]"));
}
