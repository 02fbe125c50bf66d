//! A bulk replay keeps the order of each mailbox.

use crate::bulk::work;
use crate::fixture::{Fixture, cancellation, completion, settle};
use leasehold_contract::{
    Bulk, BulkAction, BulkFilter, BulkReport, BulkState, CreateExecution, DescribeBulk, EraseExecutions, Executions,
    Leases, Retention, StartBulk, Work,
};
use leasehold_core::ids::{BulkId, ExecutionId};
use leasehold_memory::{CommitFault, CrashPoint};
use serde_json::json;

/// Submits ordered tasks in one instant, with random ids.
async fn submit(f: &Fixture, key: &str, on_failure: &str, count: usize) -> Vec<ExecutionId> {
    let policy = json!({"mailbox": {"key": key, "on_failure": on_failure}}).to_string();
    let mut ids = Vec::new();
    for _ in 0..count {
        let id = ExecutionId::from_parts(0, f.entropy.uuid());
        let create = CreateExecution { policy_json: Some(policy.clone().into()), ..f.create_args(id) };
        f.engine.create_execution(create).await.unwrap();
        ids.push(id);
    }
    ids
}

async fn start_replay(f: &Fixture, limit: Option<u32>) -> BulkId {
    let filter = BulkFilter { state: Some("failed,cancelled".into()), limit, ..BulkFilter::default() };
    f.engine.start_bulk(StartBulk::new(BulkAction::Replay, filter)).await.unwrap().bulk_id
}

async fn report(f: &Fixture, bulk_id: BulkId) -> BulkReport {
    f.engine.describe_bulk(DescribeBulk { bulk_id, wait_ms: Some(1) }).await.unwrap()
}

async fn crashed(f: &Fixture) {
    while f.plan.take_crash().is_none() {
        settle().await;
    }
}

/// Completes all tasks, and returns them in the order in which they ran.
async fn run_all(f: &Fixture) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    while let Some(task) = f.engine.poll_tasks(f.poll(1, 0)).await.unwrap().pop() {
        f.engine.complete_execution(completion(&task)).await.unwrap();
        ids.push(task.claimed.execution_id);
    }
    ids
}

#[tokio::test]
async fn each_mailbox_keeps_its_order_across_batches_and_crashes() {
    for crashes in [false, true] {
        let mut f = Fixture::new().await;
        let plain = f.create().await;
        let mut first = submit(&f, "a", "skip", 270).await;
        let second = submit(&f, "b", "skip", 20).await;
        // The order of their ends is no guide.
        for id in [&[plain][..], &first, &second].concat().into_iter().rev() {
            f.engine.cancel_execution(cancellation(id)).await.unwrap();
            f.clock.advance(1);
        }
        // Its replay is refused, so it matches again after each crash.
        f.engine.erase_executions(EraseExecutions::new(vec![first.remove(3)])).await.unwrap();

        for _ in 0..if crashes { 10 } else { 0 } {
            f.plan.pass_commits(50);
            f.plan.next_commit(CommitFault::Crash(CrashPoint::AfterCommit));
        }
        let job = start_replay(&f, None).await;
        let mut crash_count = 0;
        let report = loop {
            tokio::select! {
                biased;
                () = crashed(&f) => crash_count += 1,
                report = report(&f, job) => break report,
            }
            f.crash().await;
        };
        f.plan.calm();

        assert_eq!(crash_count >= 4, crashes);
        assert_eq!((report.state, report.matched, report.changed, report.refused), (BulkState::Completed, 291, 290, 1));
        let ran = run_all(&f).await;
        for expected in [first, second, vec![plain]] {
            assert_eq!(ran.iter().copied().filter(|id| expected.contains(id)).collect::<Vec<_>>(), expected);
        }
    }
}

#[tokio::test]
async fn a_limit_selects_the_newest_matches_and_they_run_oldest_first() {
    let f = Fixture::new().await;
    let ids = submit(&f, "a", "skip", 6).await;
    while work(&f, false).await > 0 {
        f.clock.advance(1);
    }
    assert_eq!(report(&f, start_replay(&f, Some(4)).await).await.changed, 4);
    assert_eq!(run_all(&f).await, ids[2..]);
}

#[tokio::test]
async fn older_messages_run_before_the_one_that_paused_the_mailbox() {
    for waiting in [0, 2] {
        let f = Fixture::new().await;
        let ids = [submit(&f, "a", "skip", 3).await, submit(&f, "a", "pause", 1 + waiting).await].concat();
        while work(&f, false).await > 0 {}
        assert_eq!(report(&f, start_replay(&f, None).await).await.changed, 4);
        assert_eq!(run_all(&f).await, ids);
    }
}

#[tokio::test]
async fn a_message_that_does_not_fit_ahead_of_the_pause_is_refused() {
    let f = Fixture::new().await;
    let mut ids = [submit(&f, "a", "skip", 257).await, submit(&f, "a", "pause", 2).await].concat();
    while work(&f, false).await > 0 {}

    let report = report(&f, start_replay(&f, None).await).await;
    assert_eq!((report.changed, report.refused), (257, 1));
    assert_eq!(report.examples[0].execution_id, ids.remove(256));
    assert_eq!(run_all(&f).await, ids);
}
