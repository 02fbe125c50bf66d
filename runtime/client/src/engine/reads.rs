//! Implements [`Reads`] over HTTP.

use super::{HttpEngine, partition_number, text};
use bytes::Bytes;
use leasehold_contract::{
    AttemptPage, EngineResult, ExecutionContext, ExecutionInfo, ExecutionPage, ExecutionSnapshot, LanePage, Reads,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use leasehold_wire::{
    DescribeExecutionAnswer, GetExecutionNamespaceAnswer, ListExecutionsAnswer, PageQuery, PartitionPageQuery,
    ReadCurrentAttemptIndexAnswer, ReadExecCoreFieldsAnswer, ReadExecCoreFieldsQuery, ReadExecutionContextAnswer,
    ReadExecutionInfoAnswer, ReadTotalAttemptCountAnswer,
};
use std::collections::BTreeMap;

#[async_impl]
impl Reads for HttpEngine {
    async fn describe_execution(&self, execution_id: ExecutionId) -> EngineResult<Option<ExecutionSnapshot>> {
        let call = call!(describe_execution, execution_id).optional();
        Ok(self.call::<Option<DescribeExecutionAnswer>>(call).await?.map(|answer| answer.snapshot))
    }

    async fn read_execution_context(&self, execution_id: ExecutionId) -> EngineResult<ExecutionContext> {
        self.call::<ReadExecutionContextAnswer>(call!(read_execution_context, execution_id)).await?.try_into()
    }

    async fn read_execution_info(&self, execution_id: ExecutionId) -> EngineResult<Option<ExecutionInfo>> {
        let call = call!(read_execution_info, execution_id).optional();
        Ok(self.call::<Option<ReadExecutionInfoAnswer>>(call).await?.map(|answer| answer.status.info))
    }

    async fn read_execution_state(&self, execution_id: ExecutionId) -> EngineResult<Option<PublicState>> {
        self.call(call!(read_execution_state, execution_id).optional()).await
    }

    async fn get_execution_result(&self, execution_id: ExecutionId) -> EngineResult<Option<Bytes>> {
        self.send_filtered(&mut call!(get_execution_result, execution_id).optional()).await
    }

    async fn get_execution_namespace(&self, execution_id: ExecutionId) -> EngineResult<Option<Namespace>> {
        let call = call!(get_execution_namespace, execution_id).optional();
        Ok(self.call::<Option<GetExecutionNamespaceAnswer>>(call).await?.map(|answer| answer.namespace))
    }

    async fn read_exec_core_fields(
        &self,
        partition: Partition,
        execution_id: ExecutionId,
        names: &[String],
    ) -> EngineResult<BTreeMap<String, Option<String>>> {
        // Commas separate the names of the query. No field has one in its name.
        let sent: Vec<_> = names.iter().map(|name| name.replace(',', ";")).collect();
        let query = ReadExecCoreFieldsQuery { names: sent.join(","), partition: Some(partition_number(partition)?) };
        let call = call!(read_exec_core_fields, execution_id).query(&query);
        let ReadExecCoreFieldsAnswer(fields) = self.call(call).await?;
        Ok(names.iter().map(|name| (name.clone(), fields.get(name).cloned().flatten())).collect())
    }

    async fn read_current_attempt_index(&self, execution_id: ExecutionId) -> EngineResult<AttemptIndex> {
        let call = call!(read_current_attempt_index, execution_id);
        Ok(self.call::<ReadCurrentAttemptIndexAnswer>(call).await?.current_attempt_index)
    }

    async fn read_total_attempt_count(&self, execution_id: ExecutionId) -> EngineResult<u32> {
        let call = call!(read_total_attempt_count, execution_id);
        Ok(self.call::<ReadTotalAttemptCountAnswer>(call).await?.total_attempt_count)
    }

    async fn list_executions(
        &self,
        partition: Partition,
        cursor: Option<ExecutionId>,
        limit: usize,
    ) -> EngineResult<ExecutionPage> {
        let query =
            PartitionPageQuery { partition: partition_number(partition)?, cursor: text(cursor), limit: Some(limit) };
        self.call::<ListExecutionsAnswer>(call!(list_executions).query(&query)).await.map(Into::into)
    }

    async fn list_lanes(&self, cursor: Option<LaneId>, limit: usize) -> EngineResult<LanePage> {
        let query = PageQuery { cursor: text(cursor), limit: Some(limit) };
        self.call(call!(list_lanes).query(&query)).await
    }

    async fn list_attempts(
        &self,
        execution_id: ExecutionId,
        cursor: Option<AttemptIndex>,
        limit: usize,
    ) -> EngineResult<AttemptPage> {
        let query = PageQuery { cursor: text(cursor), limit: Some(limit) };
        self.call(call!(list_attempts, execution_id).query(&query)).await
    }
}
