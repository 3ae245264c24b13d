//! Brings the schemas that `schemars` derives into the document's style.
//!
//! Response schemas stay open, so that clients accept the fields of newer releases. For the same reason, a set of values
//! that may grow is an `x-extensible-enum`. The tests treat both as closed.

use schemars::generate::{Contract, SchemaSettings};
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// Objects in the template that other objects extend.
const BASES: [&str; 3] = ["MemberAnswer", "Page", "BrokerProcess"];
/// Arrays in the template.
const LISTS: [&str; 2] = ["Marks", "Unlisted"];

pub(super) fn reference(kind: &str, name: &str) -> Value {
    json!({"$ref": format!("#/components/{kind}/{name}")})
}

/// `shared` holds the schemas of the template.
pub(super) fn generator(contract: Contract, shared: Value) -> SchemaGenerator {
    let is_response = contract == Contract::Serialize;
    let style = move |schema: &mut Schema| {
        let Some(schema) = schema.as_object_mut() else { return };
        simplify(schema);
        if is_response {
            open(schema);
            refer_to_shared(schema, &shared);
        }
    };
    let mut settings = SchemaSettings::draft2020_12().with_transform(RecursiveTransform(style));
    (settings.contract, settings.definitions_path) = (contract, "/components/schemas".into());
    settings.into_generator()
}

/// Omits what only Rust cares about, and lists the values of an enum, whether or not they have comments.
fn simplify(schema: &mut Map<String, Value>) {
    schema.retain(|keyword, value| match keyword.as_str() {
        "format" => false,
        "default" => ![Value::Null, json!(""), json!([])].contains(value),
        _ => true,
    });
    // An optional inline enum.
    if let Some([inner, null]) = schema.get("anyOf").and_then(Value::as_array).map(Vec::as_slice)
        && let Some(values) = values_of(inner)
        && null["type"] == "null"
    {
        schema.shift_remove("anyOf");
        schema.extend([("type".into(), json!(["string", "null"])), ("enum".into(), values.into())]);
    } else if let Some(values) = values_of(&json!(schema)) {
        schema.shift_remove("oneOf");
        schema.entry("type").or_insert(json!("string"));
        schema.insert("enum".into(), values.into());
    }
}

fn values_of(schema: &Value) -> Option<Vec<Value>> {
    let Some(variants) = schema["oneOf"].as_array() else {
        return Some(schema["enum"].as_array()?.iter().filter(|value| value.is_string()).cloned().collect());
    };
    let values = variants
        .iter()
        .map(|variant| values_of(variant).or_else(|| Some(vec![variant.get("const")?.clone()])));
    Some(values.collect::<Option<Vec<_>>>()?.concat())
}

fn open(schema: &mut Map<String, Value>) {
    schema.retain(|keyword, value| match keyword.as_str() {
        "default" | "minimum" | "maximum" => false,
        "additionalProperties" => *value != false,
        _ => true,
    });
    if schema.shift_remove("x-closed").is_none()
        && let Some(values) = schema.shift_remove("enum")
    {
        schema.insert("x-extensible-enum".into(), values);
    }
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    // serde leaves these out instead.
    properties
        .filter(|(name, _)| !required.contains(&json!(name)))
        .for_each(|(_, property)| never_null(property));
}

pub(super) fn never_null(schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else { return };
    if let Some(Value::Array(types)) = schema.get("type") {
        schema.insert("type".into(), types[0].clone());
    }
    if let Some(Value::Object(inner)) = schema.shift_remove("anyOf").map(|mut choices| choices[0].take()) {
        let own = std::mem::replace(schema, inner);
        schema.extend(own);
    }
}

fn refer_to_shared(schema: &mut Map<String, Value>, shared: &Value) {
    if let Some(list) = LISTS.into_iter().find(|list| schema.get("items") == Some(&shared[list]["items"])) {
        schema.retain(|keyword, _| keyword == "description");
        schema.insert("$ref".into(), reference("schemas", list)["$ref"].take());
    }
    for base in BASES {
        let inherited = shared[base]["properties"].as_object().unwrap();
        let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
        if inherited.keys().all(|name| properties.contains_key(name)) {
            properties.retain(|name, _| !inherited.contains_key(name));
            let mut own = json!({"properties": properties});
            let mut required = schema["required"].as_array().unwrap().clone();
            required.retain(|name| !inherited.contains_key(name.as_str().unwrap()));
            if !required.is_empty() {
                own["required"] = required.into();
            }
            schema.retain(|keyword, _| keyword == "description");
            schema.insert("allOf".into(), json!([reference("schemas", base), own]));
        }
    }
}
