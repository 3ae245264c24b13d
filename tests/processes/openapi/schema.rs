//! Checks JSON against the schemas of an OpenAPI document.
//!
//! It is stricter than JSON Schema, which is why it is not a library's validator: a field that no schema
//! describes is an error, and so is a value outside an `x-extensible-enum`. It also records which properties
//! occurred. An unsupported keyword panics, so that nothing goes unchecked.

use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Keywords that do not constrain a value.
const ANNOTATIONS: [&str; 2] = ["description", "default"];

/// The JSON pointers of the property schemas that a value matched.
pub(super) type Matched = BTreeSet<String>;

/// An OpenAPI document. Its parts are addressed by JSON pointers.
pub(super) struct Document(pub(super) Value);

/// Appends a key to a JSON pointer.
pub(super) fn below(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}

/// What the schemas of one value have matched so far.
#[derive(Default)]
struct Progress {
    /// The value's own fields that some schema describes.
    described: BTreeSet<String>,
    matched: Matched,
}

impl Document {
    pub(super) fn at(&self, pointer: &str) -> &Value {
        self.0.pointer(pointer).unwrap_or_else(|| panic!("the document has no {pointer}"))
    }

    /// Follows a `$ref`, if there is one.
    pub(super) fn resolve(&self, pointer: &str) -> String {
        self.at(pointer)["$ref"].as_str().map_or(pointer, |target| &target[1..]).to_owned()
    }

    /// Returns the pointers of all property schemas.
    pub(super) fn properties(&self) -> Matched {
        let mut found = Matched::new();
        let mut pending = vec![String::new()];
        while let Some(pointer) = pending.pop() {
            let keys: Vec<String> = match self.at(&pointer) {
                Value::Object(fields) => fields.keys().cloned().collect(),
                Value::Array(items) => (0..items.len()).map(|index| index.to_string()).collect(),
                _ => continue,
            };
            let children = keys.iter().map(|key| below(&pointer, key));
            if pointer.ends_with("/properties") {
                found.extend(children.clone());
            }
            pending.extend(children);
        }
        found
    }

    /// Checks a value against the schema at a pointer. An error starts with the path of the offending field.
    pub(super) fn check(&self, schema: &str, value: &Value) -> Result<Matched, String> {
        let mut progress = Progress::default();
        self.apply(schema, value, &mut progress)?;
        let mut fields = value.as_object().into_iter().flat_map(|fields| fields.keys());
        match fields.find(|field| !progress.described.contains(*field)) {
            Some(field) => Err(format!(".{field}: undocumented field")),
            None => Ok(progress.matched),
        }
    }

    fn apply(&self, schema: &str, value: &Value, progress: &mut Progress) -> Result<(), String> {
        for (keyword, argument) in self.at(schema).as_object().unwrap() {
            let pointer = below(schema, keyword);
            match keyword.as_str() {
                "$ref" => self.apply(&self.resolve(schema), value, progress)?,
                "allOf" => self.parts(&pointer).try_for_each(|part| self.apply(&part, value, progress))?,
                "oneOf" | "anyOf" => self.apply(&self.only_match(&pointer, value)?, value, progress)?,
                "items" => {
                    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                        let matched = self.check(&pointer, item).map_err(|why| format!("[{index}]{why}"))?;
                        progress.matched.extend(matched);
                    }
                }
                "properties" => self.apply_properties(&pointer, value, progress)?,
                "additionalProperties" => self.apply_to_other_fields(schema, value, progress)?,
                annotation if ANNOTATIONS.contains(&annotation) => {}
                _ => constrain(keyword, argument, value)?,
            }
        }
        Ok(())
    }

    fn parts(&self, list: &str) -> impl Iterator<Item = String> {
        (0..self.at(list).as_array().unwrap().len()).map(move |index| format!("{list}/{index}"))
    }

    fn only_match(&self, alternatives: &str, value: &Value) -> Result<String, String> {
        let results = self.parts(alternatives).map(|part| self.check(&part, value).map(|_| part));
        let (mut matches, errors): (Vec<_>, Vec<_>) = results.partition(Result::is_ok);
        match matches.len() {
            1 => matches.remove(0),
            count => Err(format!(": matches {count} alternatives: {errors:?}")),
        }
    }

    fn apply_properties(
        &self,
        properties: &str,
        value: &Value,
        progress: &mut Progress,
    ) -> Result<(), String> {
        for name in self.at(properties).as_object().unwrap().keys() {
            let Some(field) = value.get(name) else { continue };
            let schema = below(properties, name);
            progress.matched.extend(self.check(&schema, field).map_err(|why| format!(".{name}{why}"))?);
            progress.matched.insert(schema);
            progress.described.insert(name.clone());
        }
        Ok(())
    }

    fn apply_to_other_fields(
        &self,
        schema: &str,
        value: &Value,
        progress: &mut Progress,
    ) -> Result<(), String> {
        let additional = below(schema, "additionalProperties");
        let fields = value.as_object().into_iter().flatten();
        for (name, field) in fields.filter(|(name, _)| self.at(schema)["properties"].get(*name).is_none()) {
            match self.at(&additional) {
                Value::Bool(true) => {}
                Value::Bool(false) => return Err(format!(".{name}: undocumented field")),
                _ => {
                    let matched = self.check(&additional, field).map_err(|why| format!(".{name}{why}"))?;
                    progress.matched.extend(matched);
                }
            }
            progress.described.insert(name.clone());
        }
        Ok(())
    }
}

