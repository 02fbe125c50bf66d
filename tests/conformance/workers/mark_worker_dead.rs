//! `mark_worker_dead`: removes an instance from the registry.

use crate::case::Case;
use crate::registry::{listed, notices, worker};
use leasehold_contract::{HeartbeatOutcome, HeartbeatWorker, MarkDeadOutcome, MarkWorkerDead};
use leasehold_core::ids::{Namespace, WorkerInstanceId};
use leasehold_tests::harness::INSTANCE;

pub async fn the_dead_keep_their_leases_and_no_heartbeat_revives_them(case: &mut Case) {
    let id = case.waiting().await;
    case.lease(id).await;
    for name in [INSTANCE, "pod/7 ü?#%"] {
        let instance = WorkerInstanceId::new(name);
        let mark = |reason: &str| MarkWorkerDead::new(instance.clone(), reason);
        case.engine.register_worker(worker(name)).await.unwrap();
        for reason in [&"x".repeat(257), "bell\u{7}"] {
            case.code(case.engine.mark_worker_dead(mark(reason)).await, "invalid_input");
        }
        let elsewhere = MarkWorkerDead { namespace: Some(Namespace::new("other")), ..mark("") };
        assert_eq!(case.engine.mark_worker_dead(elsewhere).await, Ok(MarkDeadOutcome::NotRegistered));
        for outcome in [MarkDeadOutcome::Marked, MarkDeadOutcome::NotRegistered] {
            assert_eq!(case.changes_nothing(id, case.engine.mark_worker_dead(mark(&"x".repeat(256)))).await, outcome);
        }
        let beat = case.engine.heartbeat_worker(HeartbeatWorker::new(instance)).await;
        assert_eq!(beat, Ok(HeartbeatOutcome::NotRegistered));
    }
    assert_eq!(listed(case).await, []);
    assert_eq!(notices(case).await, ["worker_registered", "worker_marked_dead"].repeat(2));
}

crate::suite::cases! {
    codes [invalid_input]
    the_dead_keep_their_leases_and_no_heartbeat_revives_them
}
