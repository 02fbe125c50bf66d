//! Tests the groups of failures at their bounds, and the reads about one execution.

use crate::fixture::{Fixture, cancellation, settle};
use crate::steps::{claim, result, write};
use leasehold_contract::{
    ChangePriority, ChildRequest, CommandSource, CreateExecution, EngineResult, EntryKind, ErrorPage, Executions,
    ExplainExecution, FailExecution, FailOutcome, Leases, ListExecutionEvents, Looking, NewEntry, Stats, Streams, Task,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::ids::Namespace;
use leasehold_memory::CommitFault;
use serde_json::{Value, from_value, json};

pub async fn fail(node: &Fixture, task: &Task, reason: &str) -> EngineResult<FailOutcome> {
    let args = FailExecution {
        execution_id: task.claimed.execution_id,
        fence: task.claimed.fence().into(),
        attempt_index: None,
        failure_reason: reason.to_owned(),
        failure_category: "net".to_owned(),
        failure_class: Some(FailureClass::Permanent),
        retry_policy_json: None,
        source: CommandSource::LeaseHolder,
    };
    node.engine.fail_execution(args).await
}

async fn failed(node: &Fixture, namespace: &'static str, kind: &str) {
    let (namespace, execution_kind) = (Namespace::new(namespace), kind.into());
    let create = CreateExecution { namespace, execution_kind, ..node.create_args(node.id()) };
    node.engine.create_execution(create).await.unwrap();
    fail(node, &node.claim().await, "refused").await.unwrap();
    node.clock.advance(1);
}

async fn list(node: &Fixture, args: Value) -> ErrorPage {
    node.engine.list_errors(from_value(args).unwrap()).await.unwrap()
}

#[tokio::test]
async fn a_new_group_displaces_the_stalest_of_the_largest_namespace_and_no_count_is_lost() {
    let node = Fixture::new().await;
    failed(&node, "quiet", "oldest").await;
    for number in 0..203 {
        failed(&node, "loud", &format!("k{number}")).await;
    }
    let reads = node.backend.reads();
    for (args, groups, ungrouped) in [
        (json!({}), 200, 4),
        (json!({"namespace": "quiet"}), 1, 0),
        (json!({"namespace": "loud"}), 199, 4),
        (json!({"kind": "k3"}), 0, 4),
        (json!({"kind": "k4"}), 1, 4),
        (json!({"kind": "k202"}), 1, 4),
    ] {
        let page = list(&node, args.clone()).await;
        assert_eq!((page.total, page.ungrouped), (groups, ungrouped), "{args}");
    }
    assert_eq!(node.backend.reads(), reads);
}

#[tokio::test]
async fn a_failure_moves_through_the_trend_and_leaves_after_a_day() {
    let node = Fixture::with(|options| options.node_lease *= 100_000).await;
    failed(&node, "test", "work").await;
    node.clock.advance(600_000);
    failed(&node, "test", "work").await;
    let trend =
        async |window_ms: u64| list(&node, json!({"window_ms": window_ms})).await.items.pop().map(|it| it.trend);
    assert_eq!((trend(900_000).await, trend(1).await), (Some(vec![0, 1, 0, 1]), Some(vec![1])));
    node.clock.advance(86_400_000);
    assert_eq!(trend(86_400_000).await.map(|day| (day.len(), day[0], day.iter().sum())), Some((289, 1, 1_u64)));
    node.clock.advance(300_000);
    assert_eq!(trend(86_400_000).await, None);
}

#[tokio::test]
async fn only_a_durable_failure_counts_and_a_restart_says_since_when() {
    let mut node = Fixture::new().await;
    failed(&node, "test", "work").await;
    node.create().await;
    let task = node.claim().await;
    node.plan.next_commit(CommitFault::Permanent);
    fail(&node, &task, "refused").await.unwrap_err();
    assert_eq!(list(&node, json!({})).await.items[0].failed, 1);
    node.crash().await;
    let page = list(&node, json!({})).await;
    assert_eq!((page.total, page.known_since_at.0), (0, leasehold_backend::Clock::now(&*node.clock)));
}

#[tokio::test]
async fn a_failed_undo_has_a_group_of_its_own() {
    let node = Fixture::new().await;
    let (parent, mut entry) = (node.create().await, result(1));
    entry.undo = Some(Box::new(ChildRequest::new("work")));
    let task = claim(&node).await;
    node.engine.write_steps(write(&task, 0, entry, Some(9))).await.unwrap();
    node.engine.cancel_execution(cancellation(parent)).await.unwrap();
    settle().await;
    let undo = node.claim().await;
    fail(&node, &undo, "refused").await.unwrap();
    failed(&node, "test", "work").await;
    let page = list(&node, json!({})).await;
    let undos: Vec<_> =
        page.items.iter().filter(|group| group.is_undo).map(|it| (it.failed, it.execution_ids[0])).collect();
    assert_eq!((page.total, undos), (2, vec![(1, undo.claimed.execution_id)]));
}

#[tokio::test]
async fn the_events_of_an_execution_are_found_in_a_long_log_and_come_in_pages() {
    let node = Fixture::new().await;
    // Each change of this one is an entry of the log.
    let (busy, priority) = (node.create().await, std::cell::Cell::new(0));
    let others = async |hundreds| {
        for _ in 0..hundreds {
            let change = |_| {
                priority.set(1 - priority.get());
                node.engine.change_priority(ChangePriority { execution_id: busy, new_priority: priority.get() })
            };
            futures::future::try_join_all((0..100).map(change)).await.unwrap();
            node.clock.advance(1);
        }
    };
    // More than a page reads, so only a seek finds the events at once.
    others(101).await;
    let (short, long) = (node.create().await, node.create().await);
    node.engine.cancel_execution(cancellation(short)).await.unwrap();
    others(100).await;
    node.engine.cancel_execution(cancellation(long)).await.unwrap();

    let whole = node.engine.list_execution_events(ListExecutionEvents::new(short)).await.unwrap();
    assert!(whole.next.is_none() && !whole.items.is_empty(), "{whole:?}");
    let mut args = ListExecutionEvents::new(long);
    let first = node.engine.list_execution_events(args.clone()).await.unwrap();
    args.cursor = Some(first.next.expect("a page is bounded"));
    let last = node.engine.list_execution_events(args).await.unwrap();
    assert_eq!((first.items.len(), last.items.len(), last.next), (0, whole.items.len(), None));
}

#[tokio::test]
async fn the_wait_for_a_message_names_an_untaken_one_on_another_topic() {
    let node = Fixture::new().await;
    let id = node.create().await;
    for topic in ["user", "usr", "usr"] {
        node.engine.send_message(from_value(json!({"execution_id": id, "topic": topic})).unwrap()).await.unwrap();
    }
    let mut take = NewEntry::named(EntryKind::Result, "first");
    take.of = Some(1);
    let task = claim(&node).await;
    node.engine.write_steps(write(&task, 3, take, Some(5))).await.unwrap();
    let explanation = node.engine.explain_execution(ExplainExecution::new(id)).await.unwrap();
    assert_eq!(explanation.blockers[0].detail, "it waits for a message; it has unread messages on \"usr\"");
}
