//! Reads the policy of one execution, and finds an execution by its idempotency key.

use crate::engine::EngineHandle;
use leasehold_contract::{
    EngineError, EngineResult, ExecutionTerms, FindExecution, FoundExecution, ReadExecutionPolicy,
};
use leasehold_core::command::KIND_BYTES_MAX;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::record::{Execution, IdempotencyKey, Record, RecordKey};
use std::sync::Arc;
use uuid::Uuid;

pub(crate) async fn read_execution_policy(
    engine: &EngineHandle,
    args: ReadExecutionPolicy,
) -> EngineResult<ExecutionTerms> {
    ExecutionTerms::of(&*engine.get("read_execution_policy", args.execution_id).await?)
}

pub(crate) async fn find_execution(engine: &EngineHandle, args: FindExecution) -> EngineResult<FoundExecution> {
    const OP: &str = "find_execution";
    let namespace = args.namespace.unwrap_or_else(|| Namespace::new("default"));
    let key = args.idempotency_key;
    if !(1..=KIND_BYTES_MAX).contains(&key.len()) || key.contains('\0') {
        let detail = format!("idempotency_key: must be 1 to {KIND_BYTES_MAX} bytes long, without NUL characters");
        return Err(EngineError::invalid_input(detail));
    }

    // The key alone determines the partition, so any UUID will do here.
    let home = ExecutionId::keyed(&namespace, &key, Uuid::nil(), &engine.env.options.partitions).home();
    let name = RecordKey::Idempotency(IdempotencyKey { namespace: namespace.clone(), key: key.into() });
    let Some(Some(Record::Idempotency(known))) = engine.read(OP, home, &[name]).await?.pop() else {
        return Err(EngineError::execution_not_found());
    };
    // Once an execution has been deleted, its id can be reused in another namespace.
    let execution = engine.find(OP, known.execution_id).await?.filter(|found| found.spec.namespace == namespace);
    let execution = execution.ok_or_else(EngineError::execution_not_found)?;

    // Executions that had the key before may still be open.
    let earlier: Vec<_> = execution.earlier_holders()?.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
    let earlier = engine.read(OP, execution.id.home(), &earlier).await?;
    let is_open = |holder: &&Arc<Execution>| holder.spec.namespace == namespace && !holder.vector().is_terminal();
    let open = earlier.iter().flatten().filter_map(Record::as_execution).filter(is_open);
    let mut found = FoundExecution::from(&*execution);
    found.earlier_holders = open.map(|holder| holder.id).collect();
    Ok(found)
}
