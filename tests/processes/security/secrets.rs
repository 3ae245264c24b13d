//! The forms in which a user's secret arrives.

use super::operators::quietly;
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
        assert!(code <= 2 && error.contains("more than 32 levels"), "{error}");
    }
    assert!(get(&node.http(), "/api/v1/users").ends_with("[]"));
}

#[test]
fn every_accepted_secret_works_as_a_token_and_a_token_file_gives_its_secret() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    let put = |name: &str, role: &str, file: &str| {
        quietly(&format!("users put {name} --role {role} --secret-from {file} --http {}", node.http()))
    };
    for name in ["shop", "shop:east"] {
        for secret in ["open sesame", "open:sesame:", "芝麻 开门：1"] {
            let token = files.write("token", &format!("{name}:{secret}\n"));
            put(name, "admin", &files.write("secret", &format!("secretKey: '{secret}'")));
            quietly(&format!("kv put n k v -n {} --token-file {token}", node.at()));
            put(name, "operator", &token);
            quietly(&format!("users list -n {} --token-file {token}", node.at()));
        }
    }
    assert!(!node.logged().join("\n").contains("sesame"));
    for secrets in ["shop:sesame-1", "shop:east:芝麻 开门：1", "sesame\u{7}-1"] {
        assert!(post_user(&node, secrets).contains(" 400 "), "{secrets}");
    }
}
