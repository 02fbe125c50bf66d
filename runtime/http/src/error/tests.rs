//! The envelope, row by row of its table.

use super::*;
use crate::testing::Harness;
use axum::http::Method;
use leasehold_core::error::{BackendErrorKind, BugKind, ConflictKind, Entity, NotActive, RefusalCause};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId, LeaseEpoch};
use leasehold_core::record::flow::Edge;
use leasehold_core::state::{LifecyclePhase, TerminalOutcome};
use leasehold_core::time::TimestampMs;
use serde_json::{Value, json};

/// Returns the status and the envelope of an error, and checks that they decode to the same error.
fn told(error: impl Into<EngineError>) -> (u16, Value) {
    let error = error.into();
    let refusal = Refusal::from(error.clone());
    let (status, body) = (refusal.status().as_u16(), json!(refusal.0.envelope));
    assert_eq!(serde_json::from_value::<Envelope>(body.clone()).unwrap().into_error(status, "other"), error);
    (status, body)
}

#[test]
fn every_code_without_data_decodes_to_its_error() {
    let mut with_data = Vec::new();
    for &(code, _) in EngineError::ALL_CODES {
        let errors = [
            Entity::from_code(code).map(EngineError::not_found),
            ValidationKind::from_code(code).map(|kind| EngineError::validation(kind, kind.meaning())),
            BugKind::from_code(code).map(|kind| EngineError::bug(kind, ": a: b")),
            ContentionKind::from_code(code).map(Into::into),
            ConflictKind::from_code(code).map(Into::into),
            StateKind::from_code(code).map(Into::into),
        ];
        with_data.extend(errors.iter().all(Option::is_none).then_some(code));
        errors.into_iter().flatten().for_each(|error| assert_eq!(told(error).1["code"], code));
    }
    assert_eq!(with_data, ["execution_not_active", "rotation_conflict", "dependency_already_exists"]);
}

#[test]
fn what_does_not_exist_is_404() {
    for (entity, code) in [
        (Entity::Execution, "execution_not_found"),
        (Entity::Flow, "flow_not_found"),
        (Entity::Attempt, "attempt_not_found"),
        (Entity::Stream, "stream_not_found"),
    ] {
        let (status, body) = told(EngineError::not_found(entity));
        let message = entity.meaning();
        assert_eq!((status, body), (404, json!({"error": code, "code": code, "message": message})));
    }
}

#[test]
fn a_refused_argument_is_400_with_code_and_detail() {
    for (error, text, code) in [
        (EngineError::invalid_input("lane id is empty"), "invalid_input: lane id is empty", "invalid_input"),
        (
            EngineError::validation(ValidationKind::CapabilityMismatch, "cuda,gpu"),
            "capability_mismatch: cuda,gpu",
            "capability_mismatch",
        ),
        (
            EngineError::validation(ValidationKind::FenceRequired, ""),
            "fence_required: the call needs the fence of the current lease",
            "fence_required",
        ),
        (
            EngineError::corruption("execution", "priority", "x"),
            "validation_error: execution.priority: x",
            "corruption",
        ),
        (
            EngineError::validation(ValidationKind::HandleFromOtherBackend, "issued by valkey"),
            "validation_error: issued by valkey",
            "handle_from_other_backend",
        ),
    ] {
        let (status, body) = told(error.clone());
        let message = error.to_string().split_off(code.len() + 2);
        assert_eq!((status, body), (400, json!({"error": text, "code": code, "message": message})));
    }
}

#[test]
fn the_message_is_only_the_cause() {
    for (error, message) in [
        (EngineError::invalid_input("lane id is empty"), "lane id is empty"),
        (EngineError::invalid_input(""), "an argument was refused"),
        (
            EngineError::validation(ValidationKind::CapabilityMismatch, "gpu"),
            "the worker lacks required capabilities: gpu",
        ),
        (StateKind::LeaseExpired.into(), "the lease has expired"),
        (
            EngineError::Unavailable { op: "claim" }.with_context("polling"),
            "polling: claim is not supported by this server or configuration",
        ),
    ] {
        assert_eq!(told(error).1["message"], message);
    }
}

#[test]
fn a_code_of_the_http_layer_does_not_change_the_error_of_a_client() {
    for refusal in [Refusal::unauthorized(), Refusal::unhealthy("down"), Refusal::late("slow")] {
        let (status, coded) = (refusal.status().as_u16(), refusal.0.envelope);
        let uncoded = Envelope { code: None, ..coded.clone() };
        assert_eq!(coded.into_error(status, "ping"), uncoded.into_error(status, "ping"));
    }
}

