//! `read_stats`: counts by lane and state from the owners' memory.

use crate::case::Case;
use leasehold_contract::{EngineStats, FailExecution, LaneStats, ReadStats, SetRetention, TrimRetention};
use leasehold_core::ids::LaneId;
use leasehold_core::record::{SuspensionReason, TimeoutBehavior};
use leasehold_core::state::TerminalOutcome;
use leasehold_tests::harness::{LANE, act};

async fn read(case: &Case, args: ReadStats) -> EngineStats {
    let stats = case.engine.read_stats(ReadStats { wait_ms: Some(20_000), ..args }).await.unwrap();
    assert!(stats.exact && stats.stuck.is_empty(), "{stats:?}");
    stats
}

fn states(lane: &LaneStats) -> String {
    let present = lane.states.iter().filter(|(_, count)| **count > 0);
    present.map(|(state, count)| format!("{count} {state}")).collect::<Vec<_>>().join(", ")
}

pub async fn counts_follow_each_state_a_crash_and_a_removal(case: &mut Case) {
    case.ended(TerminalOutcome::Failed).await;
    case.completed().await;
    case.waiting_for_signal().await;
    case.delayed(500_000).await;
    case.leased().await;
    case.waiting().await;
    case.advance(70);
    case.created(|create| create.priority = 9000).await;
    let before = read(case, ReadStats::default()).await.total;
    assert_eq!(states(&before), "2 waiting, 1 delayed, 1 active, 1 suspended, 1 completed, 1 failed");
    assert_eq!((before.runnable, before.oldest_runnable_ms), (2, Some(70)));
    let hour = before.last_hour;
    assert_eq!([hour.created, hour.ended, hour.completed, hour.failed], [7, 2, 1, 1]);

    let oldest = case.now().minus(70);
    case.kill().await;
    case.waiting().await;
    let after = read(case, ReadStats::default()).await.total;
    assert_eq!(states(&after), states(&before).replace("2 waiting", "3 waiting"));
    assert_eq!((after.oldest_runnable_ms, after.last_hour.created), (Some(case.now().since(oldest)), 1));

    case.engine.set_retention(SetRetention { max_age_ms: Some(60_000), ..SetRetention::default() }).await.unwrap();
    case.advance(61_000);
    assert_eq!(case.engine.trim_retention(TrimRetention::default()).await.unwrap().executions, 2);
    assert_eq!(states(&read(case, ReadStats::default()).await.total), "3 waiting, 1 delayed, 1 active, 1 suspended");
}

pub async fn lanes_come_in_pages_under_one_total(case: &mut Case) {
    for lane in ["c", "a", "b&x=1", "a"] {
        case.created(|create| create.lane_id = LaneId::new(lane)).await;
    }
    let counts = |stats: &EngineStats| stats.items.iter().map(|lane| lane.runnable).collect::<Vec<_>>();
    let first = read(case, ReadStats { limit: Some(2), ..ReadStats::default() }).await;
    assert_eq!((counts(&first), first.total.runnable), (vec![2, 1], 4));
    let last = read(case, ReadStats { limit: Some(1), cursor: first.next, ..ReadStats::default() }).await;
    assert_eq!((&last.items[0].lane_id, last.next, last.total), (&Some(LaneId::new("c")), None, first.total));
    let one = read(case, ReadStats { lane_id: Some(LaneId::new("a")), ..ReadStats::default() }).await;
    assert_eq!((counts(&one), one.total.last_hour.created), (vec![2], 2));
    for (limit, wait_ms) in [(Some(0), None), (Some(1001), None), (None, Some(20_001))] {
        case.code(case.engine.read_stats(ReadStats { limit, wait_ms, ..ReadStats::default() }).await, "invalid_input");
    }
}

pub async fn the_metrics_tell_the_same_story(case: &mut Case) {
    let id = case.waiting().await;
    case.advance(200);
    let held = case.lease(id).await;
    case.advance(40);
    for _ in 0..2 {
        case.engine.complete_execution(act::completion(&held.execution)).await.unwrap();
    }
    for category in ["net", "timeout", "handler_panic"] {
        let failure = act::failure(&case.leased().await.execution);
        case.engine.fail_execution(FailExecution { failure_category: category.to_owned(), ..failure }).await.unwrap();
    }
    case.retrying().await;
    let lost = case.lapsed().await.execution;
    case.reclaim_lost(lost.execution_id).await;
    case.engine.complete_execution(act::completion(&lost)).await.unwrap_err();
    case.resumed().await;
    for behavior in [TimeoutBehavior::Cancel, TimeoutBehavior::Escalate] {
        let timeout = (SuspensionReason::WaitingForApproval, Some(case.now().plus(100)), behavior);
        let late = case.suspended(|args| (args.reason_code, args.timeout_at, args.timeout_behavior) = timeout).await;
        case.advance(130);
        case.engine.expire_suspension(late.id).await.unwrap();
    }
    let kind = case.create(id).execution_kind;
    let text = case.handle.metrics().await.replace(&format!("lane=\"{LANE}\""), "L");
    let text = text.replace(&format!("kind=\"{kind}\""), "K").replace('"', "");
    let attempts = ["ok", "retry", "failed", "timeout", "panic", "lease_lost"];
    let attempts = attempts.map(|result| format!("attempts_total{{L,K,result={result}}} 1"));
    for line in attempts.iter().map(String::as_str).chain([
        "executions_created_total{L,K} 9",
        "executions_ended_total{L,K,outcome=failed} 3",
        "executions{L,state=completed} 1",
        "wait_seconds_sum{L} 0.2",
        "run_seconds_sum{L,K} 0.04",
        "worker_slots{L,state=busy} 2",
        "leases_expired_total{L} 1",
        "fenced_calls_total{reason=stale_lease} 1",
        "signals_total{result=resume_condition_satisfied} 1",
        "suspended{reason=paused_by_operator} 1",
        "suspension_timeouts_total{reason=waiting_for_approval} 2",
        "timer_lag_seconds_sum 0.06",
        "command_seconds_count{operation=complete_execution} 3",
    ]) {
        let name = format!("leasehold_{} ", line.split(' ').next().unwrap());
        assert_eq!(text.lines().find(|found| found.starts_with(&name)), Some(&*format!("leasehold_{line}")));
    }
}

crate::suite::cases! {
    codes [invalid_input]
    counts_follow_each_state_a_crash_and_a_removal
    the_metrics_tell_the_same_story
    lanes_come_in_pages_under_one_total
}
