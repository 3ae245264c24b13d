//! Fetches the list of upstream nameservers from an HTTP server.

use crate::client::{Error, Identity, http, within};
use crate::config::upstream::{AddressServer, Addresses, parse_list};
use crate::limits::UPSTREAM_LIST_BYTES_MAX;
use crate::util::text;
use http_body_util::{BodyExt, Limited};
use hyper::{Method, StatusCode};
use std::time::Duration;

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Fetches the list, which is the first line of the page that is not blank.
pub(super) async fn fetch(server: &AddressServer) -> Result<Addresses, String> {
    let page = within(FETCH_TIMEOUT, page(server)).await?;
    let lines = text::lines(&server.url(), &page).unwrap_or_default();
    let first = lines.iter().map(text::Line::trimmed).find(|line| !line.is_empty()).unwrap_or_default();
    // The parser's message would quote the page.
    parse_list(first).map_err(|_| "its first line is not HOST:PORT;…".to_owned())
}

async fn page(AddressServer { address, path }: &AddressServer) -> Result<bytes::Bytes, Error> {
    let anonymous = Identity::default();
    let stream = http::connect(address, &anonymous).await?;
    let request = http::request(stream, &anonymous, address, Method::GET, path, String::new());
    let (response, _connection) = request.await.map_err(|_| "it sent no HTTP response")?;
    if response.status() != StatusCode::OK {
        return Err(format!("it returned {}", response.status()).into());
    }
    Ok(Limited::new(response.into_body(), UPSTREAM_LIST_BYTES_MAX).collect().await?.to_bytes())
}
