//! Names the anonymous objects and variants in the OpenAPI document, because client generators need a name per class.
//!
//! The object in a field is named after its parent and the field. A variant is named after its parent and its tag.
//! Maps, such as an execution's tags, stay inline.

use super::{reference, referenced};
use serde_json::{Map, Value, json};

/// Moves the anonymous schemas within `schemas` to its top level.
///
/// # Errors
///
/// A derived name is taken.
pub(super) fn name_all(schemas: &mut Map<String, Value>) -> Result<(), String> {
    for schema in schemas.values_mut() {
        // A union of one variant is that variant.
        if let Some([only]) = schema.get_mut("oneOf").and_then(Value::as_array_mut).map(Vec::as_mut_slice) {
            *schema = only.take();
        }
    }

    // Replace each anonymous schema with a reference, and add the schema under its new name.
    let mut namer = Namer { found: Vec::new() };
    for (name, schema) in schemas.iter_mut() {
        namer.visit(name, schema);
    }
    for (name, schema) in namer.found {
        if schemas.insert(name.clone(), schema).is_some() {
            return Err(format!("two types have the name {name}"));
        }
    }

    // An `allOf` must not refer to a union; see `with_unions_inline`.
    let named = schemas.clone();
    for parts in schemas.values_mut().filter_map(|schema| schema.get_mut("allOf")?.as_array_mut()) {
        *parts = parts.iter().flat_map(|part| with_unions_inline(&named, part)).collect();
    }
    Ok(())
}

/// Returns a part of an `allOf`, with the variants in place of a reference to a union.
///
/// A generated Python class cannot extend a union.
fn with_unions_inline(schemas: &Map<String, Value>, part: &Value) -> Vec<Value> {
    let target = referenced(part).and_then(|name| schemas.get(name)).unwrap_or(&Value::Null);
    if let Some(variants) = target.get("oneOf") {
        return vec![json!({"oneOf": variants})];
    }

    // The target may itself be an `allOf` that contains a union. Only in that case is it replaced with its parts.
    let parts = target["allOf"].as_array().into_iter().flatten();
    let parts: Vec<_> = parts.flat_map(|inner| with_unions_inline(schemas, inner)).collect();
    if parts.iter().any(|inner| inner.get("oneOf").is_some()) { parts } else { vec![part.clone()] }
}

/// Collects the schemas that it has named.
struct Namer {
    found: Vec<(String, Value)>,
}

impl Namer {
    /// Names the anonymous schemas inside the schema `name`.
    fn visit(&mut self, name: &str, schema: &mut Value) {
        list(schema, "allOf").for_each(|part| self.visit(name, part));
        for variant in list(schema, "oneOf") {
            if let Some(tag) = tag(variant) {
                self.lift(format!("{name}{}", pascal_case(tag)), variant);
            }
        }
        for (member, inner) in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
            let member = pascal_case(member);
            // A variant such as `{"Created": …}` is already named `…Created`, so its content is named `…CreatedValue`.
            let name = format!("{name}{}", if name.ends_with(&member) { "Value" } else { &member });
            self.lift_object(name, inner);
        }
        for place in ["items", "additionalProperties"] {
            if let Some(inner) = schema.get_mut(place) {
                self.lift_object(format!("{name}Item"), inner);
            }
        }
    }

    /// Lifts a schema if it is an object, and otherwise looks inside it.
    fn lift_object(&mut self, name: String, schema: &mut Value) {
        if schema.get("properties").or(schema.get("allOf")).is_some() {
            self.lift(name, schema);
        } else {
            self.visit(&name, schema);
        }
    }

    /// *Lifts* a schema: moves it to the top level under `name`, and leaves a reference in its place.
    fn lift(&mut self, name: String, schema: &mut Value) {
        // An `allOf` with one part is only a wrapper. It is replaced with that part, and gets no name.
        if let Some([only]) = schema.get_mut("allOf").and_then(Value::as_array_mut).map(Vec::as_mut_slice) {
            *schema = only.take();
            return;
        }
        self.visit(&name, schema);
        let lifted = std::mem::replace(schema, reference(&name));
        self.found.push((name, lifted));
    }
}

fn list<'a>(schema: &'a mut Value, keyword: &str) -> impl Iterator<Item = &'a mut Value> {
    schema.get_mut(keyword).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Returns the word that sets a variant apart: its only value, the value of its tag, or its last required member.
///
/// A reference and a plain type have none.
fn tag(variant: &Value) -> Option<&str> {
    fn only_value(schema: &Value) -> Option<&str> {
        schema["enum"].as_array().filter(|values| values.len() == 1)?[0].as_str()
    }
    let own = variant["allOf"].as_array().and_then(|parts| parts.last()).unwrap_or(variant);
    only_value(own)
        .or_else(|| own["properties"].as_object()?.values().find_map(only_value))
        .or_else(|| own["required"].as_array()?.last()?.as_str())
}

/// Turns `flow_id` into `FlowId`.
pub(super) fn pascal_case(name: &str) -> String {
    let words = name.split('_').filter_map(|word| word.split_at_checked(1));
    words.map(|(initial, rest)| initial.to_uppercase() + rest).collect()
}
