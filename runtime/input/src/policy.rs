//! Validates the JSON of an execution policy as a person wrote it, and rewrites its shorthands for the engine.
//!
//! The engine's own parser ignores unknown fields, so a misspelled option would silently have no effect. This check
//! rejects it. A *member* here is a field of a JSON object.

use crate::whole::exact;
use crate::{Instant, from_json, from_json_ignoring, shown, text, unknown};
use leasehold_core::command::Duplicates;
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_core::full_policy::Policy;
use leasehold_core::policy::{ExecutionPolicy, POLICY_BYTES_MAX};
use leasehold_core::record::Extras;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::fmt::Display;

/// Members of `retry_policy` that are also accepted at the top.
const RETRY_MEMBERS: [&str; 3] = ["max_retries", "backoff", "retryable_categories"];

/// Each type of backoff with the members that it reads.
const BACKOFFS: [(&str, &[&str]); 2] =
    [("fixed", &["delay_ms"]), ("exponential", &["initial_delay_ms", "max_delay_ms", "multiplier", "jitter"])];

fn invalid(detail: impl Display) -> EngineError {
    EngineError::validation(ValidationKind::InvalidPolicyJson, detail.to_string())
}

/// Checks a policy and returns it as the JSON that the engine reads.
///
/// Rewrites spellings with one possible meaning: retry members at the top, a
/// backoff type in another case or left out, `5.0` for 5, `delay_until` as RFC 3339, and a kind as `after_failure`.
///
/// # Errors
///
/// `invalid_policy_json` with the member, the value found and the possible
/// ones; `invalid_capabilities`.
pub fn policy(json: &[u8]) -> Result<Vec<u8>, EngineError> {
    let mut value: Value = from_json(text(json).map_err(invalid)?.as_bytes()).map_err(invalid)?;
    make_whole(&mut value);
    normalize(object("policy", &mut value)?)?;
    let json = value.to_string().into_bytes();
    if json.len() > POLICY_BYTES_MAX {
        return Err(invalid(format!("too_large: {} bytes, but a policy is limited to {POLICY_BYTES_MAX}", json.len())));
    }
    Extras::check_members(&json)?;
    Duplicates::from_policy(&json)?;

    // The engine's parser checks the values, and the strict parser finds unknown fields. If both fail, the strict
    // parser's message is used, except for capabilities, which have their own error code.
    match (ExecutionPolicy::from_json(&json), from_json_ignoring::<ExecutionPolicy>(&json, Policy::FURTHER_FIELDS)) {
        (Err(error @ EngineError::Validation { kind: ValidationKind::InvalidCapabilities, .. }), _)
        | (Err(error), Ok(_)) => Err(error),
        (_, Err(error)) => Err(invalid(&error).refusing(error.refused.map(|refused| *refused))),
        (Ok(_), Ok(_)) => Ok(json),
    }
}

fn object<'a>(path: &str, value: &'a mut Value) -> Result<&'a mut Map<String, Value>, EngineError> {
    let found = match value {
        Value::Object(members) => return Ok(members),
        Value::Array(_) => "a list".to_owned(),
        Value::String(text) => format!("the string `{}`", shown(text)),
        other => other.to_string(),
    };
    Err(invalid(format!("{path}: found {found}, expected an object")))
}

/// Writes `60000.0` as `60000`. A multiplier is the only number of a policy that may have a fraction.
fn make_whole(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(make_whole),
        Value::Object(members) => {
            members.iter_mut().filter(|(name, _)| *name != "multiplier").for_each(|(_, value)| make_whole(value));
        }
        Value::Number(number) => *number = number.as_f64().and_then(exact).map_or_else(|| number.clone(), Into::into),
        _ => {}
    }
}

fn has_nul(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains('\0'),
        Value::Array(items) => items.iter().any(has_nul),
        Value::Object(members) => members.values().any(has_nul),
        _ => false,
    }
}

