//! Implements [`Flows`] over HTTP.

use super::{HttpEngine, partition_number, text};
use leasehold_contract::{
    AddOutcome, ApplyDependencyToChild, ApplyOutcome, CancelFlow, CancelFlowHeader, CancelFlowOutcome,
    CancelHeaderOutcome, CancelWait, CascadeOutcome, CreateFlowOutcome, DrainOutcome, EdgeDirection, EdgeSnapshot,
    EngineResult, FlowEligibility, FlowMemberPage, FlowPage, FlowSnapshot, FlowSpec, FlowTagSet, Flows,
    ReconcileOutcome, ResolveDependency, SetEdgeGroupPolicy, SetFlowTag, SetPolicyOutcome, StageDependencyEdge, Staged,
    SubmitFlowOutcome,
};
use leasehold_core::command::flow::CANCEL_WAIT_MS_MAX;
use leasehold_core::flow::Resolution;
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_macros::async_impl;
use leasehold_wire::{
    AddExecutionToFlowRequest, ApplyDependencyToChildRequest, CancelFlowHeaderRequest, CancelFlowQuery,
    CancelFlowRequest, CascadeCompletionRequest, CreateFlowAnswer, CreateFlowRequest, DescribeFlowAnswer,
    DrainSiblingCancelGroupAnswer, EdgeView, EvaluateFlowEligibilityAnswer, ListEdgesAnswer, ListEdgesQuery,
    ListFlowMembersAnswer, ListFlowMembersQuery, ListFlowsQuery, ProjectFlowSummaryAnswer,
    ReconcileSiblingCancelGroupAnswer, ResolveDependencyRequest, ResolveExecutionFlowIdAnswer, SetFlowTagAnswer,
    SetFlowTagRequest, StageDependencyEdgeAnswer, StageDependencyEdgeRequest, TagAnswer,
};
use std::time::Duration;

#[async_impl]
impl Flows for HttpEngine {
    async fn create_flow(
        &self,
        flow_id: FlowId,
        flow_kind: String,
        namespace: Namespace,
    ) -> EngineResult<CreateFlowOutcome> {
        let request = CreateFlowRequest {
            flow_id: Some(flow_id.to_string()),
            flow_kind,
            namespace: Some(namespace.to_string()),
            members: None,
            edges: None,
        };
        self.call::<CreateFlowAnswer>(call!(create_flow).json(&request)).await.map(Into::into)
    }

    async fn submit_flow(&self, spec: FlowSpec) -> EngineResult<SubmitFlowOutcome> {
        let call = call!(submit_flow).json(&CreateFlowRequest::try_from(spec)?);
        self.call::<CreateFlowAnswer>(call).await?.try_into()
    }

    async fn add_execution_to_flow(&self, flow_id: FlowId, execution_id: ExecutionId) -> EngineResult<AddOutcome> {
        let request = AddExecutionToFlowRequest { flow_id: None, execution_id: execution_id.to_string() };
        self.call(call!(add_execution_to_flow, flow_id).json(&request)).await
    }

    async fn stage_dependency_edge(&self, args: StageDependencyEdge) -> EngineResult<Staged> {
        let call = call!(stage_dependency_edge, args.flow_id).json(&StageDependencyEdgeRequest::from(args));
        self.call::<StageDependencyEdgeAnswer>(call).await.map(Into::into)
    }

    async fn apply_dependency_to_child(&self, args: ApplyDependencyToChild) -> EngineResult<ApplyOutcome> {
        let call = call!(apply_dependency_to_child, args.flow_id).json(&ApplyDependencyToChildRequest::from(args));
        self.call(call).await
    }

    async fn set_edge_group_policy(&self, args: SetEdgeGroupPolicy) -> EngineResult<SetPolicyOutcome> {
        self.call(call!(set_edge_group_policy, args.flow_id, args.downstream_execution_id).json(&args.policy)).await
    }

    async fn resolve_dependency(&self, args: ResolveDependency) -> EngineResult<Resolution> {
        let call = call!(resolve_dependency, args.flow_id, args.edge_id).json(&ResolveDependencyRequest::from(args));
        self.call(call).await
    }

    async fn cascade_completion(
        &self,
        execution_id: ExecutionId,
        flow_id: Option<FlowId>,
    ) -> EngineResult<CascadeOutcome> {
        let request =
            CascadeCompletionRequest { execution_id: None, flow_id: text(flow_id), without_flow: flow_id.is_none() };
        self.call(call!(cascade_completion, execution_id).json(&request)).await
    }

    async fn evaluate_flow_eligibility(&self, execution_id: ExecutionId) -> EngineResult<FlowEligibility> {
        Ok(self.call::<EvaluateFlowEligibilityAnswer>(call!(evaluate_flow_eligibility, execution_id)).await?.status)
    }