/// Applies a keyword that contains no schema.
fn constrain(keyword: &str, argument: &Value, value: &Value) -> Result<(), String> {
    let list = argument.as_array().map_or(std::slice::from_ref(argument), Vec::as_slice);
    let holds = match keyword {
        "type" => list.contains(&json!(type_of(value))),
        "const" | "enum" => list.contains(value),
        // `type` decides whether null is allowed.
        "x-extensible-enum" => value.is_null() || list.contains(value),
        "minimum" => value.is_null() || value.as_f64() >= argument.as_f64(),
        "maximum" => value.as_f64() <= argument.as_f64(),
        "required" => {
            let mut names = list.iter().map(|name| name.as_str().unwrap());
            let missing = names.find(|name| value.is_object() && value.get(name).is_none());
            return missing.map_or(Ok(()), |name| Err(format!(".{name}: missing")));
        }
        _ => panic!("the checker does not support the keyword `{keyword}`"),
    };
    if holds { Ok(()) } else { Err(format!(": {value} violates {keyword} {argument}")) }
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn sample_document() -> Document {
    Document(json!({
        "base": {
            "type": "object",
            "required": ["id"],
            "properties": {"id": {"type": "integer", "minimum": 1, "maximum": 9}},
        },
        "item": {"allOf": [{"$ref": "#/base"}, {"properties": {
            "mark": {"type": ["string", "null"], "x-extensible-enum": ["lost"]},
            "parts": {"type": "array", "items": {"$ref": "#/base"}},
            "map": {"type": "object", "additionalProperties": {"type": "string"}},
            "event": {"oneOf": [
                {"properties": {"is": {"const": "a"}}},
                {"properties": {"is": {"enum": ["b"]}}, "additionalProperties": false},
            ]},
        }}]},
    }))
}

#[test]
fn checker_accepts_a_valid_value_and_reports_what_it_lacks() {
    let document = sample_document();
    let value = json!({"id": 1, "mark": null, "map": {"any": "x"}, "event": {"is": "b"}});
    let matched = document.check("/item", &value).unwrap();
    let unmatched: Vec<_> = document.properties().difference(&matched).cloned().collect();
    let expected = ["/item/allOf/1/properties/event/oneOf/0/properties/is", "/item/allOf/1/properties/parts"];
    assert_eq!(unmatched, expected);
}

#[test]
fn checker_rejects_each_kind_of_mismatch() {
    for (value, expected) in [
        (json!({"id": 1, "new": 1}), ".new: undocumented field"),
        (json!({"id": 1, "parts": [{"id": 1, "mark": null}]}), ".parts[0].mark: undocumented field"),
        (json!({}), ".id: missing"),
        (json!([]), ": [] violates type"),
        (json!({"id": null}), ".id: null violates type"),
        (json!({"id": 1.5}), ".id: 1.5 violates type"),
        (json!({"id": 0}), ".id: 0 violates minimum"),
        (json!({"id": 10}), ".id: 10 violates maximum"),
        (json!({"id": 1, "mark": "new"}), ".mark: \"new\" violates x-extensible-enum"),
        (json!({"id": 1, "map": {"key": 1}}), ".map.key: 1 violates type"),
        (json!({"id": 1, "event": {"is": "c"}}), ".event: matches 0 alternatives"),
        (json!({"id": 1, "event": {"is": "b", "new": 1}}), ".event: matches 0 alternatives"),
        (json!({"id": 1, "event": {}}), ".event: matches 2 alternatives"),
    ] {
        let error = sample_document().check("/item", &value).unwrap_err();
        assert!(error.starts_with(expected), "{value}: {error}");
    }
}

#[test]
#[should_panic(expected = "does not support the keyword `pattern`")]
fn checker_does_not_skip_an_unknown_keyword() {
    drop(Document(json!({"pattern": "a"})).check("", &json!("b")));
}