/// Rewrites the accepted shorthands into the form that the engine reads, and rejects values of the wrong shape.
fn normalize(policy: &mut Map<String, Value>) -> Result<(), EngineError> {
    // Move the retry options first, so that the loop below also checks their backoff.
    for name in RETRY_MEMBERS {
        let Some(value) = policy.remove(name) else { continue };
        let retry = object("retry_policy", policy.entry("retry_policy").or_insert_with(|| json!({})))?;
        if retry.insert(name.to_owned(), value).is_some() {
            return Err(invalid(format!("{name} and retry_policy.{name}: give one of them")));
        }
    }

    for (name, value) in policy.iter_mut().filter(|(_, value)| !value.is_null()) {
        if has_nul(value) {
            return Err(invalid(format!("{}: a string contains the NUL character; remove it", shown(name))));
        }
        match name.as_str() {
            "delay_until" | "start_by" => {
                let at = Instant::deserialize(&*value).map_err(|error| invalid(format!("{name}: {error}")))?;
                *value = at.0.0.into();
            }
            "after_failure" => normalize_hook(value)?,
            "on_duplicate" if value.is_string() => *value = value.as_str().map(str::to_ascii_lowercase).into(),
            "retry_policy" => object(name, value)?.get_mut("backoff").map_or(Ok(()), normalize_backoff)?,
            "routing_requirements" if !value.is_object() => {
                return Err(invalid(
                    "routing_requirements:not_object: expected an object with `required_capabilities`",
                ));
            }
            // Serde would read a list as the members in their order.
            "timeout_policy" | "suspension_policy" | "fallback_policy" | "stream_policy" => {
                object(name, value)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Expands an `after_failure` that is only a kind, and checks the hook's own policy.
fn normalize_hook(value: &mut Value) -> Result<(), EngineError> {
    if value.is_string() {
        *value = json!({"execution_kind": value.take()});
    }
    // `after_failure` describes a *hook*, an execution that starts when this one fails. The core rejects a hook that
    // has its own hook. Skip such a policy here, because checking it would recurse once for each level.
    let own = object("after_failure", value)?.get_mut("policy");
    if let Some(own) = own.filter(|own| !own.is_null() && own["after_failure"].is_null()) {
        let checked = policy(own.to_string().as_bytes()).map_err(|error| match error {
            EngineError::Validation { detail, refused, .. } => {
                invalid(detail).refusing(refused.map(|refused| *refused)).at("after_failure.policy")
            }
            other => other,
        })?;
        *own = serde_json::from_slice(&checked).map_err(invalid)?;
    }
    Ok(())
}

/// Sets the `type` of a backoff, inferring it from the other fields if necessary, and rejects fields of the other type.
fn normalize_backoff(value: &mut Value) -> Result<(), EngineError> {
    const PATH: &str = "retry_policy.backoff";
    if value.is_string() {
        *value = json!({"type": value.take()});
    }
    let backoff = object(PATH, value)?;

    let is_set = |name: &&str| backoff.get(*name).is_some_and(|value| !value.is_null() && *value != false);
    let (kind, members) = match backoff.get("type").filter(|given| !given.is_null()) {
        None => BACKOFFS.into_iter().find(|(_, members)| members.iter().any(is_set)).unwrap_or(BACKOFFS[0]),
        Some(given) => {
            let given = given.as_str().map_or_else(|| given.to_string(), str::to_owned);
            let refuse = || invalid(format!("{PATH}: {}", unknown("type", &given, &BACKOFFS.map(|(kind, _)| kind))));
            BACKOFFS.into_iter().find(|(kind, _)| kind.eq_ignore_ascii_case(&given)).ok_or_else(refuse)?
        }
    };

    let mut all = BACKOFFS.iter().flat_map(|(_, members)| members.iter());
    if let Some(unread) = all.find(|name| is_set(name) && !members.contains(name)) {
        return Err(invalid(format!(
            "{PATH}: the type `{kind}` does not accept `{unread}`. Known: {}",
            members.join(", ")
        )));
    }
    backoff.insert("type".to_owned(), kind.into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_spellings_mean_what_they_say() {
        let backoff = |backoff: Value| json!({"retry_policy": {"backoff": backoff}});
        let whole = ExecutionPolicy { retry_policy: Some(<_>::default()), ..ExecutionPolicy::default() };
        for (typed, meant) in [
            (json!({"max_retries": 5}), json!({"retry_policy": {"max_retries": 5}})),
            (backoff(json!({"type": "Exponential"})), backoff(json!({"type": "exponential"}))),
            (json!({"backoff": "exponential"}), backoff(json!({"type": "exponential"}))),
            (backoff(json!({"delay_ms": 7})), backoff(json!({"type": "fixed", "delay_ms": 7}))),
            (json!({"delay_until": "2027-01-05T08:00:00Z"}), json!({"delay_until": 1_799_136_000_000_i64})),
            (backoff(json!({"delay_ms": 7.0})), backoff(json!({"type": "fixed", "delay_ms": 7}))),
            (json!({"on_duplicate": "Replace"}), json!({"on_duplicate": "replace"})),
            (json!({"after_failure": "a"}), json!({"after_failure": {"execution_kind": "a"}})),
            (json!(whole), json!(whole)),
        ] {
            assert_eq!(policy(typed.to_string().as_bytes()).unwrap(), meant.to_string().as_bytes(), "{typed}");
        }
    }

    #[test]
    fn a_refusal_names_the_member_the_value_and_the_choices() {
        for (typed, expected) in [
            (r#"{"retries": 5}"#, "did you mean `retry_policy.max_retries`"),
            (r#"{"timeout_policy": {"attempt_timeout": 5}}"#, "did you mean `attempt_timeout_ms`"),
            (r#"{"backoff": {"type": "fixed", "delay": 5}}"#, "did you mean `delay_ms`"),
            (r#"{"backoff": {"type": "linear"}}"#, "unknown type `linear`. Known: fixed, exponential"),
            (
                r#"{"backoff": {"type": "exponential", "delay_ms": 5}}"#,
                "does not accept `delay_ms`. Known: initial_delay_ms",
            ),
            (r#"{"max_retries": -1}"#, "max_retries: invalid value: integer `-1`, expected a whole number"),
            (r#"{"max_retries": 1, "retry_policy": {"max_retries": 2}}"#, "give one of them"),
            (r#"{"timeout_policy": [5]}"#, "timeout_policy: found a list, expected an object"),
            (r#"{"retryable_categories": ["\u0000"]}"#, "NUL"),
            (r#"{"delay_until": 1799136000}"#, "as seconds"),
            (r#"{"on_duplicate": "skip"}"#, "expected one of `keep`, `replace`, `debounce`"),
            (r#"{"after_failure": {"kind": "a", "policy": {"retries": 5}}}"#, "after_failure.policy: "),
            ("{max_retries: 1}", "key must be a string at line 1 column 2"),
        ] {
            let error = policy(typed.as_bytes()).unwrap_err();
            assert_eq!(error.code(), "invalid_policy_json");
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
