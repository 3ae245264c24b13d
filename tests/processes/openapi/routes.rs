//! The document's routes, parameters and token requirements, and the responses to requests that match no route.

use super::api::{Api, Response, pointer_of, request_for};
use super::schema::below;
use crate::docs::http_page::served_routes;
use crate::process::Node;
use serde_json::Value;
use std::collections::BTreeSet;
use tempfile::TempDir;

fn start(flags: &[&str]) -> (Node, Api, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), flags);
    let api = Api::of(&node);
    (node, api, dir)
}

fn send(node: &Node, request: &str) -> Response {
    Response::of(node, request, &Value::Null)
}

#[test]
fn document_has_exactly_the_served_routes() {
    let (node, api, _dir) = start(&[]);
    let (served, documented) = (served_routes(&node), api.operations());
    let different: Vec<_> = served.symmetric_difference(&documented).collect();
    assert!(different.is_empty(), "served or in src/api/openapi/openapi.json, but not both: {different:#?}");
    assert_eq!(send(&node, "GET /api/v1/openapi.json").json(), api.document.0);
}

#[test]
fn document_says_which_routes_need_a_token() {
    for is_enforcing in [false, true] {
        let mode = if is_enforcing { "-DaclMode=enforce" } else { "-DaclMode=warn" };
        let (node, mut api, _dir) = start(&["-DhttpTrustLoopback=false", mode]);
        assert_eq!(api.document.at("/components/securitySchemes/token/scheme"), "bearer");
        for operation in api.operations() {
            let described = api.document.at(&pointer_of(&operation));
            let takes_token = described["security"][0].get("token").is_some();
            let can_refuse = described["responses"].get("401").is_some();
            assert!(takes_token || !can_refuse, "{operation}");
            if can_refuse && (is_enforcing || described["security"].get(1).is_none()) {
                api.expect(401, &node, &operation, &Value::Null);
            } else {
                assert_ne!(send(&node, &request_for(&operation)).status, 401, "{operation}");
            }
        }
    }
}

/// Returns a valid value of a query parameter, or all of them if the schema lists them.
fn valid_values(api: &Api, schema: &str) -> Vec<String> {
    let schema = api.document.resolve(schema);
    let described = api.document.at(&schema);
    if let Some(values) = described["enum"].as_array().or(described["x-extensible-enum"].as_array()) {
        return values.iter().map(|value| value.as_str().unwrap().to_owned()).collect();
    }
    match described["type"].as_str().unwrap() {
        "array" => vec![valid_values(api, &below(&schema, "items")).join(",")],
        "boolean" => vec!["true".to_owned()],
        "integer" => vec!["1".to_owned()],
        _ => vec![described["examples"][0].as_str().unwrap_or("text").to_owned()],
    }
}

/// A node reports a repeated parameter only if it knows the name and has parsed the first value.
#[test]
fn node_parses_every_documented_parameter() {
    let (node, api, _dir) = start(&[]);
    assert!(api.query_parameters("GET /api/v1/fleet").contains_key("marked"));
    for operation in api.operations() {
        for (name, parameter) in api.query_parameters(&operation) {
            for value in valid_values(&api, &below(&parameter, "schema")) {
                let request = format!("{operation}?{name}={value}&{name}={value}");
                let response = send(&node, &request);
                assert_eq!(response.status, 400, "{request}");
                let text = response.text();
                assert!(text.contains(&format!("duplicate field `{name}`")), "{request}: {text}");
            }
        }
    }
}

/// Only the routes that reject unknown parameters reveal which ones they accept.
#[test]
fn document_has_every_parameter_that_a_route_lists() {
    let (node, api, _dir) = start(&[]);
    let mut compared = Vec::new();
    for operation in api.operations().into_iter().filter(|operation| operation.starts_with("GET /api/")) {
        let text = send(&node, &format!("{operation}?unknown=1")).text();
        let Some((_, expected)) = text.split_once("unknown field `unknown`") else { continue };
        let accepted: BTreeSet<_> = expected.split('`').skip(1).step_by(2).collect();
        assert_eq!(api.query_parameters(&operation).into_keys().collect::<BTreeSet<_>>(), accepted);
        compared.push(operation);
    }
    assert!(compared.contains(&"GET /api/v1/topics".to_owned()), "{compared:?}");
}

