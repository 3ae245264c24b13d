//! Completes `template.yaml` from the route table and its types.

use super::schemas::{generator, never_null, reference};
use crate::api::{Access, Endpoint, Route, WatchEvent, routes};
use hyper::Method;
use schemars::generate::Contract;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};
use std::path::Path;
use yaml_rust2::{Yaml, YamlLoader};

pub(in crate::api) struct Document {
    root: Value,
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Document {
    pub(in crate::api) fn describe<In: JsonSchema, Out: JsonSchema>(&mut self, endpoint: &Endpoint<In, Out>) {
        let Route { method, path, access } = &endpoint.route;
        let (input, output) = (schema_of::<In>(&mut self.requests), schema_of::<Out>(&mut self.responses));
        let operation = &mut self.root["paths"][path.replace('*', "")][method.as_str().to_lowercase()];
        assert!(operation.is_object(), "describe {method} {path} in template.yaml");
        let mut errors = vec![("default", "Error")];
        if access.needs_token() {
            operation["security"] = json!([{"token": []}]);
            errors.extend([("401", "Unauthorized"), ("403", "Forbidden")]);
        } else if *access != Access::Open {
            // The empty choice says that credentials are optional.
            operation["security"] = json!([{"token": []}, {"signature": []}, {}]);
            errors.extend((*access == Access::Reader).then_some(("401", "Unauthorized")));
        }
        if method == Method::POST {
            operation["requestBody"] =
                json!({"required": true, "content": {"application/json": {"schema": input}}});
            errors.push(("4XX", "InvalidBody"));
        } else if let mut parameters = parameters(&input)
            && !parameters.is_empty()
        {
            parameters.extend(operation["parameters"].as_array().cloned().unwrap_or_default());
            operation["parameters"] = parameters.into();
            errors.push(("400", "Invalid"));
        }
        let responses = &mut operation["responses"];
        // The template has the content of a `Raw` response, or refers to it.
        if responses["200"]["content"].is_null() && responses["200"]["$ref"].is_null() {
            responses["200"] = with_content(responses["200"].take(), &output);
        }
        for (status, name) in errors {
            responses[status] = reference("responses", name);
        }
        responses.as_object_mut().unwrap().sort_keys();
    }
}

fn with_content(mut response: Value, schema: &Value) -> Value {
    response["content"] = json!({"application/json": {"schema": schema}});
    response
}

fn schema_of<T: JsonSchema>(generator: &mut SchemaGenerator) -> Value {
    let mut schema = generator.subschema_for::<T>();
    generator.transforms_mut().for_each(|style| style.transform(&mut schema));
    schema.into()
}

/// Returns the fields of a struct, or of a pair of structs, as query parameters.
fn parameters(input: &Value) -> Vec<Value> {
    if let Some(structs) = input["prefixItems"].as_array() {
        return structs.iter().flat_map(parameters).collect();
    }
    let parameter = |(name, schema): (&String, &Value)| {
        let mut schema = schema.clone();
        never_null(&mut schema);
        let description = schema.as_object_mut().unwrap().shift_remove("description");
        let mut parameter = json!({"name": name, "in": "query", "description": description.expect(name)});
        if input["required"].as_array().is_some_and(|names| names.contains(&json!(name))) {
            parameter["required"] = true.into();
        }
        if schema["type"] == "array" {
            parameter["explode"] = false.into();
        }
        parameter["schema"] = schema;
        parameter
    };
    input["properties"].as_object().into_iter().flatten().map(parameter).collect()
}

fn to_json(yaml: &Yaml) -> Value {
    match yaml {
        Yaml::String(text) => json!(text),
        Yaml::Integer(number) => json!(number),
        Yaml::Boolean(flag) => json!(flag),
        Yaml::Array(items) => items.iter().map(to_json).collect(),
        Yaml::Hash(entries) => {
            entries.iter().map(|(key, value)| (key.as_str().unwrap(), to_json(value))).collect()
        }
        // Includes null, which is what an unquoted comma in a description leaves behind.
        other => panic!("unexpected value in template.yaml: {other:?}"),
    }
}

fn generate() -> Value {
    let mut root = to_json(&YamlLoader::load_from_str(include_str!("template.yaml")).unwrap()[0]);
    root["info"]["version"] = env!("CARGO_PKG_VERSION").into();
    let [requests, responses] = [Contract::Deserialize, Contract::Serialize]
        .map(|side| generator(side, root["components"]["schemas"].clone()));
    let mut document = Document { root, requests, responses };
    routes::describe_all(&mut document);
    let Document { mut root, mut requests, mut responses } = document;
    responses.subschema_for::<WatchEvent>();
    let schemas = root["components"]["schemas"].as_object_mut().unwrap();
    // A type on both sides gets the open form.
    schemas.extend(requests.take_definitions(true).into_iter().chain(responses.take_definitions(true)));
    schemas.sort_keys();
    root
}

#[test]
fn document_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/api/openapi/openapi.json");
    let generated = format!("{:#}\n", generate());
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(&path, &generated).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap() == generated,
        "openapi.json is out of date; run WRITE_DOCS=1 cargo test --workspace --lib openapi"
    );
}
