//! Tests the reads of a worker whose execution has resumed.

use crate::fixture::Fixture;
use bytes::Bytes;
use leasehold_backend::prelude::*;
use leasehold_contract::{SuspendArgs, SuspendOutcome, Suspension, Task};
use leasehold_core::command::{DeliverSignal, SignalOutcome};
use leasehold_core::ids::{ExecutionId, SignalId, SuspensionId, WaitpointId};
use leasehold_core::record::SuspensionReason;
use leasehold_core::suspension::{ResumeCondition, SignalMatcher, WaitpointBinding};

/// Bytes that do not fit into the record of a signal.
const PAYLOAD: Bytes = Bytes::from_static(&[7; 1000]);

/// An execution that was suspended, signalled and claimed again.
async fn resumed(fixture: &Fixture) -> (ExecutionId, Task) {
    let execution_id = fixture.create().await;
    let handle = fixture.claim().await.claimed.handle(fixture.backend.tag());
    let uuid = || fixture.entropy.uuid();
    let waitpoint = WaitpointBinding::Fresh { waitpoint_id: WaitpointId::from_uuid(uuid()), waitpoint_key: "a".into() };
    let condition = ResumeCondition::Single { waitpoint_key: "a".into(), matcher: SignalMatcher::Wildcard };
    let (id, reason) = (SuspensionId::from_uuid(uuid()), SuspensionReason::WaitingForSignal);
    let suspend = SuspendArgs::new(id, waitpoint, condition, reason, fixture.engine.env().time.now());
    let outcome = fixture.engine.suspend(&handle, suspend).await.unwrap();
    let SuspendOutcome::Suspended { details, .. } = outcome else { panic!("not suspended: {outcome:?}") };
    let signal = DeliverSignal {
        execution_id,
        waitpoint_id: details.primary.waitpoint_id,
        signal_id: SignalId::from_uuid(uuid()),
        signal_name: "go".to_owned(),
        signal_category: "callback".to_owned(),
        source_type: "service".to_owned(),
        source_identity: "billing".to_owned(),
        payload: Some(PAYLOAD),
        payload_encoding: "json".to_owned(),
        correlation_id: None,
        idempotency_key: None,
        target_scope: "waitpoint".to_owned(),
        created_at: None,
        dedup_ttl_ms: 0,
        resume_delay_ms: 0,
        max_signals_per_execution: 0,
        waitpoint_token: details.primary.waitpoint_token.clone(),
    };
    let outcome = fixture.engine.deliver_signal(signal).await.unwrap();
    assert!(matches!(outcome, SignalOutcome::Accepted { .. }), "{outcome:?}");
    (execution_id, fixture.claim().await)
}

#[tokio::test]
async fn a_resumed_task_carries_the_suspension_that_the_store_has() {
    let fixture = Fixture::new().await;
    let (execution_id, task) = resumed(&fixture).await;
    let stored = fixture.engine.read_suspension(execution_id).await.unwrap().unwrap();
    assert_eq!(stored.signals[0].signal.payload, Some(PAYLOAD));
    assert_eq!(task.suspension.as_deref(), Some(&stored));
}

#[tokio::test]
async fn what_is_not_in_memory_any_more_is_told_by_the_store() {
    let mut fixture = Fixture::new().await;
    let (execution_id, task) = resumed(&fixture).await;
    let handle = task.claimed.handle(fixture.backend.tag());
    fixture.crash().await;
    fixture.no_reads();
    fixture.engine.read_suspension(execution_id).await.unwrap_err();
    fixture.plan.calm();
    let signals = fixture.engine.observe_signals(&handle).await.unwrap();
    let payloads: Vec<_> = signals.into_iter().map(|signal| signal.payload).collect();
    assert_eq!(payloads, [Some(PAYLOAD)]);
}
