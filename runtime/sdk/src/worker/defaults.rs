//! Keeps the generated defaults of a workflow's input, such as `#[serde(default = "Uuid::new_v4")]`, the same in all
//! runs.
//!
//! Each run decodes the payload again. If the payload lacks such a field, each run would get another value, and a step
//! named after it would run again. So the first run stores what it has generated, as a patch of the payload.

use super::extract::{Rejection, decode_payload};
use crate::steps::Shared;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// Decodes the input of a workflow, with the defaults that an earlier run has generated.
pub(super) fn decode_input<I: Serialize + DeserializeOwned>(payload: &[u8], run: &Shared) -> Result<I, Rejection> {
    let mut input: I = decode_payload(payload)?;
    let known = run.defaults();
    // A payload that this type has written lacks nothing.
    if known.is_none() && serde_json::to_vec(&input).is_ok_and(|json| json == payload) {
        return Ok(input);
    }

    // Add the defaults that an earlier run has stored.
    let mut given: Value = decode_payload(payload)?;
    let mut patch = known.map_or_else(|| Ok(Value::Object(Map::new())), |known| decode_payload(&known))?;
    if patch.as_object().is_some_and(|patch| !patch.is_empty()) {
        fill(&mut given, &patch);
        input = decode_payload(given.to_string().as_bytes())?;
    }

    // Serde does not tell which defaults are generated, so the payload is decoded a second time. A missing field whose
    // value differs between the two reads is generated.
    let second: I = decode_payload(given.to_string().as_bytes())?;
    if let (Ok(first), Ok(second)) = (serde_json::to_value(&input), serde_json::to_value(&second))
        && let Some(new) = generated(Some(&given), &first, Some(&second))
    {
        fill(&mut patch, &new);
        run.keep_defaults(patch.to_string().into_bytes());
    }
    Ok(input)
}

/// Returns a member of an object, or the item of an array whose index is `key`.
fn part<'a>(value: Option<&'a Value>, key: &str) -> Option<&'a Value> {
    match value? {
        Value::Array(items) => items.get(key.parse::<usize>().ok()?),
        other => other.get(key),
    }
}

/// Returns a patch with the generated defaults: the parts that the payload `given` lacks, and in which its two decoded
/// forms `first` and `second` differ. The items of an array are keyed by index.
fn generated(given: Option<&Value>, first: &Value, second: Option<&Value>) -> Option<Value> {
    if second == Some(first) {
        return None;
    }
    let parts: Vec<(String, &Value)> = match (given, first) {
        (None, _) => return Some(first.clone()),
        (Some(given), _) if is_another_item(given, first, second) => return None,
        (_, Value::Object(members)) => members.iter().map(|(key, member)| (key.clone(), member)).collect(),
        (Some(Value::Array(known)), Value::Array(items)) => {
            items.iter().take(known.len()).enumerate().map(|(at, item)| (at.to_string(), item)).collect()
        }
        _ => return None,
    };

    let differing = |(key, first): (String, &Value)| {
        let patch = generated(part(given, &key), first, part(second, &key))?;
        Some((key, patch))
    };
    let patch: Map<_, _> = parts.into_iter().filter_map(differing).collect();
    (!patch.is_empty()).then_some(Value::Object(patch))
}

/// Returns true if `first` and `second` are not the same item, because they differ in a scalar field that the payload
/// has given. That happens when a hash set lists its items in another order.
fn is_another_item(given: &Value, first: &Value, second: Option<&Value>) -> bool {
    let mut members = given.as_object().into_iter().flatten();
    members.any(|(key, member)| !member.is_object() && !member.is_array() && first.get(key) != part(second, key))
}

/// Adds the parts of a patch that `value` lacks.
fn fill(value: &mut Value, patch: &Value) {
    for (key, part) in patch.as_object().into_iter().flatten() {
        let inner = match value {
            Value::Object(members) => Some(members.entry(key).or_insert_with(|| part.clone())),
            Value::Array(items) => key.parse().ok().and_then(|at: usize| items.get_mut(at)),
            _ => None,
        };
        if let Some(inner) = inner {
            fill(inner, part);
        }
    }
}
