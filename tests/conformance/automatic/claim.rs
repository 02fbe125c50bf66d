//! Budgets and quota policies hold claims back, and wake their waiters.

use crate::case::{Case, meets};
use crate::limited::{ID, budget, hard, keyed, load, plain, quota, report, spend, status, tokens, with};
use leasehold_contract::{ChangePriority, Handle, UsageOutcome};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::limits::RecountLimit;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::PartitionFamily;
use leasehold_core::record::limits::{About, Alarm, Amounts, Budget, LimitId, Quota};
use leasehold_core::state::PublicState::{self, Active, Failed, RateLimited, Resumable, Waiting};
use leasehold_tests::checker::limits::{all, check};
use leasehold_tests::harness::act::{cancellation, revocation};
use leasehold_tests::harness::{LANE, TTL_MS};
use serde_json::json;

/// Creates an execution under the budget and the quota policy, as far as they exist.
async fn attached(case: &Case, partition: u16, priority: i32) -> ExecutionId {
    let id = case.id_in(partition);
    let mut args = case.create(id);
    let budgets = Vec::from_iter(case.engine.get_budget_status(plain()).await.is_ok().then_some(ID));
    let quota = case.engine.read_quota_policy_limits(plain()).await.unwrap().policy.map(|_| ID);
    args.policy_json = Some(json!({"budget_ids": budgets, "quota_policy_id": quota}).to_string().into());
    args.priority = priority;
    case.engine.create_execution(args).await.unwrap();
    id
}

async fn claim(case: &Case) -> Option<Handle> {
    case.settle().await;
    case.engine.claim(&LaneId::new(LANE), &CapabilitySet::EMPTY, &case.policy()).await.unwrap()
}

async fn state(case: &Case, id: ExecutionId) -> PublicState {
    case.settle().await;
    case.record(id).await.vector().public_state()
}

/// Returns the slots in use and the waiters.
async fn slots(case: &Case) -> [u64; 2] {
    case.settle().await;
    let load = load(case).await;
    [load.active, load.waiting]
}

pub async fn a_spent_budget_closes_every_way_to_a_lease_until_it_gains_room(case: &mut Case) {
    budget(case, 10, 0).await;
    let lost = attached(case, 0, 0).await;
    claim(case).await.unwrap();
    report(case, 10, "").await;
    let mut ids = vec![attached(case, 1, 0).await];
    let place = case.entry(ids[0]).await;
    assert_eq!(case.engine.claim_for_worker(case.for_worker()).await, Ok(None));
    assert_eq!(case.vector(ids[0]).await[2..4], ["blocked_by_budget", "waiting_for_budget"]);
    ids.extend([attached(case, 2, 0).await, attached(case, 3, 0).await, attached(case, 1, 9).await]);
    meets(case.engine.issue_claim_grant(case.grant(ids[1])).await, "execution_not_eligible");
    meets(case.engine.issue_grant_and_claim(case.seize(ids[2])).await, "execution_not_eligible");
    case.engine.revoke_lease(revocation(lost)).await.unwrap();
    meets(case.engine.issue_reclaim_grant(case.reclaim_grant(lost)).await, "execution_not_eligible");
    let behind = case.waiting().await;
    claim(case).await.unwrap();
    assert_eq!([state(case, behind).await, state(case, ids[3]).await], [Active, RateLimited]);
    assert_eq!(case.record(ids[3]).await.blocking_detail, Some(format!("budget {ID} is out of tokens")));
    case.kill().await;
    assert_eq!((claim(case).await, status(case).await.waiting), (None, 5));
    case.engine.reset_budget(plain()).await.unwrap();
    assert_eq!((state(case, ids[0]).await, case.entry(ids[0]).await), (Waiting, place));
    for _ in 0..5 {
        claim(case).await.unwrap();
    }
    assert_eq!((case.record(lost).await.lease_reclaim_count, status(case).await.waiting), (1, 0));
}