fn dependency() -> Edge {
    let member = || ExecutionId::from_parts(0, FlowId::new().as_uuid());
    Edge {
        edge_id: EdgeId::new(),
        flow_id: FlowId::new(),
        upstream: member(),
        downstream: member(),
        slot: 3,
        data_passing_ref: None,
        created_at: TimestampMs(5),
    }
}

#[test]
fn each_conflict_is_409_under_its_own_name() {
    for (kind, code) in [
        (ConflictKind::CycleDetected, "cycle_detected"),
        (ConflictKind::SelfReferencingEdge, "self_referencing_edge"),
        (ConflictKind::ExecutionAlreadyInFlow, "execution_already_in_flow"),
        (ConflictKind::WaitpointAlreadyExists, "waitpoint_already_exists"),
        (ConflictKind::BudgetAttachConflict, "budget_attach_conflict"),
        (ConflictKind::QuotaAttachConflict, "quota_attach_conflict"),
        (ConflictKind::RotationConflict("k1".to_owned()), "rotation_conflict"),
        (ConflictKind::ActiveAttemptExists, "active_attempt_exists"),
        (ConflictKind::DependencyAlreadyExists(Box::new(dependency())), "dependency_already_exists"),
        (ConflictKind::AlreadyMemberOfDifferentFlow(FlowId::new()), "conflict"),
        (ConflictKind::ReplayedSince, "replayed_since"),
        (ConflictKind::EdgeGroupAlreadyFired, "edge_group_already_fired"),
    ] {
        let (status, body) = told(kind);
        assert_eq!((status, body["error"].as_str()), (409, Some(code)));
        assert!(body.get("kind").is_none() && body.get("retryable").is_none());
    }
}

#[test]
fn contention_is_409_429_or_500_and_says_whether_to_come_back() {
    for (kind, status, error, retryable) in [
        (ContentionKind::LeaseConflict, 409, "lease_conflict", true),
        (ContentionKind::InvalidClaimGrant, 409, "invalid_claim_grant", true),
        (ContentionKind::ExecutionNotEligible, 409, "execution_not_eligible", false),
        (ContentionKind::RateLimitExceeded, 429, "rate_limit_exceeded: the rate limit is reached", true),
        (
            ContentionKind::ConcurrencyLimitExceeded,
            429,
            "concurrency_limit_exceeded: the concurrency limit is reached",
            true,
        ),
        (
            ContentionKind::RetryExhausted,
            500,
            "retry_exhausted: the store is still busy or unreachable after retries; try again later",
            true,
        ),
    ] {
        let (got, body) = told(kind);
        assert_eq!((got, body["error"].as_str()), (status, Some(error)));
        assert_eq!((&body["kind"], &body["retryable"]), (&json!("contention"), &json!(retryable)));
    }
}

#[test]
fn an_execution_that_is_not_active_says_how_it_stands() {
    let at = NotActive {
        terminal_outcome: TerminalOutcome::Success,
        lease_epoch: LeaseEpoch(4),
        lifecycle_phase: LifecyclePhase::Terminal,
        attempt_id: None,
    };
    let (status, body) = told(ContentionKind::ExecutionNotActive(Box::new(at)));
    assert_eq!((status, body["error"].as_str()), (409, Some("execution_not_active")));
    let details =
        json!({"terminal_outcome": "success", "lease_epoch": 4, "lifecycle_phase": "terminal", "attempt_id": null});
    assert_eq!(body["details"], details);
}

#[test]
fn states_share_names_on_the_wire_and_keep_their_code() {
    for (kind, name) in [
        (StateKind::ExecutionNotTerminal, "execution_not_terminal"),
        (StateKind::MaxReplaysExhausted, "max_replays_exhausted"),
        (StateKind::ReplayNotAllowed, "replay_not_allowed"),
        (StateKind::NotRunnable, "not_runnable"),
        (StateKind::Terminal, "terminal"),
        (StateKind::FlowAlreadyTerminal, "flow_already_terminal"),
        (StateKind::BudgetExceeded, "budget_exceeded"),
        (StateKind::BudgetSoftExceeded, "budget_soft_exceeded"),
        (StateKind::AlreadySatisfied, "already_satisfied"),
        (StateKind::StaleLease, "already_satisfied"),
        (StateKind::LeaseExpired, "already_satisfied"),
        (StateKind::LeaseRevoked, "already_satisfied"),
        (StateKind::GrantAlreadyExists, "already_satisfied"),
        (StateKind::OkAlreadyApplied, "already_satisfied"),
        (StateKind::TargetNotSignalable, "state_conflict"),
        (StateKind::MaxRetriesExhausted, "state_conflict"),
        (StateKind::DepsNotSatisfied, "state_conflict"),
    ] {
        let (status, body) = told(kind);
        assert_eq!((status, body["error"].as_str(), body["code"].as_str()), (409, Some(name), Some(kind.code())));
        assert!(body.get("kind").is_none());
    }
}

