//! Bulk jobs under crashes and at their bounds, and the reads of a search.

use crate::fixture::{Fixture, completion, settle, spawn};
use leasehold_contract::{
    Bulk, BulkAction, BulkFilter, BulkReport, BulkState, CancelBulk, ChangePriority, CreateExecution, DescribeBulk,
    Executions, FailureReason, FlowEdgeSpec, FlowNodeSpec, FlowSpec, Flows, Leases, ListBulks, Looking,
    SearchExecutions, StartBulk, Work,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::bulk::{BulkJob, Order, Target};
use leasehold_core::command::ActInBulk;
use leasehold_core::command::flow::{CancelFlow, CancelWait};
use leasehold_core::flow::EdgeGroupPolicy;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{BulkId, FlowId, LaneId, Namespace};
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_memory::{CommitFault, CrashPoint};
use std::sync::Arc;

fn those(state: &str) -> BulkFilter {
    BulkFilter { state: Some(state.into()), ..BulkFilter::default() }
}

async fn fill(f: &Fixture, count: usize) {
    f.engine.create_executions((0..count).map(|_| f.create_args(f.id())).collect()).await.unwrap();
}

async fn start(f: &Fixture, action: BulkAction, state: &str) -> BulkId {
    f.engine.start_bulk(StartBulk::new(action, those(state))).await.unwrap().bulk_id
}

async fn end_of(f: &Fixture, bulk_id: BulkId) -> BulkReport {
    f.engine.describe_bulk(DescribeBulk { bulk_id, wait_ms: Some(1) }).await.unwrap()
}

async fn count(f: &Fixture, state: &str) -> usize {
    f.engine.search_executions(SearchExecutions { limit: Some(1000), ..those(state).into() }).await.unwrap().items.len()
}

#[tokio::test]
async fn a_job_that_crashes_after_each_commit_changes_and_counts_everything_once() {
    let mut f = Fixture::new().await;
    fill(&f, 300).await;
    for (action, from, to) in
        [(BulkAction::Cancel, "waiting", "cancelled"), (BulkAction::Replay, "cancelled", "waiting")]
    {
        f.plan.pass_commits(1);
        for _ in 0..100 {
            f.plan.next_commit(CommitFault::Crash(CrashPoint::AfterCommit));
        }
        let (id, mut crashes) = (start(&f, action, from).await, 0);
        settle().await;
        while f.plan.take_crash().is_some() {
            f.crash().await;
            crashes += 1;
        }
        f.plan.calm();
        let report = f.engine.describe_bulk(DescribeBulk::new(id)).await.unwrap();
        assert_eq!((report.state, report.matched, report.changed), (BulkState::Completed, 300, 300));
        assert!(crashes >= 5 && count(&f, to).await == 300, "{crashes}");
    }
}

#[tokio::test]
async fn a_late_or_repeated_target_leaves_alone_what_happened_since() {
    let f = Fixture::new().await;
    let execution_id = f.create().await;
    let job = |action, priority| {
        let order = Order { action, filter: those("waiting").filter().unwrap(), limit: None, priority, reason: None };
        let job = Arc::new(BulkJob::new(f.entropy.uuid().into(), order, None, crate::fixture::START));
        ActInBulk { job, target: Target { execution_id, replay_count: 0 } }
    };
    let (raise, cancel, router) =
        (job(BulkAction::Priority, Some(7)), job(BulkAction::Cancel, None), f.engine.router());
    assert_eq!(router.submit(raise.clone()).await, Ok(true));
    f.engine.change_priority(ChangePriority { execution_id, new_priority: 0 }).await.unwrap();
    assert_eq!(router.submit(raise).await, Ok(true));
    assert_eq!(f.engine.search_executions(those("open").into()).await.unwrap().items[0].priority, 0);
    f.claim().await;
    assert_eq!(router.submit(cancel.clone()).await, Ok(false), "it waits no more");
    end_of(&f, start(&f, BulkAction::Cancel, "active").await).await;
    end_of(&f, start(&f, BulkAction::Replay, "cancelled").await).await;
    assert_eq!((router.submit(cancel).await, count(&f, "waiting").await), (Ok(false), 1), "it is a later run");
}

#[tokio::test]
async fn a_cancelled_job_ends_with_the_turn_in_hand() {
    let f = Fixture::new().await;
    fill(&f, 300).await;
    f.plan.pass_commits(1);
    f.plan.next_commit(CommitFault::DelayAfter(1000));
    let id = start(&f, BulkAction::Cancel, "open").await;
    settle().await;
    let (stopping, ()) = tokio::join!(f.engine.cancel_bulk(CancelBulk::new(id)), f.pass(1));
    assert_eq!(stopping.unwrap().state, BulkState::Stopping);
    let report = end_of(&f, id).await;
    assert_eq!((report.state, report.changed, count(&f, "open").await), (BulkState::Cancelled, 256, 44));
}

#[tokio::test]
async fn jobs_are_bounded_and_leave_out_later_work() {
    let f = Fixture::new().await;
    let oldest = start(&f, BulkAction::Cancel, "open").await;
    for _ in 0..90 {
        end_of(&f, start(&f, BulkAction::Cancel, "open").await).await;
    }
    // The duty meets a busy store and pauses.
    f.plan.next_commit(CommitFault::DelayAfter(1));
    tokio::join!(start(&f, BulkAction::Cancel, "open"), async {
        settle().await;
        f.no_reads();
        f.clock.advance(1);
        settle().await;
        f.plan.calm();
    });
    for _ in 1..16 {
        start(&f, BulkAction::Cancel, "open").await;
    }
    let refusal = f.engine.start_bulk(StartBulk::new(BulkAction::Cancel, those("open"))).await.unwrap_err();
    assert_eq!(refusal.code(), "resource_exhausted");
    f.clock.advance(1);
    f.create().await;
    f.pass(2).await;
    let jobs = f.engine.list_bulks(ListBulks::default()).await.unwrap().items;
    assert_eq!(jobs.iter().map(|job| (job.state, job.matched)).collect::<Vec<_>>(), [(BulkState::Completed, 0); 100]);
    assert!(f.engine.describe_bulk(DescribeBulk::new(oldest)).await.is_err());
}

#[tokio::test]
async fn the_reads_of_a_search_do_not_grow_with_the_ended_executions() {
    let f = Fixture::new().await;
    let search = async |args| {
        let before = f.backend.entries_read();
        let page = f.engine.search_executions(args).await.unwrap();
        assert_eq!(f.backend.entries_read() - before, u64::from(page.examined));
        (page.items.len(), page.examined, page.next)
    };
    let mut rare = f.create_args(f.id());
    rare.execution_kind = "rare".into();
    f.engine.create_execution(rare).await.unwrap();
    for hundreds in [1, 100] {
        for _ in 0..hundreds {
            fill(&f, 100).await;
        }
        f.clock.advance(1);
        end_of(&f, start(&f, BulkAction::Cancel, "open").await).await;
        assert!(matches!(search(SearchExecutions::default()).await, (50, 51, Some(_))));
        assert_eq!(search(those("open").into()).await, (0, 0, None));
    }
    let rare = SearchExecutions { kind: Some("rare".into()), ..SearchExecutions::default() };
    let (found, examined, cursor) = search(rare.clone()).await;
    assert_eq!((found, examined), (0, 10_000));
    assert_eq!(search(SearchExecutions { cursor, ..rare }).await, (1, 101, None));
}

/// Returns a chain. A member named `tidy` always runs, in a lane of that name.
pub fn chain(f: &Fixture, names: &[&str]) -> FlowSpec {
    let node = |name: &&str| {
        let mut node = FlowNodeSpec { name: (*name).to_owned(), execution: f.create_args(f.id()), policy: None };
        if *name == "tidy" {
            (node.execution.lane_id, node.policy) = (LaneId::new("tidy"), Some(EdgeGroupPolicy::Always.spec()));
        }
        node
    };
    let edge = |pair: &[&str]| FlowEdgeSpec {
        edge_id: f.entropy.uuid().into(),
        upstream: pair[0].to_owned(),
        downstream: pair[1].to_owned(),
        data_passing_ref: None,
    };
    FlowSpec {
        flow_id: f.entropy.uuid().into(),
        flow_kind: "chain".to_owned(),
        namespace: Namespace::new("test"),
        nodes: names.iter().map(node).collect(),
        edges: names.windows(2).map(edge).collect(),
    }
}

async fn chains(f: &Fixture, count: usize, names: &[&str]) -> Vec<FlowId> {
    let mut ids = Vec::new();
    for spec in (0..count).map(|_| chain(f, names)) {
        ids.push(spec.flow_id);
        f.engine.submit_flow(spec).await.unwrap();
    }
    ids
}

/// Ends all that is ready, and returns its number.
pub async fn work(f: &Fixture, succeeds: bool) -> usize {
    let tasks = f.engine.poll_tasks(f.poll(200, 0)).await.unwrap();
    for task in &tasks {
        if succeeds {
            f.engine.complete_execution(completion(task)).await.unwrap();
        } else {
            let reason = FailureReason { message: "broken".into(), detail: None };
            f.engine.fail(&task.claimed.handle(BackendTag::Memory), reason, FailureClass::Permanent).await.unwrap();
        }
    }
    tasks.len()
}

#[tokio::test]
async fn a_replay_takes_upstreams_first_across_turns_and_whatever_their_outcome() {
    let f = Fixture::new().await;
    chains(&f, 90, &["a", "b", "c"]).await;
    assert_eq!(work(&f, false).await, 90);
    for state in ["failed,skipped", "completed"] {
        let report = end_of(&f, start(&f, BulkAction::Replay, state).await).await;
        assert_eq!((report.matched, report.changed, report.incomplete_flows), (270, 270, 0), "{state}");
        for _ in 0..3 {
            assert_eq!(work(&f, true).await, 90, "{state}");
            f.clock.advance(1);
        }
        assert_eq!(count(&f, "completed").await, 270);
    }
}

#[tokio::test]
async fn a_replay_names_the_flows_that_it_leaves_incomplete() {
    let f = Fixture::new().await;
    let flows = chains(&f, 21, &["a", "b"]).await;
    chains(&f, 1, &["a"]).await;
    work(&f, false).await;
    let report = end_of(&f, start(&f, BulkAction::Replay, "failed").await).await;
    assert_eq!((report.changed, report.incomplete_flows, report.incomplete_examples.len()), (22, 21, 20));
    assert!(report.incomplete_examples.iter().all(|id| flows.contains(id)));
    let report = end_of(&f, start(&f, BulkAction::Replay, "skipped").await).await;
    assert_eq!((report.changed, report.incomplete_flows), (21, 0));
}

#[tokio::test]
async fn a_cancel_hands_out_none_of_its_targets_even_after_a_crash() {
    for crashes in [false, true] {
        let mut f = Fixture::new().await;
        chains(&f, 90, &["a", "b", "tidy"]).await;
        if crashes {
            // The second commit stores the first targets.
            f.plan.pass_commits(1);
            f.plan.next_commit(CommitFault::Crash(CrashPoint::AfterCommit));
        }
        let poll = |f: &Fixture| {
            let (engine, mut poll) = (f.engine.clone(), f.poll(100, 1000));
            poll.lanes = vec![LaneId::new("tidy")];
            spawn(async move { engine.poll_tasks(poll).await })
        };
        let mut waiting = poll(&f);
        settle().await;
        let id = start(&f, BulkAction::Cancel, "open").await;
        if crashes {
            settle().await;
            assert!(f.plan.take_crash().is_some());
            // The first commit of the next node waits until the worker is back.
            f.plan.next_commit(CommitFault::DelayBefore(1));
            f.crash().await;
            waiting = poll(&f);
            settle().await;
            f.clock.advance(1);
        }
        let report = end_of(&f, id).await;
        f.pass(1).await;
        assert_eq!(waiting.await.unwrap().unwrap().len(), 0);
        assert_eq!((report.matched, report.changed, count(&f, "cancelled").await), (270, 270, 270));
    }
}

#[tokio::test]
async fn the_refused_members_of_a_flow_are_counted_once_and_a_limit_cuts_a_flow() {
    let f = Fixture::new().await;
    let names: Vec<_> = (0..300).map(|number| number.to_string()).collect();
    let flow_id = chains(&f, 1, &names.iter().map(String::as_str).collect::<Vec<_>>()).await[0];
    let limited = StartBulk::new(BulkAction::Cancel, BulkFilter { limit: Some(2), ..those("open") });
    let report = end_of(&f, f.engine.start_bulk(limited).await.unwrap().bulk_id).await;
    assert_eq!((report.changed, count(&f, "open").await), (2, 298));
    let cancel = CancelFlow {
        flow_id,
        reason: "over".into(),
        cancellation_policy: CancellationPolicy::CancelAll,
        if_open: false,
    };
    f.engine.cancel_flow(cancel, CancelWait::Indefinite).await.unwrap();
    let report = end_of(&f, start(&f, BulkAction::Replay, "ended").await).await;
    assert_eq!((report.state, report.matched, report.refused), (BulkState::Completed, 300, 300));
}

#[tokio::test]
async fn a_name_with_a_comma_reaches_no_other_name() {
    let f = Fixture::new().await;
    for field in ["lane", "kind", "namespace"] {
        for name in ["acme", "acme,inc"] {
            let (lane_id, execution_kind, namespace) = (name.parse().unwrap(), name.into(), name.parse().unwrap());
            let create = CreateExecution { lane_id, execution_kind, namespace, ..f.create_args(f.id()) };
            f.engine.create_execution(create).await.unwrap();
        }
        let filter = serde_json::from_value(serde_json::json!({"state": "open", field: "acme,inc"})).unwrap();
        let job = f.engine.start_bulk(StartBulk::new(BulkAction::Cancel, filter)).await.unwrap();
        assert_eq!(end_of(&f, job.bulk_id).await.changed, 1, "{field}");
    }
    assert_eq!(count(&f, "open").await, 3);
}
