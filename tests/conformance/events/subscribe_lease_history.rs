//! `subscribe_lease_history`: the life of leases.

use super::subscribe_events::{fields, next, past, stream, tagged};
use crate::case::Case;
use leasehold_contract::{Notice, RenewLease, Subscribe};
use leasehold_tests::harness::TTL_MS;
use leasehold_tests::harness::act::{completion, renewal, revocation};

pub async fn each_step_of_a_tagged_execution_follows_its_cursor(case: &mut Case) {
    let mut live = stream(case.engine.subscribe_lease_history(tagged("app.instance=42").into()).await).await;
    case.completed().await;
    let id = case.created(|args| args.tags = [("app.instance".into(), "42".into())].into()).await;
    let held = case.lease(id).await;
    let first = next(&mut live).await;
    assert!(
        matches!(&first.notice, Notice::LeaseAcquired(lease) if lease.lease_id == held.execution.lease_id),
        "{first:?}"
    );

    // A renewal with another ttl is stored at once.
    case.engine.renew_lease(RenewLease { lease_ttl_ms: TTL_MS / 2, ..renewal(&held.execution) }).await.unwrap();
    case.lapse(held).await;
    case.reclaim_lost(id).await;
    case.engine.revoke_lease(revocation(id)).await.unwrap();
    let last = case.reclaim_lost(id).await.execution;
    case.engine.complete_execution(completion(&last)).await.unwrap();
    let rest = Subscribe { cursor: live.cursor().clone(), ..tagged("app.instance=42") };
    let events = past(case.engine.subscribe_lease_history(rest.into()).await).await;
    assert_eq!(fields(&events, "type").replace("lease_", ""), "renewed expired reclaimed revoked reclaimed released");
    let Notice::LeaseReclaimed(lease) = &events[4].notice else { panic!("{events:?}") };
    assert_eq!((lease.lease_id, &lease.worker_instance_id), (last.lease_id, &case.reclaim(id).worker_instance_id));
    assert_eq!(fields(&events[5..], "reason"), "completed");
    assert_eq!(events[4].occurred_at.0, case.now());
}

crate::suite::cases! {
    codes []
    each_step_of_a_tagged_execution_follows_its_cursor
}
