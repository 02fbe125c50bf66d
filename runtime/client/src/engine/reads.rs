//! Sends the operations of `Reads` whose requests need hand-written code. `table.rs` generates the others.

use super::{HttpEngine, text};
use bytes::Bytes;
use leasehold_contract::{EngineResult, ExecutionInfo, ExecutionPage};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_wire::{
    ListExecutionsAnswer, PartitionPageQuery, ReadExecCoreFieldsAnswer, ReadExecCoreFieldsQuery,
    ReadExecutionInfoAnswer, partition_number,
};
use std::collections::BTreeMap;

pub(super) async fn read_execution_info(
    engine: &HttpEngine,
    execution_id: ExecutionId,
) -> EngineResult<Option<ExecutionInfo>> {
    let call = call!(read_execution_info, execution_id).optional();
    Ok(engine.call::<Option<ReadExecutionInfoAnswer>>(call).await?.map(|answer| answer.status.info))
}

pub(super) async fn get_execution_result(
    engine: &HttpEngine,
    execution_id: ExecutionId,
) -> EngineResult<Option<Bytes>> {
    engine.send_filtered(&mut call!(get_execution_result, execution_id).optional()).await
}

pub(super) async fn read_exec_core_fields(
    engine: &HttpEngine,
    partition: Partition,
    execution_id: ExecutionId,
    names: &[String],
) -> EngineResult<BTreeMap<String, Option<String>>> {
    // The query separates names with commas, so a name that contains one would be split. No field has a comma in its
    // name, so replacing it leaves the name unknown, and its value is `None`.
    let sent: Vec<_> = names.iter().map(|name| name.replace(',', ";")).collect();
    let query = ReadExecCoreFieldsQuery { names: sent.join(","), partition: Some(partition_number(partition)?) };
    let call = call!(read_exec_core_fields, execution_id).query(&query);
    let ReadExecCoreFieldsAnswer(fields) = engine.call(call).await?;
    Ok(names.iter().map(|name| (name.clone(), fields.get(name).cloned().flatten())).collect())
}

pub(super) async fn list_executions(
    engine: &HttpEngine,
    partition: Partition,
    cursor: Option<ExecutionId>,
    limit: usize,
) -> EngineResult<ExecutionPage> {
    let query =
        PartitionPageQuery { partition: partition_number(partition)?, cursor: text(cursor), limit: Some(limit) };
    engine.call::<ListExecutionsAnswer>(call!(list_executions).query(&query)).await.map(Into::into)
}
