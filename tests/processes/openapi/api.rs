//! An HTTP client that checks every exchange against the OpenAPI document.

use super::schema::{Document, Matched, below};
use crate::process::{Node, PATIENCE};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

pub(super) const JSON: &str = "application/json";

/// A response whose body has not been read.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: BTreeMap<String, String>,
    body: BufReader<TcpStream>,
}

impl Response {
    /// Sends a request such as `GET /livez`. HTTP/1.0 keeps the body free of chunk headers.
    pub(super) fn of(node: &Node, request: &str, body: &Value) -> Self {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let headers = format!("Host: localhost\r\nContent-Type: {JSON}\r\nContent-Length: {}", body.len());
        let mut stream = TcpStream::connect(node.http()).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();

        let mut body = BufReader::new(stream);
        let mut head = body.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        let status = head.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let header = |line: String| line.split_once(": ").map(|(name, text)| (name.into(), text.into()));
        let headers = head.filter_map(header).collect();
        Self { status, headers, body }
    }

    pub(super) fn media_type(&self) -> &str {
        self.headers["content-type"].split(';').next().unwrap()
    }

    pub(super) fn text(mut self) -> String {
        let mut bytes = Vec::new();
        self.body.read_to_end(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub(super) fn json(self) -> Value {
        assert_eq!(self.media_type(), JSON);
        serde_json::from_str(&self.text()).unwrap()
    }
}

/// The document that a node serves, and the parts of it that exchanges have confirmed.
pub(super) struct Api {
    pub(super) document: Document,
    /// The operations that have returned 200.
    pub(super) succeeded: BTreeSet<String>,
    pub(super) matched: Matched,
}

/// Returns the pointer to an operation such as `GET /livez`.
pub(super) fn pointer_of(operation: &str) -> String {
    let (method, path) = operation.split_once(' ').unwrap();
    below(&below("/paths", path), &method.to_lowercase())
}

/// Fills in the path parameter of an operation.
pub(super) fn request_for(operation: &str) -> String {
    operation.replace("{subgroup}", "nsaddr")
}

impl Api {
    pub(super) fn of(node: &Node) -> Self {
        let document = Document(Response::of(node, "GET /api/v1", &Value::Null).json());
        Self { document, succeeded: BTreeSet::new(), matched: Matched::new() }
    }

    /// Returns all operations, such as `GET /livez`.
    pub(super) fn operations(&self) -> BTreeSet<String> {
        let mut operations = BTreeSet::new();
        for (path, methods) in self.document.at("/paths").as_object().unwrap() {
            let methods = methods.as_object().unwrap().keys();
            operations.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
        }
        operations
    }

    /// Returns the pointers to an operation's query parameters, by name.
    pub(super) fn query_parameters(&self, operation: &str) -> BTreeMap<&str, String> {
        let pointer = pointer_of(operation);
        let count = self.document.at(&pointer)["parameters"].as_array().map_or(0, Vec::len);
        (0..count)
            .map(|index| self.document.resolve(&format!("{pointer}/parameters/{index}")))
            .filter(|parameter| self.document.at(parameter)["in"] == "query")
            .map(|parameter| (self.document.at(&parameter)["name"].as_str().unwrap(), parameter))
            .collect()
    }

    /// Sends a GET request below `/api/v1/` that must succeed.
    pub(super) fn get(&mut self, node: &Node, target: &str) -> Value {
        self.expect(200, node, &format!("GET /api/v1/{target}"), &Value::Null)
    }

    /// Sends a POST request below `/api/v1/` that must succeed.
    pub(super) fn post(&mut self, node: &Node, target: &str, body: &Value) -> Value {
        self.expect(200, node, &format!("POST /api/v1/{target}"), body)
    }

    pub(super) fn expect(&mut self, expected: u16, node: &Node, request: &str, body: &Value) -> Value {
        let (status, answer) = self.call(node, request, body);
        assert_eq!(status, expected, "{request} {body}: {answer}");
        answer
    }

    /// Returns the status and the body, which is a string unless it is JSON.
    pub(super) fn call(&mut self, node: &Node, request: &str, body: &Value) -> (u16, Value) {
        let (response, content) = self.open(node, request, body);
        let status = response.status;
        let answer = if response.media_type() == JSON { response.json() } else { json!(response.text()) };
        if self.document.at(&content).get("schema").is_some() {
            self.check(request, &below(&content, "schema"), &answer);
        }
        (status, answer)
    }

    /// Reads the events of a watch up to the first one named `last`. Calls `meanwhile` once it is open.
    pub(super) fn watch(&mut self, node: &Node, query: &str, last: &str, meanwhile: impl FnOnce()) {
        let request = format!("GET /api/v1/watch?{query}");
        let (response, content) = self.open(node, &request, &Value::Null);
        assert_eq!(response.status, 200, "{request}");
        meanwhile();
        for line in response.body.lines().map(Result::unwrap) {
            let Some(data) = line.strip_prefix("data: ") else { continue };
            let event: Value = serde_json::from_str(data).unwrap();
            self.check(&request, &below(&content, "x-event-data"), &event);
            if event["event"] == last {
                return;
            }
        }
        panic!("{request} ended without the event {last}");
    }

    /// Sends a request, and checks all but the response's body. Returns the pointer to its media type object.
    fn open(&mut self, node: &Node, request: &str, body: &Value) -> (Response, String) {
        let (operation, query) = request.split_once('?').unwrap_or((request, ""));
        for (name, _) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            assert!(self.query_parameters(operation).contains_key(name), "{request}: undocumented {name}");
        }
        let response = Response::of(node, &request_for(request), body);
        if !body.is_null() {
            self.check_request_body(operation, body, response.status);
        }
        if response.status == 200 {
            self.succeeded.insert(operation.to_owned());
        }
        let described = self.response_object(operation, response.status);
        for (name, text) in &response.headers {
            if self.document.at(&described)["headers"].get(name).is_some() {
                let header = self.document.resolve(&format!("{described}/headers/{name}"));
                self.check(request, &below(&header, "schema"), &json!(text));
            }
        }
        let content = below(&below(&described, "content"), response.media_type());
        (response, content)
    }

    /// The node and the document must agree on whether a body is well-formed.
    fn check_request_body(&mut self, operation: &str, body: &Value, status: u16) {
        let content = below(&format!("{}/requestBody/content", pointer_of(operation)), JSON);
        let verdict = self.document.check(&below(&content, "schema"), body);
        assert_eq!(
            verdict.is_err(),
            matches!(status, 400 | 422),
            "{operation} {body}: {status}, {verdict:?}"
        );
        self.matched.extend(verdict.unwrap_or_default());
    }

    /// Ignores `default`: every status that a test can provoke must be documented by its number or class.
    fn response_object(&self, operation: &str, status: u16) -> String {
        let responses = below(&pointer_of(operation), "responses");
        let keys = [status.to_string(), format!("{}XX", status / 100)];
        let key = keys.iter().find(|key| self.document.at(&responses).get(key).is_some());
        let key = key.unwrap_or_else(|| panic!("{operation}: undocumented status {status}"));
        self.document.resolve(&below(&responses, key))
    }

    pub(super) fn check(&mut self, request: &str, schema: &str, value: &Value) {
        match self.document.check(schema, value) {
            Ok(matched) => self.matched.extend(matched),
            Err(why) => panic!("{request} differs from src/api/openapi/openapi.json at {why}\n{value}"),
        }
    }
}
