//! The binary form of a task, which a node hands to a worker of another node.

use std::sync::Arc;

use leasehold_contract::{ClosedView, KeyedSignal, ResumeSignal, SuspensionView, Task};
use leasehold_core::command::ClaimedExecution;
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, LeaseEpoch, Namespace, WorkerInstanceId};
use leasehold_core::record::{
    CloseReason, Requester, ResumeTrigger, SuspensionReason, SuspensionTimeout, TimeoutBehavior,
};
use leasehold_core::state::AttemptType;
use leasehold_core::time::TimestampMs;
use leasehold_core::wire;
use uuid::Uuid;

#[test]
fn a_task_arrives_unchanged_with_its_payloads_as_bytes() {
    let signal = ResumeSignal {
        signal_id: Uuid::from_u128(1).into(),
        signal_name: "approved".into(),
        signal_category: String::new(),
        source_type: "\0".into(),
        source_identity: "ada".into(),
        correlation_id: Some("c".into()),
        accepted_at: TimestampMs(1),
        payload: Some(vec![0xfe; 4096].into()),
    };
    let suspension = SuspensionView {
        suspension_id: Uuid::from_u128(2).into(),
        attempt_index: AttemptIndex(2),
        // As text, this would arrive as the variant of that name.
        reason: SuspensionReason::Other("manual_pause".into()),
        requested_by: Requester::Operator,
        created_at: TimestampMs(2),
        timeout: Some(SuspensionTimeout { at: TimestampMs(i64::MAX), behavior: TimeoutBehavior::Escalate }),
        continuation_metadata_pointer: Some("step 2".into()),
        satisfied_at: Some(TimestampMs(3)),
        closed: Some(ClosedView {
            at: TimestampMs(4),
            reason: CloseReason::ALL[0],
            resume_trigger: Some(ResumeTrigger::Signal),
        }),
        signals: vec![KeyedSignal { waitpoint_key: "review".into(), signal }],
    };
    let task = Task {
        claimed: ClaimedExecution {
            execution_id: ExecutionId::from_parts(7, Uuid::from_u128(3)),
            lease_id: Uuid::from_u128(4).into(),
            lease_epoch: LeaseEpoch(u64::MAX),
            attempt_index: AttemptIndex(2),
            attempt_id: Uuid::from_u128(5).into(),
            attempt_type: AttemptType::ALL[1],
            lease_expires_at: TimestampMs(5),
            lease_ttl_ms: 6,
            lane_id: LaneId::new("mail"),
            worker_instance_id: WorkerInstanceId::new("w1"),
            kind: HandleKind::Resumed,
        },
        namespace: Namespace::new("shop"),
        execution_kind: "send".into(),
        payload: vec![0xff; 4096].into(),
        payload_encoding: Some("raw".into()),
        tags: Arc::new([("shop.order".into(), "1".into())].into()),
        priority: -1,
        created_at: TimestampMs(-1),
        retry_count: 1,
        lease_reclaim_count: 3,
        suspension: Some(Arc::new(suspension)),
        steps: None,
        trace: None,
        terms: None,
        actor: None,
        fair: true,
        transit: std::time::Duration::ZERO,
    };
    let bytes = wire::encode(&task).unwrap();
    assert!(bytes.len() < 2 * 4096 + 1500, "{}", bytes.len());
    assert_eq!(format!("{:?}", wire::decode_answer::<Task>(&bytes).unwrap()), format!("{task:?}"));
}