pub async fn a_slot_returns_with_its_lease_and_goes_to_the_best_waiter(case: &mut Case) {
    quota(case, 0, 1).await;
    let first = case.lease(attached(case, 0, 0).await).await;
    let [low, high, gone] = [attached(case, 1, 0).await, attached(case, 2, 0).await, attached(case, 3, 9).await];
    assert_eq!((claim(case).await, slots(case).await), (None, [1, 3]));
    case.engine.cancel_execution(cancellation(gone)).await.unwrap();
    case.engine.change_priority(ChangePriority { execution_id: high, new_priority: 5 }).await.unwrap();
    assert_eq!(slots(case).await, [1, 2]);
    case.engine.complete(&first.handle, None).await.unwrap();
    assert_eq!([state(case, high).await, state(case, low).await], [Waiting, RateLimited]);
    let newcomer = attached(case, 3, 0).await;
    meets(case.engine.issue_claim_grant(case.grant(newcomer)).await, "execution_not_eligible");
    case.pass(250).await;
    assert_eq!(slots(case).await, [0, 0], "no worker wanted the first, so those behind it get a turn");

    case.engine.issue_claim_grant(case.grant(low)).await.unwrap();
    case.pass(TTL_MS).await;
    assert_eq!(slots(case).await, [1, 0], "audits leave the slot of a grant");
    case.pass(1).await;
    assert_eq!(slots(case).await, [0, 0]);
    let held = case.lease(high).await;
    case.engine.delay(&held.handle, case.now().plus(10 * TTL_MS)).await.unwrap();
    assert_eq!(slots(case).await, [0, 0]);
    case.lease(low).await;
    case.pass(TTL_MS).await;
    case.lease(newcomer).await;
    assert_eq!((claim(case).await, slots(case).await), (None, [1, 1]), "a reclaim needs a slot too");
    case.engine.delete_quota_policy(plain()).await.unwrap();
    claim(case).await.unwrap();
}

pub async fn a_full_window_wakes_a_waiting_poll_when_it_slides(case: &mut Case) {
    quota(case, 1, 0).await;
    let first = case.lease(attached(case, 0, 0).await).await;
    case.engine.complete(&first.handle, None).await.unwrap();
    let second = attached(case, 1, 0).await;
    case.pass(20_000).await;
    let (tasks, ()) = tokio::join!(case.engine.poll_tasks(case.poll()), async {
        case.pass(39_999).await;
        assert_eq!(state(case, second).await, RateLimited);
        case.pass(1).await;
    });
    assert_eq!(tasks.unwrap()[0].claimed.execution_id, second);
}

pub async fn a_breach_stops_only_the_lease_that_reported(case: &mut Case) {
    let terms = json!({"hard_limits": {"tokens": 10}, "stop_work": "suspend", "reset_interval_ms": 5000});
    case.engine.create_budget(with(terms)).await.unwrap();
    quota(case, 0, 1).await;
    let id = attached(case, 0, 0).await;
    let held = case.lease(id).await;
    let usage = |epoch: u64, tokens: u64| {
        with(json!({"execution_id": id, "lease_epoch": epoch, "dimensions": {"tokens": tokens}}))
    };
    assert_eq!(case.engine.report_usage(usage(1, 6)).await.unwrap().outcome, UsageOutcome::Ok);
    assert_eq!(case.engine.report_usage(usage(1, 6)).await.unwrap().outcome, hard(6, 10));
    meets(case.engine.complete(&held.handle, None).await, "execution_not_active");
    case.pass(4999).await;
    assert_eq!((state(case, id).await, slots(case).await, tokens(case).await), (RateLimited, [0, 0], [6, 0]));
    case.pass(1).await;
    let reset = status(case).await;
    assert_eq!((reset.usage["tokens"], reset.last_breach_dim), (0, None));
    assert_eq!((state(case, id).await, reset.next_reset_at.unwrap().0), (Resumable, case.now().plus(5000)));
    claim(case).await.unwrap();
    let greedy = case.leased().await.execution.execution_id;
    assert_eq!((spend(case, greedy, 11, "").await, state(case, greedy).await), (hard(0, 10), Failed));
    report(case, 5, "").await;
    assert_eq!(status(case).await.spent_dimension.as_deref(), Some("tokens"), "the amount would never fit");
    case.engine.update_budget(with(json!({"stop_work": "fail"}))).await.unwrap();
    for (epoch, expected) in [(1, Active), (2, Failed)] {
        assert_eq!(case.engine.report_usage(usage(epoch, 6)).await.unwrap().outcome, hard(5, 10));
        assert_eq!(state(case, id).await, expected);
    }
    assert_eq!((case.record(id).await.total_attempt_count, slots(case).await), (1, [0, 0]));
}