/// A client that validates responses must accept those of a newer release.
#[test]
fn only_request_schemas_are_closed() {
    const REQUEST_SCHEMAS: [&str; 4] = ["MaintenanceRequest", "MemberChange", "Election", "Import"];
    let (_node, api, _dir) = start(&[]);
    let is_closed = |part: &Value| part.to_string().contains(r#""additionalProperties":false"#);
    for (name, schema) in api.document.at("/components/schemas").as_object().unwrap() {
        assert_eq!(is_closed(schema), REQUEST_SCHEMAS.contains(&name.as_str()), "{name}");
    }
    for operation in api.operations() {
        assert!(!is_closed(&api.document.at(&pointer_of(&operation))["responses"]), "{operation}");
    }
}

/// No test provokes every event, so the kinds come from the source: its only literals in camel case.
#[test]
fn document_has_every_kind_of_history_record() {
    let (_node, api, _dir) = start(&[]);
    let is_kind = |text: &&str| {
        text.starts_with(char::is_lowercase)
            && text.contains(char::is_uppercase)
            && text.chars().all(char::is_alphabetic)
    };
    let source = include_str!("../../../src/http_port/history/describe.rs");
    let kinds: BTreeSet<_> = source.split('"').filter(is_kind).chain(["conflict"]).collect();
    let documented = api.document.at("/components/schemas/HistoryRecord/properties/kind/x-extensible-enum");
    let documented: BTreeSet<_> = documented.as_array().unwrap().iter().filter_map(Value::as_str).collect();
    assert_eq!(documented, kinds);
}

#[test]
fn unknown_path_or_method_gets_a_json_error() {
    let (node, mut api, _dir) = start(&[]);
    for (request, status, code, allowed) in [
        ("GET /api/v1/nothing", 404, "not-found", None),
        ("GET /api/v1/", 404, "not-found", None),
        ("GET /page/nothing.js", 404, "not-found", None),
        ("POST /api/v2/status?hash=true", 404, "not-found", None),
        ("GET /api/v1/transfer", 405, "method-not-allowed", Some("POST")),
        ("DELETE /api/v1/topics", 405, "method-not-allowed", Some("GET,HEAD")),
        ("PUT /api/v1/watch", 405, "method-not-allowed", Some("GET,HEAD")),
        ("POST /page/main.js", 405, "method-not-allowed", Some("GET,HEAD")),
    ] {
        let response = send(&node, request);
        assert_eq!(response.status, status, "{request}");
        assert_eq!(response.headers.get("allow").map(String::as_str), allowed, "{request}");
        let error = response.json();
        api.check(request, "/components/schemas/RoutingError", &error);
        assert_eq!(error["code"], code, "{request}");
        assert!(error["error"].as_str().unwrap().ends_with("GET /api/v1 lists the routes"), "{error}");
    }
}

#[test]
fn token_is_checked_before_the_route() {
    let (node, _, _dir) = start(&["-DhttpTrustLoopback=false"]);
    let requests = ["POST /nothing", "POST /api/v1/status", "GET /nothing"];
    assert_eq!(requests.map(|request| send(&node, request).status), [401, 401, 404]);
}

/// openapi-python-client drops a schema that has several types and defines an object inside an array.
#[test]
fn nullable_schemas_name_their_items() {
    let (_node, api, _dir) = start(&[]);
    for (name, schema) in api.document.at("/components/schemas").as_object().unwrap() {
        let mut properties = schema["properties"].as_object().into_iter().flatten();
        assert!(
            !schema["type"].is_array() || properties.all(|(_, part)| part["items"]["type"] != "object"),
            "{name}"
        );
    }
}
