//! `set_lane_state`: gates creates and claims in every partition.

use crate::case::{Case, meets};
use crate::registry::notices;
use leasehold_contract::{DescribeLane, LaneChange, LaneDescription, PollTasks, SetLaneState};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{ApplyLaneOrder, SettleLaneOrder};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::state::LaneState::{self, Active, Disabled, Draining, Paused};
use leasehold_tests::harness::{LANE, act::completion};
use std::time::Duration;

fn order(state: LaneState) -> SetLaneState {
    SetLaneState::new(LaneId::new(LANE), state)
}

async fn set(case: &Case, state: LaneState) -> LaneChange {
    case.engine.set_lane_state(order(state)).await.unwrap()
}

async fn describe(case: &Case) -> LaneDescription {
    case.engine.describe_lane(DescribeLane { lane_id: LaneId::new(LANE), limit: None, wait_ms: None }).await.unwrap()
}

async fn polled(case: &Case) -> usize {
    case.engine.poll_tasks(PollTasks { max_wait: Duration::ZERO, ..case.poll() }).await.unwrap().len()
}

async fn no_partition_accepts(case: &Case) {
    for partition in 0..case.partitions() {
        meets(case.engine.create_execution(case.create(case.id_in(partition))).await, "invalid_input");
    }
}

pub async fn each_state_gates_creates_and_claims_also_where_the_lane_is_new(case: &mut Case) {
    let because = |reason: &str| SetLaneState { reason: Some(reason.into()), ..order(Disabled) };
    case.code(case.engine.set_lane_state(because("two\nlines")).await, "invalid_input");
    case.engine.set_lane_state(because("moved")).await.unwrap();
    let set_at = case.now();
    case.kill_for(10).await;
    no_partition_accepts(case).await;
    assert_eq!(case.engine.list_lanes(None, 9).await.unwrap().lanes, [LaneId::new(LANE)]);
    assert_eq!(set(case, Disabled).await.previous_state, Disabled);
    let lane = describe(case).await;
    assert_eq!((lane.state, lane.reason.as_deref(), lane.is_changing), (Disabled, Some("moved"), false));
    assert_eq!(lane.state_set_at.unwrap().0, set_at);

    set(case, Paused).await;
    let first = case.waiting().await;
    case.waiting().await;
    for (state, stranded, tasks) in [(Paused, 2, 0), (Draining, 0, 1), (Disabled, 1, 0), (Active, 0, 1)] {
        let change = set(case, state).await;
        case.settle().await;
        assert_eq!((change.state, change.stranded, polled(case).await), (state, stranded, tasks));
        if state == Draining {
            no_partition_accepts(case).await;
            case.changes_nothing(first, case.engine.create_execution(case.create(first))).await;
            case.created(|create| create.lane_id = LaneId::new("other")).await;
        }
    }
    assert_eq!(notices(case).await, ["lane_state_changed"; 5]);
}

pub async fn a_paused_lane_refuses_every_way_to_claim_also_after_a_restart(case: &mut Case) {
    const CODE: &str = "execution_not_eligible";
    let resumable = case.resumable().await.execution.execution_id;
    let [lost, promised] = [case.revoked().await, case.revoked().await].map(|held| held.execution.execution_id);
    let (running, granted, waiting) = (case.leased().await, case.granted().await, case.waiting().await);
    case.engine.issue_claim_grant(case.grant(resumable)).await.unwrap();
    case.engine.issue_reclaim_grant(case.reclaim_grant(promised)).await.unwrap();
    set(case, Paused).await;
    case.options.engine.automatic = true;
    for restarts in [false, true] {
        if restarts {
            case.kill().await;
        }
        let engine = &case.engine;
        assert_eq!(polled(case).await, 0);
        assert!(engine.claim(&LaneId::new(LANE), &CapabilitySet::EMPTY, &case.policy()).await.unwrap().is_none());
        assert!(engine.claim_for_worker(case.for_worker()).await.unwrap().is_none());
        case.other_refused(waiting, engine.issue_claim_grant(case.grant(waiting)), CODE).await;
        case.other_refused(waiting, engine.issue_grant_and_claim(case.seize(waiting)), CODE).await;
        case.other_refused(granted, engine.claim_execution(case.claim(granted)), CODE).await;
        case.other_refused(resumable, engine.claim_resumed_execution(case.resume(resumable)), CODE).await;
        case.other_refused(lost, engine.issue_reclaim_grant(case.reclaim_grant(lost)), CODE).await;
        case.other_refused(promised, engine.reclaim_execution(case.reclaim(promised)), CODE).await;
    }
    case.engine.complete_execution(completion(&running.execution)).await.unwrap();
    set(case, Active).await;
    case.settle().await;
    assert_eq!([polled(case).await, polled(case).await, polled(case).await], [1, 1, 0], "the lost and the waiting");
    case.engine.claim_execution(case.claim(granted)).await.unwrap();
}

pub async fn the_last_order_wins_and_is_completed_after_a_crash(case: &mut Case) {
    tokio::join!(set(case, Disabled), set(case, Active), set(case, Disabled));
    let router = case.handle.router();
    let (first, _) = router.submit(order(Paused)).await.unwrap();
    let (second, _) = router.submit(order(Draining)).await.unwrap();
    for (order, is_new) in [(second, true), (first.clone(), false)] {
        assert_eq!(router.submit(ApplyLaneOrder { partition: Partition::flow(2), order }).await, Ok(is_new));
    }
    assert_eq!(router.submit(SettleLaneOrder(first)).await, Ok(false));
    assert!(describe(case).await.is_changing);
    case.options.engine.automatic = true;
    case.kill().await;
    case.pass(2000).await;
    let lane = describe(case).await;
    assert_eq!((lane.state, lane.is_changing), (Draining, false));
    no_partition_accepts(case).await;
}

crate::suite::cases! {
    codes [invalid_input]
    each_state_gates_creates_and_claims_also_where_the_lane_is_new
    a_paused_lane_refuses_every_way_to_claim_also_after_a_restart
    #[in_process] the_last_order_wins_and_is_completed_after_a_crash
}
