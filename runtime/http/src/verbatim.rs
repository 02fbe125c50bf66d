//! Reads request bodies that contain a user's JSON, such as the value of a step, without changing that JSON's text.
//!
//! The routes generated in `table.rs` use this. Parsing such a body into a `Value` would sort the fields of objects and
//! round large numbers. This module also checks and expands the execution policies inside such bodies.

use crate::api::Api;
use crate::body::{IGNORED, Requested};
use crate::error::Refusal;
use leasehold_contract::{ChildRequest, DeclareTasks, FinishMessages, JsonText, WriteSteps};
use leasehold_operations::Operation;
use serde::de::DeserializeOwned;
use serde_json::Map;
use serde_json::value::{RawValue, to_raw_value};
use std::any::Any;
use std::collections::BTreeMap;

/// The top-level fields of a body, each as unparsed JSON text.
pub(crate) type RawFields = BTreeMap<String, Box<RawValue>>;

impl Requested for RawFields {
    const MAY_BE_EMPTY: bool = true;
}

/// The top-level fields of a body that submits work.
#[derive(serde::Deserialize)]
#[serde(transparent)]
pub(crate) struct NewWork(pub RawFields);

impl Requested for NewWork {
    const ADDS_WORK: bool = true;
}

/// Returns the JSON of an operation's arguments: the body, plus the parameters of the path, plus the lease that the
/// body's `handle` stands for.
pub(crate) fn joined(
    row: &Operation,
    path: BTreeMap<String, String>,
    mut body: RawFields,
    api: &Api,
) -> Result<Vec<u8>, Refusal> {
    let refused = |name: &str, error| Refusal::invalid_input(format!("{name}: {error}"));
    // Only the fields that identify the execution and its lease are parsed. All others keep their text.
    let mut names = Map::new();
    for name in path.keys().map(String::as_str).chain(["execution_id", "handle", "fence"]) {
        if let Some((name, text)) = body.remove_entry(name) {
            let value = serde_json::from_str(text.get()).map_err(|error| refused(&name, error))?;
            names.insert(name, value);
        }
    }

    api.complete_fields(row, path, &mut names)?;

    for (name, value) in names {
        let text = to_raw_value(&value).map_err(|error| refused(&name, error))?;
        body.insert(name, text);
    }
    serde_json::to_vec(&body).map_err(|error| refused("body", error))
}

/// Reads what [`joined`] has returned.
pub(crate) fn read<A: DeserializeOwned>(json: &[u8]) -> Result<A, Refusal> {
    leasehold_input::from_json_ignoring(json, IGNORED)
        .map_err(|error| Refusal::invalid_input(error.to_string()).refusing(error.refused.as_deref()))
}

/// Checks the policies of children, undos, tells and reminders as strictly as the policy of a submitted execution.
/// Arguments of any type other than `WriteSteps` and `FinishMessages` are left alone.
pub(crate) fn check_policies(args: &mut dyn Any) -> Result<(), Refusal> {
    for entry in args.downcast_mut::<WriteSteps>().into_iter().flat_map(|write| &mut write.entries) {
        [entry.child.as_deref_mut(), entry.undo.as_deref_mut()].into_iter().flatten().try_for_each(check_policy)?;
    }
    for message in args.downcast_mut::<FinishMessages>().into_iter().flat_map(|finish| &mut finish.messages) {
        let reminders = message.reminders.iter_mut().filter_map(|reminder| reminder.message.as_mut());
        message.tells.iter_mut().chain(reminders).try_for_each(check_policy)?;
    }
    Ok(())
}

fn check_policy(request: &mut ChildRequest) -> Result<(), Refusal> {
    if let Some(policy) = &request.policy {
        request.policy = JsonText::new(leasehold_input::policy(policy.bytes())?);
    }
    Ok(())
}

/// Expands the shorthand fields, such as `max_retries`, in the policies of a `DeclareTasks`. An invalid policy is left
/// unchanged, and the engine warns about it.
pub(crate) fn expand_policies(args: &mut dyn Any) {
    for task in args.downcast_mut::<DeclareTasks>().into_iter().flat_map(|declared| &mut declared.tasks) {
        if let Some(Ok(policy)) = task.policy.as_ref().map(|policy| leasehold_input::policy(policy.bytes())) {
            task.policy = JsonText::new(policy);
        }
    }
}

#[cfg(test)]
mod tests;
