//! Turns answers about budgets and quotas that mean "no" into errors, and finds attached limits that do not exist.

use crate::error::CliError;
use crate::refusal::ClientError;
use crate::server::Server;
use leasehold_contract::{ExplainExecution, Looking, QuotaLimits, UsageAnswer};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::explain::AttachedLimit;
use leasehold_core::ids::ExecutionId;
use serde_json::Value;
use serde_json::value::RawValue;
use std::any::TypeId;

fn read(answer: &RawValue) -> Result<Value, CliError> {
    Ok(serde_json::from_str(answer.get()).map_err(|error| ClientError::Garbled(error.to_string()))?)
}

/// Fails for the answer that shows no quota policy.
pub(crate) fn require_quota(outcome: TypeId, answer: &RawValue) -> Result<(), CliError> {
    if outcome == TypeId::of::<QuotaLimits>() && read(answer)?["policy"].is_null() {
        return Err(EngineError::not_found(Entity::QuotaPolicy).into());
    }
    Ok(())
}

/// Fails for the answer of a hard breach.
pub(crate) fn require_room(outcome: TypeId, answer: &RawValue) -> Result<(), CliError> {
    let answer = if outcome == TypeId::of::<UsageAnswer>() { read(answer)? } else { Value::Null };
    match answer["dimension"].as_str().filter(|_| answer["outcome"] == "hard_breach") {
        Some(dimension) => Err(CliError::Failed(format!("the budget has no room for this amount of {dimension}"))),
        None => Ok(()),
    }
}

/// Returns the budgets and the quota policy of an execution.
pub(crate) async fn attached(server: &Server, id: ExecutionId) -> Result<Vec<AttachedLimit>, CliError> {
    Ok(server.ask(server.engine.explain_execution(ExplainExecution::new(id))).await?.limits)
}

/// Returns a warning for each limit of a new execution that does not exist. The execution is stored, so nothing fails.
pub(crate) async fn warnings(server: &Server, id: ExecutionId) -> Vec<String> {
    match attached(server, id).await {
        Ok(limits) => limits.iter().filter(|limit| !limit.exists).map(|limit| format!("it names {limit}")).collect(),
        Err(error) => vec![format!("its limits could not be checked: {error}")],
    }
}