#[test]
fn trouble_of_the_machinery_has_a_kind_and_says_whether_to_come_back() {
    let transport = |kind| EngineError::Transport { backend: "sqlite", kind, message: "gone".to_owned() };
    for (error, status, kind, retryable) in [
        (
            EngineError::ResourceExhausted { pool: "node", max: 8, retry_after_ms: None },
            429,
            "resource_exhausted",
            true,
        ),
        (EngineError::Unavailable { op: "claim" }, 503, "unavailable", false),
        (EngineError::OutcomeUnknown { op: "complete" }, 503, "outcome_unknown", true),
        (EngineError::PartitionUnavailable { partition: 3, retry_after_ms: 50 }, 503, "partition_unavailable", true),
        (EngineError::Timeout { op: "claim", elapsed_ms: 5 }, 500, "timeout", false),
        (transport(BackendErrorKind::BusyLoading), 500, "busy_loading", true),
        (transport(BackendErrorKind::Auth), 500, "auth", false),
        (EngineError::bug(BugKind::Panic, "oops"), 500, "bug", false),
        (EngineError::StreamDisconnected { cursor: vec![0, 255] }, 500, "stream_disconnected", false),
        (EngineError::StreamBackpressure, 500, "stream_backpressure", false),
        (EngineError::Unavailable { op: "claim" }.with_context("claiming"), 503, "unavailable", false),
    ] {
        let (got, body) = told(error.clone());
        assert_eq!((got, body["kind"].as_str()), (status, Some(kind)), "{error}");
        assert_eq!(body["retryable"], retryable, "{error}");
        assert_eq!(body["code"], error.code());
    }
}

#[test]
fn when_to_come_back_is_a_header_in_whole_seconds_and_exact_in_the_body() {
    for (ms, seconds) in [(0, "1"), (1, "1"), (1000, "1"), (1001, "2")] {
        let error = EngineError::PartitionUnavailable { partition: 0, retry_after_ms: ms };
        let refusal = Refusal::from(error);
        assert_eq!(refusal.0.envelope.retry_after_ms, Some(ms));
        let response = refusal.into_response();
        assert_eq!(response.headers().get(RETRY_AFTER).unwrap(), seconds);
    }
    let response = Refusal::from(EngineError::OutcomeUnknown { op: "x" }).into_response();
    assert!(response.headers().get(RETRY_AFTER).is_none());
}

#[tokio::test]
async fn a_refused_argument_names_its_cause_and_field_in_json_and_to_a_rust_client() {
    let api = Harness::new().await;
    for (request, cause, field) in [
        (json!({"kind": "a", "prioity": 5}), "unknown_field", "prioity"),
        (json!({"kind": "a", "policy": {"colour": 1}}), "unknown_field", "colour"),
        (json!({"kind": "a", "partition_id": 60_000}), "unknown_partition", "partition_id"),
    ] {
        let answer = api.send(Method::POST, "/v1/executions", Some(request)).await;
        assert_eq!(answer.body["fault"], json!({"cause": cause, "field": field}), "{}", answer.body);
        let error = Envelope::read(&answer.bytes).unwrap().into_error(answer.status.as_u16(), "create_execution");
        assert_eq!(error.refusal_cause().map(RefusalCause::as_str), Some(cause));
        assert_eq!(error.refused_field(), Some(field));
    }
}

#[test]
fn an_item_of_a_list_has_a_fault_only_for_a_named_cause() {
    let item = |error: EngineError| json!(ItemError::from(Refusal::from(error).at("writes[1]")));
    let used = item(RefusalCause::SequenceUsed.of("sequence").error("it was used"));
    assert_eq!(used["fault"], json!({"cause": "sequence_used", "field": "sequence"}));
    assert_eq!(used["code"], "invalid_input");
    assert_eq!(item(EngineError::invalid_input("lane id is empty")).get("fault"), None);
}
