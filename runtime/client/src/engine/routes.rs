//! Calls HTTP routes directly, with their request and response types, for the SDK and the command line.
//!
//! Unlike the engine's traits, these methods let the server choose ids, return every field of a response, and report
//! "not found" as an error instead of `None`. No method is generic, so each encoder and decoder is compiled once, in
//! this crate.

use super::HttpEngine;
use crate::call::Call;
use futures::future::BoxFuture;
use hyper::Method;
use leasehold_contract::{
    CancelFlowOutcome, Capabilities, CloseWaitpointOutcome, EngineResult, PromoteOutcome, SignalOutcome,
};
use leasehold_core::command::Duplicates;
use leasehold_wire as wire;
use serde_json::Value;
use serde_json::value::RawValue;
use std::fmt::Display;

type Pending<'a, T> = BoxFuture<'a, EngineResult<T>>;

/// A parameter of a path.
type Parameter<'a> = &'a (dyn Display + Sync);

/// The routes of a server, for the SDK and the command line.
#[derive(Clone, Copy, Debug)]
pub struct Routes<'a>(&'a HttpEngine);

impl HttpEngine {
    #[doc(hidden)]
    pub const fn routes(&self) -> Routes<'_> {
        Routes(self)
    }
}

/// Generates a method for each line of the form `operation(path parameters) query(Type) json(Type) -> Answer;`.
macro_rules! routes {
    ($($name:ident($($parameter:ident),*) $($place:ident($request:ident))* -> $answer:ty;)*) => {
        impl<'a> Routes<'a> {$(
            #[doc = concat!("Calls `", stringify!($name), "`.")]
            pub fn $name(self, $($parameter: Parameter<'_>,)* $($place: &wire::$request),*) -> Pending<'a, $answer> {
                Box::pin(self.0.call(call!($name $(, $parameter)*)$(.$place($place))*))
            }
        )*}
    };
}

routes! {
    capabilities() -> Capabilities;
    read_execution_status(execution_id) -> wire::ReadExecutionInfoAnswer;
    describe_execution(execution_id) -> wire::DescribeExecutionAnswer;
    reschedule_execution(execution_id) json(RescheduleExecutionRequest) -> wire::RescheduleExecutionAnswer;
    promote_delayed(execution_id) json(PromoteDelayedRequest) -> PromoteOutcome;
    close_waitpoint(execution_id, waitpoint_id) json(CloseWaitpointRequest) -> CloseWaitpointOutcome;
    expire_suspension(execution_id) -> wire::ExpireSuspensionAnswer;
    deliver_signal(execution_id) json(DeliverSignalRequest) -> SignalOutcome;
    deliver_approval_signal(execution_id) json(DeliverApprovalSignalRequest) -> SignalOutcome;
    rotate_waitpoint_hmac_secret_all() json(RotateWaitpointHmacSecretAllRequest)
        -> wire::RotateWaitpointHmacSecretAllAnswer;
    describe_flow(flow_id) -> wire::DescribeFlowAnswer;
    replay_flow(flow_id) json(ReplayFlowRequest) -> wire::ReplayFlowAnswer;
    cancel_flow(flow_id) query(CancelFlowQuery) json(CancelFlowRequest) -> CancelFlowOutcome;

    // The manual steps of a flow. Their answers are printed whole, so no field is read.
    add_execution_to_flow(flow_id) json(AddExecutionToFlowRequest) -> Value;
    stage_dependency_edge(flow_id) json(StageDependencyEdgeRequest) -> Value;
    apply_dependency_to_child(flow_id) json(ApplyDependencyToChildRequest) -> Value;
    set_edge_group_policy(flow_id, execution_id) json(SetEdgeGroupPolicyRequest) -> Value;
    describe_edge(flow_id, edge_id) -> Value;
    list_edges(flow_id) query(ListEdgesQuery) -> Value;
    resolve_dependency(flow_id, edge_id) json(ResolveDependencyRequest) -> Value;
    cascade_completion(execution_id) json(CascadeCompletionRequest) -> Value;
    evaluate_flow_eligibility(execution_id) -> Value;
    resolve_execution_flow_id(execution_id) -> Value;
    cancel_flow_header(flow_id) json(CancelFlowHeaderRequest) -> Value;
    ack_cancel_member(flow_id, execution_id) -> Value;
    drain_sibling_cancel_group(flow_id, execution_id) -> Value;
    reconcile_sibling_cancel_group(flow_id, execution_id) -> Value;
    project_flow_summary(flow_id) -> Value;
    set_flow_tag(flow_id, key) json(SetFlowTagRequest) -> Value;
    get_flow_tag(flow_id, key) -> Value;
}

impl<'a> Routes<'a> {
    /// Creates an execution. Without an id or a key the call is never repeated, because that could create two.
    pub fn create_execution(self, request: &wire::CreateExecutionRequest) -> Pending<'a, wire::CreateExecutionAnswer> {
        Box::pin(self.0.call(call!(create_execution).json(request).repeatable(is_safe_to_resend(request))))
    }

    /// Creates an execution as [`Self::create_execution`] does. A merging engine may send it together with others.
    pub fn submit(self, request: &'a wire::CreateExecutionRequest) -> Pending<'a, wire::CreateExecutionAnswer> {
        Box::pin(async move { self.0.create_merged(vec![request.clone()]).await?.remove(0) })
    }

    /// Acts as [`Self::submit`] for creates that stay in one request. Those refused for overload are sent again.
    pub fn submit_many(
        self,
        requests: Vec<wire::CreateExecutionRequest>,
    ) -> Pending<'a, Vec<EngineResult<wire::CreateExecutionAnswer>>> {
        Box::pin(self.0.create_merged(requests))
    }

    /// Creates executions. The call is repeated only if each has an id or a key.
    pub fn create_executions(
        self,
        request: &wire::CreateExecutionsRequest,
    ) -> Pending<'a, wire::CreateExecutionsAnswer> {
        let call = call!(create_executions).repeatable(request.executions.iter().all(is_safe_to_resend));
        Box::pin(self.0.call(call.json(request)))
    }

    /// Creates a flow, with or without members. Without an id the call is never repeated.
    pub fn create_flow(self, request: &wire::CreateFlowRequest) -> Pending<'a, wire::CreateFlowAnswer> {
        Box::pin(self.0.call(call!(create_flow).json(request).repeatable(request.flow_id.is_some())))
    }

    /// Submits a flow whose request is sent as it is written. It must name the flow's id.
    pub fn submit_flow(self, request: &RawValue) -> Pending<'a, wire::CreateFlowAnswer> {
        Box::pin(self.0.call(call!(submit_flow).json(&request)))
    }

    /// Reads the token of a waitpoint that belongs to this execution.
    pub fn read_waitpoint_token(self, execution: Parameter, waitpoint: Parameter) -> Pending<'a, wire::TokenAnswer> {
        let path = "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/token";
        let mut call = Call::route("read_waitpoint_token", Method::GET, path, &[execution, waitpoint]);
        call.reads = true;
        Box::pin(self.0.call(call.repeatable(true)))
    }
}

/// Returns true if a retry of this create would find the first execution instead of creating another.
///
/// That needs an execution id or an idempotency key. A key alone is not enough under singleton, replace or debounce,
/// unless the policy also has a token that identifies this submit.
pub(super) fn is_safe_to_resend(request: &wire::CreateExecutionRequest) -> bool {
    let policy = request.policy.as_deref().map_or("", |policy| policy.get());
    // The SDKs express a singleton as a window of 1 ms. It frees its key when it finishes, which may be before the
    // retry.
    let is_singleton = || serde_json::from_str::<Value>(policy).is_ok_and(|policy| policy["dedup_window_ms"] == 1);

    // Replace and debounce are the modes that change the execution which holds the key.
    let is_safe = |mode: Duplicates| mode.has_token() || !(mode.changes_holder() || is_singleton());
    let keeps = || Duplicates::from_policy(policy.as_bytes()).is_ok_and(is_safe);
    request.execution_id.is_some() || (super::is_key(request.idempotency_key.as_deref()) && keeps())
}
