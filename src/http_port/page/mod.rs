//! `GET /`: the read-only web page. Its files are embedded in the binary, and it uses the JSON API.

mod runbooks;

use axum::Router;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use std::io;

/// The page shows names chosen by any RocketMQ client, so the browser must run and load only our own files.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Path, type and content.
const FILES: [(&str, &str, &str); 30] = [
    ("/", "text/html; charset=utf-8", include_str!("index.html")),
    ("/page/style.css", "text/css; charset=utf-8", include_str!("style.css")),
    ("/page/main.js", SCRIPT, include_str!("main.js")),
    ("/page/views.js", SCRIPT, include_str!("views.js")),
    ("/page/address-views.js", SCRIPT, include_str!("address-views.js")),
    ("/page/api.js", SCRIPT, include_str!("api.js")),
    ("/page/broker.js", SCRIPT, include_str!("broker.js")),
    ("/page/brokers.js", SCRIPT, include_str!("brokers.js")),
    ("/page/charts.js", SCRIPT, include_str!("charts.js")),
    ("/page/clients.js", SCRIPT, include_str!("clients.js")),
    ("/page/compare.js", SCRIPT, include_str!("compare.js")),
    ("/page/configuration.js", SCRIPT, include_str!("configuration.js")),
    ("/page/controller.js", SCRIPT, include_str!("controller.js")),
    ("/page/dom.js", SCRIPT, include_str!("dom.js")),
    ("/page/format.js", SCRIPT, include_str!("format.js")),
    ("/page/marks.js", SCRIPT, include_str!("marks.js")),
    ("/page/nodes.js", SCRIPT, include_str!("nodes.js")),
    ("/page/order.js", SCRIPT, include_str!("order.js")),
    ("/page/other-pages.js", SCRIPT, include_str!("other-pages.js")),
    ("/page/paging.js", SCRIPT, include_str!("paging.js")),
    ("/page/place.js", SCRIPT, include_str!("place.js")),
    ("/page/route.js", SCRIPT, include_str!("route.js")),
    ("/page/runbook.js", SCRIPT, include_str!("runbook.js")),
    ("/page/scroll.js", SCRIPT, include_str!("scroll.js")),
    ("/page/table.js", SCRIPT, include_str!("table.js")),
    ("/page/timeline.js", SCRIPT, include_str!("timeline.js")),
    ("/page/topics.js", SCRIPT, include_str!("topics.js")),
    ("/page/traffic.js", SCRIPT, include_str!("traffic.js")),
    ("/page/verdict.js", SCRIPT, include_str!("verdict.js")),
    ("/page/welcome.js", SCRIPT, include_str!("welcome.js")),
];

pub(super) fn router() -> Router {
    let router = Router::new().route("/page/runbooks", get(async || text(runbooks::render())));
    FILES.into_iter().fold(router, |router, (path, content_type, content)| {
        router.route(path, get(move || std::future::ready((head(content_type), content))))
    })
}

fn text(read: io::Result<impl IntoResponse>) -> impl IntoResponse {
    read.map(|text| (head("text/plain; charset=utf-8"), text))
        .map_err(|e| (StatusCode::INTERNAL_SERVER_ERROR, e.to_string()))
}

fn head(content_type: &'static str) -> [(HeaderName, &'static str); 4] {
    [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // The files change with an upgrade.
        (header::CACHE_CONTROL, "no-cache"),
    ]
}
