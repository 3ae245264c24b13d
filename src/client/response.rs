//! A complete HTTP response.

use crate::remoting::error_code::ErrorCode;
use hyper::StatusCode;

/// An HTTP response whose body has been read in full.
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) error_code: Option<ErrorCode>,
    /// From the response to a change.
    #[cfg_attr(not(feature = "cli"), expect(dead_code, reason = "only commands report it"))]
    pub(crate) changed: Option<bool>,
    pub(crate) body: String,
}

impl HttpResponse {
    /// Describes a non-200 response.
    pub(crate) fn describe(&self, address: &str) -> String {
        // Errors are plain text, except for an unknown path or method.
        let json: serde_json::Value = serde_json::from_slice(self.body.as_bytes()).unwrap_or_default();
        let why = json["error"].as_str().or(Some(self.body.trim())).filter(|why| !why.is_empty());
        let why = why.or(self.status.canonical_reason()).unwrap_or_default();
        format!("{address} returned {}: {why}", self.status.as_u16())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_described_as_text_whatever_its_body() {
        for (body, expected) in [
            (r#"{"code":"not-found","error":"unknown path /x"}"#, "a:1 returned 404: unknown path /x"),
            ("plain text\n", "a:1 returned 404: plain text"),
            ("[1]", "a:1 returned 404: [1]"),
            ("", "a:1 returned 404: Not Found"),
        ] {
            let response = HttpResponse {
                status: StatusCode::NOT_FOUND,
                error_code: None,
                changed: None,
                body: body.into(),
            };
            assert_eq!(response.describe("a:1"), expected);
        }
    }
}
