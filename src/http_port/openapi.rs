//! `GET /api/v1`: the OpenAPI document of the HTTP port. It is written in YAML, and served as JSON.

use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value};
use std::sync::LazyLock;
use yaml_rust2::{Yaml, YamlLoader};

const SOURCE: &str = include_str!("openapi.yaml");

static ENCODED: LazyLock<Result<Bytes, String>> = LazyLock::new(|| Ok(format!("{:#}\n", document()?).into()));

pub(super) async fn show() -> Response {
    match &*ENCODED {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json")], json.clone()).into_response(),
        Err(why) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("invalid OpenAPI document: {why}\n")).into_response()
        }
    }
}

fn document() -> Result<Value, String> {
    let documents = YamlLoader::load_from_str(SOURCE).map_err(|error| error.to_string())?;
    let mut document = to_json(documents.first().ok_or("it is empty")?)?;
    *document.pointer_mut("/info/version").ok_or("it has no version")? = env!("CARGO_PKG_VERSION").into();
    Ok(document)
}

fn to_json(yaml: &Yaml) -> Result<Value, String> {
    Ok(match yaml {
        Yaml::String(text) => text.as_str().into(),
        Yaml::Integer(number) => (*number).into(),
        Yaml::Boolean(flag) => (*flag).into(),
        Yaml::Array(items) => items.iter().map(to_json).collect::<Result<_, _>>()?,
        Yaml::Hash(entries) => {
            let mut object = Map::new();
            for (key, value) in entries {
                let key = key.as_str().ok_or_else(|| format!("the key {key:?} needs quotes"))?;
                object.insert(key.to_owned(), to_json(value).map_err(|why| format!("{key}: {why}"))?);
            }
            object.into()
        }
        // Includes null, which is what an unquoted comma in a description leaves behind.
        other => return Err(format!("unexpected value {other:?}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_converts_to_json_with_the_release_as_its_version() {
        let document = document().unwrap();
        assert_eq!(document["openapi"], "3.1.0");
        assert_eq!(document["info"]["version"], env!("CARGO_PKG_VERSION"));
    }
}