    async fn cancel_flow(&self, args: CancelFlow, wait: CancelWait) -> EngineResult<CancelFlowOutcome> {
        let (query, wait_ms) = match wait {
            CancelWait::NoWait => (CancelFlowQuery::default(), 0),
            CancelWait::Timeout(ms) => (CancelFlowQuery { wait: None, wait_ms: Some(ms) }, ms),
            CancelWait::Indefinite => (CancelFlowQuery { wait: text(Some(true)), wait_ms: None }, CANCEL_WAIT_MS_MAX),
        };
        let call = call!(cancel_flow, args.flow_id).query(&query).waiting(Duration::from_millis(wait_ms));
        self.call(call.json(&CancelFlowRequest::from(args))).await
    }

    async fn cancel_flow_header(&self, args: CancelFlowHeader) -> EngineResult<CancelHeaderOutcome> {
        self.call(call!(cancel_flow_header, args.flow_id).json(&CancelFlowHeaderRequest::from(args))).await
    }

    async fn ack_cancel_member(&self, flow_id: FlowId, execution_id: ExecutionId) -> EngineResult<()> {
        self.call(call!(ack_cancel_member, flow_id, execution_id)).await
    }

    async fn drain_sibling_cancel_group(&self, flow_id: FlowId, downstream: ExecutionId) -> EngineResult<DrainOutcome> {
        let call = call!(drain_sibling_cancel_group, flow_id, downstream);
        Ok(self.call::<DrainSiblingCancelGroupAnswer>(call).await?.outcome)
    }

    async fn reconcile_sibling_cancel_group(
        &self,
        flow_id: FlowId,
        downstream: ExecutionId,
    ) -> EngineResult<ReconcileOutcome> {
        let call = call!(reconcile_sibling_cancel_group, flow_id, downstream);
        Ok(self.call::<ReconcileSiblingCancelGroupAnswer>(call).await?.outcome)
    }

    async fn project_flow_summary(&self, flow_id: FlowId) -> EngineResult<bool> {
        Ok(self.call::<ProjectFlowSummaryAnswer>(call!(project_flow_summary, flow_id)).await?.projected)
    }

    async fn describe_flow(&self, flow_id: FlowId) -> EngineResult<Option<FlowSnapshot>> {
        Ok(self.call::<Option<DescribeFlowAnswer>>(call!(describe_flow, flow_id).optional()).await?.map(Into::into))
    }

    async fn describe_edge(&self, flow_id: FlowId, edge_id: EdgeId) -> EngineResult<Option<EdgeSnapshot>> {
        Ok(self.call::<Option<EdgeView>>(call!(describe_edge, flow_id, edge_id).optional()).await?.map(Into::into))
    }

    async fn list_edges(&self, flow_id: FlowId, direction: EdgeDirection) -> EngineResult<Vec<EdgeSnapshot>> {
        let query = match direction {
            EdgeDirection::Outgoing(id) => ListEdgesQuery { outgoing: Some(id.plain()), incoming: None },
            EdgeDirection::Incoming(id) => ListEdgesQuery { outgoing: None, incoming: Some(id.plain()) },
        };
        let answer: ListEdgesAnswer = self.call(call!(list_edges, flow_id).query(&query)).await?;
        Ok(answer.edges.into_iter().map(Into::into).collect())
    }

    async fn list_flows(&self, partition: Partition, cursor: Option<FlowId>, limit: usize) -> EngineResult<FlowPage> {
        let query =
            ListFlowsQuery { partition: Some(partition_number(partition)?), cursor: text(cursor), limit: Some(limit) };
        self.call(call!(list_flows).query(&query)).await
    }

    async fn list_flow_members(
        &self,
        flow_id: FlowId,
        cursor: Option<u32>,
        limit: usize,
    ) -> EngineResult<FlowMemberPage> {
        let query = ListFlowMembersQuery { cursor, limit: Some(limit) };
        self.call::<ListFlowMembersAnswer>(call!(list_flow_members, flow_id).query(&query)).await.map(Into::into)
    }

    async fn resolve_execution_flow_id(&self, execution_id: ExecutionId) -> EngineResult<Option<FlowId>> {
        let call = call!(resolve_execution_flow_id, execution_id);
        Ok(self.call::<ResolveExecutionFlowIdAnswer>(call).await?.flow_id)
    }

    async fn set_flow_tag(&self, args: SetFlowTag) -> EngineResult<FlowTagSet> {
        leasehold_core::tags::validate_tag_key(&args.key)?;
        let request = SetFlowTagRequest { flow_id: None, value: args.value };
        let call = call!(set_flow_tag, args.flow_id, args.key).json(&request);
        self.call::<SetFlowTagAnswer>(call).await.map(Into::into)
    }

    async fn get_flow_tag(&self, flow_id: FlowId, key: &str) -> EngineResult<Option<String>> {
        if key.is_empty() {
            return Ok(None);
        }
        Ok(self.call::<Option<TagAnswer>>(call!(get_flow_tag, flow_id, key).optional()).await?.map(|tag| tag.value))
    }
}
