//! The OpenAPI document. A test writes it, so that a release compiles no generator:
//! `WRITE_DOCS=1 cargo test --workspace --lib openapi`.

#[cfg(test)]
pub(super) mod generate;
#[cfg(test)]
mod schemas;

pub(crate) const DOCUMENT: &str = include_str!("openapi.json");
