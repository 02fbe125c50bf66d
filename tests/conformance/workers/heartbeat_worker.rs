//! `heartbeat_worker`: keeps an instance listed.

use crate::case::Case;
use crate::registry::{listed, notices, worker};
use leasehold_contract::{ClaimPolicy, HeartbeatOutcome, HeartbeatWorker, RegisterWorker};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerInstanceId};
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::{INSTANCE, LANE};

pub async fn a_silent_worker_expires_and_the_sweep_leaves_its_lease(case: &mut Case) {
    let beat = || HeartbeatWorker::new(WorkerInstanceId::new(INSTANCE));
    assert_eq!(case.engine.heartbeat_worker(beat()).await, Ok(HeartbeatOutcome::NotRegistered));
    case.engine.register_worker(RegisterWorker { liveness_ttl_ms: Some(5000), ..worker(INSTANCE) }).await.unwrap();
    let id = case.waiting().await;
    let policy = ClaimPolicy { lease_ttl_ms: 600_000, ..case.policy() };
    case.engine.claim(&LaneId::new(LANE), &CapabilitySet::EMPTY, &policy).await.unwrap().unwrap();
    for _ in 0..2 {
        case.advance(4999);
        let expires_at = Rfc3339(case.now().plus(5000));
        assert_eq!(case.engine.heartbeat_worker(beat()).await, Ok(HeartbeatOutcome::Refreshed { expires_at }));
    }
    case.advance(5000);
    assert_eq!(case.engine.heartbeat_worker(beat()).await, Ok(HeartbeatOutcome::NotRegistered));
    assert_eq!(listed(case).await, []);

    let before = case.record(id).await;
    case.options.engine.automatic = true;
    case.kill().await;
    case.pass(30_000).await;
    assert_eq!(case.backend.scan_kept(Partition::SYSTEM, RecordKind::Registration.into(), None, 1).await.unwrap(), []);
    assert_eq!(notices(case).await, ["worker_registered", "worker_expired"]);
    assert_eq!(case.record(id).await, before);
}

crate::suite::cases! {
    codes []
    a_silent_worker_expires_and_the_sweep_leaves_its_lease
}
