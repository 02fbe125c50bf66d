//! Adds special handling for budgets and quotas to the commands that `derived.rs` generates.
//!
//! Those commands accept a limit's name in place of its id, and fail if the server's answer means "no". They all pass
//! through these functions, which recognise an operation by `outcome`, the type of its answer. For example, the
//! operations that create a limit return `LimitAnswer`.

use crate::error::CliError;
use crate::refusal::ClientError;
use crate::server::Server;
use clap::Arg;
use leasehold_contract::{ExplainExecution, LimitAnswer, Looking, QuotaLimits, UsageAnswer};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::explain::AttachedLimit;
use leasehold_core::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use serde_json::Value;
use serde_json::value::RawValue;
use std::any::TypeId;

/// The fields of derived commands that hold the id of a limit.
const ID_FIELDS: [&str; 5] = ["budget_id", "budget", "quota_policy_id", "quota", "slot_of"];

/// Changes the help of an id argument to show that it also accepts a name. Returns `None` for the separate `name`
/// argument of a create, because the id argument replaces it.
pub(crate) fn offer_name(outcome: TypeId, argument: Arg) -> Option<Arg> {
    let (field, creates) = (argument.get_id().as_str(), outcome == TypeId::of::<LimitAnswer>());
    match (ID_FIELDS.contains(&field), creates) {
        (false, true) if field == "name" => None,
        (false, _) => Some(argument),
        (true, false) => Some(argument.value_name("NAME|ID")),
        (true, true) => Some(argument.value_name("NAME|ID").alias("name").help("A name or a UUID of your choice")),
    }
}

/// Replaces the names of limits with their ids. For a create, it also stores the name in the field `name`.
pub(crate) fn resolve_names(outcome: TypeId, mut fields: Value) -> Result<Value, CliError> {
    for field in ID_FIELDS {
        let Some(given) = fields[field].as_str().map(str::to_owned) else { continue };
        let is_budget = field.starts_with("budget");
        let id = if is_budget {
            BudgetId::resolve(&given)?.to_string()
        } else {
            QuotaPolicyId::resolve(&given)?.to_string()
        };
        if outcome == TypeId::of::<LimitAnswer>() && given != id {
            fields["name"] = given.into();
        }
        fields[field] = id.into();
    }
    Ok(fields)
}

fn read(answer: &RawValue) -> Result<Value, CliError> {
    Ok(serde_json::from_str(answer.get()).map_err(|error| ClientError::Garbled(error.to_string()))?)
}

/// Fails with "not found" if the command has read a quota policy that does not exist.
pub(crate) fn require_quota(outcome: TypeId, answer: &RawValue) -> Result<(), CliError> {
    if outcome == TypeId::of::<QuotaLimits>() && read(answer)?["policy"].is_null() {
        return Err(EngineError::not_found(Entity::QuotaPolicy).into());
    }
    Ok(())
}

/// Fails if the answer says that the reported usage would exceed a budget's hard limit.
pub(crate) fn require_room(outcome: TypeId, answer: &RawValue) -> Result<(), CliError> {
    let answer = if outcome == TypeId::of::<UsageAnswer>() { read(answer)? } else { Value::Null };
    match answer["dimension"].as_str().filter(|_| answer["outcome"] == "hard_breach") {
        Some(dimension) => {
            Err(CliError::Failed(format!("this amount would exceed the budget's hard limit for {dimension}")))
        }
        None => Ok(()),
    }
}

/// Returns the budgets and the quota policy of an execution.
pub(crate) async fn attached(server: &Server, id: ExecutionId) -> Result<Vec<AttachedLimit>, CliError> {
    Ok(server.ask(server.engine.explain_execution(ExplainExecution::new(id))).await?.limits)
}
