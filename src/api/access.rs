//! Who may send a request. The node enforces it, and a client sends only the credentials that it may need.

use super::routes::{ALL, API};
use hyper::Method;

/// Shows that a request is not from a web page, which cannot set a header that starts with `Sec-`. So commands work under
/// any name of a node.
pub(crate) const PROGRAM_HEADER: &str = "sec-program";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Anyone.
    Open,
    /// Anyone, but only an [`Access::Reader`] gets the names of topics and KV entries.
    Partial,
    /// Whoever may look up routes: anyone, unless the node refuses unsigned reads.
    Reader,
    /// An operator, or the holder of a token in the node's file.
    Token,
    /// Like [`Access::Token`], but the request uses the cluster's power. So only current tables can admit an operator.
    CurrentToken,
}

impl Access {
    pub(crate) fn needs_token(self) -> bool {
        matches!(self, Self::Token | Self::CurrentToken)
    }

    /// Returns what a request needs, even if no route serves it. `target` may include a query.
    pub(crate) fn of(method: &Method, target: &str) -> Self {
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        let method = if [Method::HEAD, Method::OPTIONS].contains(method) { &Method::GET } else { method };
        match ALL.iter().find(|route| route.method == method && route.path == path) {
            Some(route) => route.access,
            None if method != Method::GET => Self::Token,
            None if path.starts_with(API.route.path) => Self::Reader,
            None => Self::Open,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each route stands here too, so that a new one cannot get its access by a slip.
    #[test]
    fn access_of_every_route_is_as_recorded() {
        const OPEN: &str =
            "/ /livez /readyz /metrics /rocketmq/ /rocketmq/{*subgroup} /api/v1 /api/v1/openapi.json";
        const PARTIAL: &str = "status cluster controller identity";
        const READER: &str = "settings config route cluster/route topics cluster/topics topics/lost brokers fleet views kv \
                              kv/entries changes history watch";
        const TOKEN: &str = "log users requests clients tokens";
        for route in ALL {
            let name = route.path.strip_prefix("/api/v1/").unwrap_or_default();
            let is_in = |list: &str, word| list.split_whitespace().any(|listed| listed == word);
            let recorded = match route.method {
                _ if name == "drain" => Access::Token,
                Method::POST | Method::DELETE => Access::CurrentToken,
                _ if name == "backup" => Access::CurrentToken,
                _ if is_in(OPEN, route.path) => Access::Open,
                _ if is_in(PARTIAL, name) => Access::Partial,
                _ if is_in(READER, name) => Access::Reader,
                _ if is_in(TOKEN, name) => Access::Token,
                _ => panic!("{route:?} is not recorded"),
            };
            assert_eq!(route.access, recorded, "{route:?}");
            // `Access::of` matches no parameter in a path, so such a route can only have the fallback's access.
            let path = route.path.replace(['{', '*', '}'], "");
            for target in [format!("{path}?a=/api/v1/status"), path] {
                assert_eq!(Access::of(&route.method, &target), recorded, "{target}");
                assert_eq!(Access::of(&Method::PUT, &target), Access::Token, "{target}");
                assert_eq!(Access::of(&Method::HEAD, &target), Access::of(&Method::GET, &target), "{target}");
            }
        }
        assert_eq!(Access::of(&Method::GET, "/api/v1/nothing"), Access::Reader);
        assert_eq!(Access::of(&Method::GET, "/page/main.js"), Access::Open);
    }
}
