//! A route with the types of its request and response, and how a client builds that request.

use super::Access;
use hyper::Method;
use serde::Serialize;
use serde_json::{Value, json};
use std::marker::PhantomData;

/// The response header that says whether a request has changed anything, or a dry run would have.
pub(crate) const CHANGED_HEADER: &str = "x-changed";

/// A row of [the table](super::routes), without its types.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) method: Method,
    /// In the router's syntax.
    pub(crate) path: &'static str,
    pub(crate) access: Access,
}

/// A route that takes `In` and responds with `Out`. A POST takes it as its body. Other methods take it as parameters,
/// and then it may be a pair of structs.
pub(crate) struct Endpoint<In, Out> {
    pub(crate) route: Route,
    pub(super) types: PhantomData<fn(In) -> Out>,
}

/// A response that is not one JSON document of a Rust type: text, a file or a stream.
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum Raw {}

/// An encoded request, whose response is an `Out`.
pub(crate) struct Request<Out> {
    pub(crate) method: Method,
    /// The path with its parameters.
    pub(crate) target: String,
    pub(crate) body: String,
    response: PhantomData<fn() -> Out>,
}

impl<Out> Request<Out> {
    /// The check for lockouts is a POST only because it carries secrets.
    pub(crate) fn is_change(&self) -> bool {
        self.method != Method::GET && self.target != super::routes::LOCKOUTS.route.path
    }

    /// Returns the same request, for a caller that takes the response as it is.
    pub(crate) fn raw(self) -> Request<Raw> {
        Request { method: self.method, target: self.target, body: self.body, response: PhantomData }
    }
}

impl<In: Serialize, Out> Endpoint<In, Out> {
    pub(crate) fn request(&self, input: &In) -> Request<Out> {
        let Route { method, path, .. } = &self.route;
        let (target, body) = match *method {
            Method::POST => ((*path).to_owned(), json!(input).to_string()),
            _ => (with_parameters(path, &json!(input)), String::new()),
        };
        Request { method: method.clone(), target, body, response: PhantomData }
    }
}

/// Leaves out null and false, which are every parameter's default: a node of an earlier release may not know it.
fn with_parameters(path: &str, input: &Value) -> String {
    let structs = input.as_array().map_or(std::slice::from_ref(input), Vec::as_slice);
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (name, value) in structs.iter().filter_map(Value::as_object).flatten() {
        match value {
            Value::Null | Value::Bool(false) => continue,
            Value::String(text) => query.append_pair(name, text),
            other => query.append_pair(name, &other.to_string()),
        };
    }
    let query = query.finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

#[cfg(test)]
mod tests {
    use crate::api::{FleetQuery, Freshness, HashQuery, TransferRequest, routes};

    #[test]
    fn parameters_are_url_encoded_and_defaults_left_out() {
        let target = |topic: &str| {
            let query = FleetQuery { topic: Some(topic.to_owned()), ..FleetQuery::default() };
            routes::FLEET.request(&(query, Freshness { stale: true, linearizable: false })).target
        };
        assert_eq!(target("%RETRY%g"), "/api/v1/fleet?topic=%25RETRY%25g&stale=true");
        assert_eq!(target("10.0.0.1:10911"), "/api/v1/fleet?topic=10.0.0.1%3A10911&stale=true");
        assert_eq!(target("a&limit=1 ü"), "/api/v1/fleet?topic=a%26limit%3D1+%C3%BC&stale=true");
        assert_eq!(routes::STATUS.request(&HashQuery::default()).target, "/api/v1/status");
    }

    #[test]
    fn post_has_its_input_as_the_body() {
        let request = routes::TRANSFER.request(&TransferRequest { to: Some(2) });
        assert_eq!((&*request.target, &*request.body), ("/api/v1/transfer", r#"{"to":2}"#));
    }
}