pub async fn reservations_keys_and_ledgers_go_in_time(case: &mut Case) {
    let config = case.options.engine.partitions;
    budget(case, 100, 0).await;
    let [removed, unknown] = [attached(case, 0, 0).await, case.id()];
    spend(case, removed, 2, "").await;
    spend(case, unknown, 40, "key").await;
    case.engine.reserve_budget(keyed(5, "held")).await.unwrap();
    case.engine.cancel_execution(cancellation(removed)).await.unwrap();
    case.kill_for(600_000).await;
    case.engine
        .set_retention(leasehold_contract::SetRetention { max_age_ms: Some(60_000), ..Default::default() })
        .await
        .unwrap();
    case.engine.trim_retention(leasehold_contract::TrimRetention::default()).await.unwrap();
    let kept = [About::Receipt("rkey".to_owned()), About::Ledger(unknown)];
    for (days, left) in [(0, &kept[..]), (1, &kept[1..]), (30, &kept[2..])] {
        case.advance(days * 86_400_000);
        case.settle().await;
        let alarms = all::<Alarm>(&*case.backend, config, PartitionFamily::Budget).await;
        assert_eq!(alarms.iter().map(|alarm| alarm.about.clone()).collect::<Vec<_>>(), left);
        let limit = LimitId::Budget(ID.into());
        let keys: Vec<_> = kept.iter().chain([&About::Ledger(removed)]).map(|about| about.key(limit)).collect();
        let stored = case.backend.load(limit.home(&config), &keys, &[]).await.unwrap().records;
        assert_eq!((stored.iter().flatten().count(), tokens(case).await), (left.len(), [42, 0]));
    }
    case.engine.delete_budget(plain()).await.unwrap();
    // A deleted budget is remembered for as long as a ledger, so that its executions can still reserve.
    case.advance(31 * 86_400_000);
    case.settle().await;
    assert!(all::<Budget>(&*case.backend, config, PartitionFamily::Budget).await.is_empty());
}

pub async fn a_spoilt_counter_is_found_and_mended(case: &mut Case) {
    let (config, limit) = (case.options.engine.partitions, LimitId::Quota(ID.into()));
    quota(case, 0, 2).await;
    case.lease(attached(case, 0, 0).await).await;
    let version = all::<Quota>(&*case.backend, config, PartitionFamily::Quota).await[0].head.version;
    let spoil = RecountLimit {
        home: limit.home(&config),
        limit,
        version,
        waiting: 0,
        active: 5,
        reserved: Amounts::new(),
        mends: true,
    };
    case.handle.router().submit(spoil).await.unwrap();
    assert!(check(&*case.backend, config).await[0].starts_with("slots are counted"));
    attached(case, 1, 0).await;
    for dry_run in [true, false] {
        assert_eq!((claim(case).await, slots(case).await), (None, [5, 1]));
        let counts = case.engine.reconcile_quota_counters(with(json!({"dry_run": dry_run}))).await.unwrap();
        assert_eq!((counts.processed, counts.wrong, counts.errors), (1, 1, 0));
    }
    claim(case).await.unwrap();
    assert_eq!(slots(case).await, [2, 0]);
}

crate::suite::cases! {
    a_spent_budget_closes_every_way_to_a_lease_until_it_gains_room
    a_slot_returns_with_its_lease_and_goes_to_the_best_waiter
    a_full_window_wakes_a_waiting_poll_when_it_slides
    a_breach_stops_only_the_lease_that_reported
    reservations_keys_and_ledgers_go_in_time
    a_spoilt_counter_is_found_and_mended
}
