//! `docs/http-api.md` lists exactly the routes that a node serves.

use super::{files, read, rows};
use crate::process::{Node, PATIENCE};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

/// Returns the status line and headers of the response to a request without a body.
fn head(node: &Node, method: &str, path: &str) -> Vec<String> {
    let mut stream = TcpStream::connect(node.http()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(stream, "{method} {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect()
}

/// Every string in the server's source that looks like a path. An axum router cannot list its routes.
fn paths_in_source() -> BTreeSet<String> {
    let source: String = ["src/api", "src/http_port"]
        .map(|folder| files(folder, ".rs"))
        .concat()
        .iter()
        .map(|path| read(path))
        .collect();
    let strings = source.split("\"/").skip(1).map(|rest| rest.split('"').next().unwrap());
    let is_path = |text: &&str| text.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.{*}".contains(c));
    strings.filter(is_path).map(|path| format!("/{}", path.replace('*', ""))).collect()
}

/// The methods that a node accepts for a path, according to its response to a method that no route accepts.
fn methods(node: &Node, path: &str) -> Vec<String> {
    let head = head(node, "TRACE", &path.replace(['{', '}'], ""));
    let allowed = head.iter().filter_map(|line| line.strip_prefix("allow: "));
    allowed.flat_map(|list| list.split(',')).filter(|method| *method != "HEAD").map(str::to_owned).collect()
}

/// Each route on the page, such as `GET /livez`, with its access level.
fn documented(page: &str) -> impl Iterator<Item = (&str, &str)> {
    rows(page).filter(|(route, _)| route.contains(" /"))
}

/// Each route that a node serves, such as `GET /livez`.
pub(crate) fn served_routes(node: &Node) -> BTreeSet<String> {
    let mut served = BTreeSet::new();
    // The web page's own files are not part of the API.
    for path in paths_in_source().iter().filter(|path| !path.starts_with("/page/")) {
        served.extend(methods(node, path).iter().map(|method| format!("{method} {path}")));
    }
    assert!(served.contains("DELETE /api/v1/drain"), "{served:#?}");
    served
}

#[test]
fn page_lists_every_route() {
    let dir = tempfile::tempdir().unwrap();
    let served = served_routes(&Node::start(dir.path(), &[]));
    let listed = documented(&read("docs/http-api.md")).map(|(route, _)| route.to_owned()).collect();
    let different: Vec<_> = served.symmetric_difference(&listed).collect();
    assert!(different.is_empty(), "served or in docs/http-api.md, but not both: {different:#?}");
}

#[test]
fn page_says_which_routes_need_a_token() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["-DhttpTrustLoopback=false"]);
    for (route, access) in documented(&read("docs/http-api.md")) {
        let (method, path) = route.split_once(' ').unwrap();
        let status_line = head(&node, method, &path.replace(['{', '}'], "")).remove(0);
        assert_eq!(access, if status_line.contains(" 401 ") { "token" } else { "open" }, "{route}");
    }
}
