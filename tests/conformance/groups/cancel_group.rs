//! `cancel_group`: ends the members of a group, also those that arrive later, and nothing else.

use crate::case::Case;
use crate::flows::graph;
use crate::journal::{self, Run, state};
use leasehold_contract::{CancelGroup, CreateExecution, GiveBack, PollTasks, SetExecutionTag};
use leasehold_core::command::StoreCutOff;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_core::record::group::{GROUP_TAG, GroupCancel};
use leasehold_core::state::PublicState::{Active, Cancelled, Waiting};
use leasehold_tests::harness::{NAMESPACE, act};
use serde_json::{Value, json};
use std::time::Duration;

const IN_GROUP: &str = r#"{"group":"org=1"}"#;

fn first_call() -> CancelGroup {
    let mut args = CancelGroup::new("org=1");
    args.namespace = Some(Namespace::new(NAMESPACE));
    args.reason = Some("left".to_owned());
    args
}

/// Makes one call that does a single stage. Returns its count and the next call.
async fn stage(case: &Case, mut args: CancelGroup) -> (u64, Option<CancelGroup>) {
    args.wait_ms = Some(0);
    let answer = case.engine.cancel_group(args.clone()).await.unwrap();
    (answer.cancelled, args.following(answer))
}

async fn finish(case: &Case, args: CancelGroup) -> u64 {
    let mut next = Some(args);
    let mut sum = 0;
    while let Some(args) = next {
        let (count, following) = stage(case, args).await;
        sum += count;
        next = following;
    }
    sum
}

/// Stores the cut-off in all partitions, and returns the call that would end the members.
async fn begin(case: &Case) -> CancelGroup {
    let fixed = stage(case, first_call()).await.1.unwrap();
    stage(case, fixed).await.1.unwrap()
}

async fn automatic(case: &mut Case) {
    case.options.engine.automatic = true;
    case.restart().await;
}

/// Spawns a detached child in a lane that nobody serves, and waits until it exists.
async fn spawn(case: &Case, run: &mut Run, name: &str, policy: Value) -> ExecutionId {
    let tags = json!({GROUP_TAG: "copied"});
    let child = json!({"kind": name, "lane": "idle", "detached": true, "policy": policy, "tags": tags});
    run.write(case, json!([{"kind": "spawn", "name": name, "child": child}])).await;
    case.pass(10).await;
    let entries = journal::entries(case, run.id).await;
    entries.iter().rfind(|entry| entry.name.as_deref() == Some(name)).unwrap().child_id.unwrap()
}

async fn group_of(case: &Case, id: ExecutionId) -> Option<String> {
    case.record(id).await.tags.get(GROUP_TAG).cloned()
}

pub async fn one_call_ends_the_members_in_its_namespace_and_spares_the_rest(case: &mut Case) {
    let running = case.leased_under(IN_GROUP).await.execution.execution_id;
    let waiting = case.created_under(IN_GROUP).await;
    let flow = graph::flow(case).await;
    let in_flow = graph::member_with(case, flow, |args| args.policy_json = act::policy(IN_GROUP)).await;
    let foreign = case
        .created(|args| {
            args.policy_json = act::policy(IN_GROUP);
            args.namespace = Namespace::new("prod");
        })
        .await;
    let others = [foreign, case.created_under(r#"{"group":"org=10"}"#).await, case.waiting().await];
    let mut args = first_call();
    args.wait_ms = None;
    let answer = case.engine.cancel_group(args).await.unwrap();
    assert_eq!((answer.cancelled, answer.next), (3, None));
    for id in [running, waiting, in_flow] {
        assert_eq!(case.record(id).await.cancellation_reason.as_deref(), Some("left"));
    }
    for id in others {
        assert_eq!(state(case, id).await, Waiting);
    }
}

pub async fn children_inherit_the_group_unless_they_leave_and_undos_never_do(case: &mut Case) {
    automatic(case).await;
    case.created_under(IN_GROUP).await;
    let mut run = journal::claim(case).await;
    let undo = json!({"kind": "refund", "policy": {"group": "org=1", "start_within_ms": 1}});
    run.write(case, json!([{"kind": "result", "name": "charge", "undo": undo}])).await;
    let mut children = Vec::new();
    for (name, policy, group) in [
        ("plain", json!({}), Some("org=1")),
        ("named", json!({"group": "org=1"}), Some("org=1")),
        ("spread", json!({"spread": true}), Some("org=1")),
        ("ordered", json!({"mailbox": {"key": "k"}}), Some("org=1")),
        ("other", json!({"group": "other"}), Some("other")),
        ("free", json!({"group": null}), None),
        ("cart.add", json!({"mailbox": {"name": "cart", "key": "k", "actor": true}}), None),
    ] {
        let id = spawn(case, &mut run, name, policy).await;
        assert_eq!(group_of(case, id).await.as_deref(), group, "{name}");
        children.push((id, if group == Some("org=1") { Cancelled } else { Waiting }));
    }
    assert_eq!(finish(case, first_call()).await, 5);
    for (id, expected) in children {
        assert_eq!(state(case, id).await, expected);
    }
    case.engine.give_back(GiveBack::new(run.id, run.task.claimed.fence())).await.unwrap();
    case.pass(10).await;
    assert_eq!(finish(case, first_call()).await, 0);
    assert_eq!(&*journal::claim(case).await.task.execution_kind, "refund");
}

pub async fn once_the_cut_off_is_stored_no_member_starts_or_fails(case: &mut Case) {
    automatic(case).await;
    case.created_under(r#"{"group":"org=1","after_failure":{"kind":"alert"}}"#).await;
    let mut run = journal::claim(case).await;
    let waiting = case.created_under(IN_GROUP).await;
    let rest = begin(case).await;
    case.pass(10).await;
    assert_eq!([state(case, run.id).await, state(case, waiting).await], [Active, Waiting]);
    let policies = [json!({}), json!({"spread": true}), json!({"mailbox": {"key": "k"}})];
    for (name, policy) in ["plain", "spread", "ordered"].into_iter().zip(policies) {
        let late = spawn(case, &mut run, name, policy).await;
        assert_eq!(state(case, late).await, Cancelled, "{name}");
    }
    let failing = run.id;
    run.fail(case).await;
    case.kill().await;
    let poll = PollTasks { max_wait: Duration::ZERO, ..journal::poll(case) };
    assert!(case.engine.poll_tasks(poll).await.unwrap().is_empty());
    assert_eq!([state(case, failing).await, state(case, waiting).await], [Cancelled; 2]);
    assert_eq!(finish(case, rest).await, 0);
}

pub async fn roots_and_replays_after_a_cancel_go_on_until_the_next_in_the_same_millisecond(case: &mut Case) {
    let first = case.created_under(IN_GROUP).await;
    let rest = begin(case).await;
    let second = case.created_under(IN_GROUP).await;
    assert_eq!(finish(case, rest.clone()).await, 1);
    case.engine.replay_execution(act::replay(first)).await.unwrap();
    assert_eq!(finish(case, rest).await, 0, "a repeated call reaches no newer work");
    let mut run = journal::claim(case).await;
    run.write(case, json!([journal::spawn("next")])).await;
    assert_eq!(finish(case, first_call()).await, 3);
    assert_eq!([state(case, first).await, state(case, second).await], [Cancelled; 2]);
}

pub async fn a_root_that_comes_between_two_calls_is_spared(case: &mut Case) {
    let rest = stage(case, first_call()).await.1.unwrap();
    case.pass(1).await;
    let later = case.created_under(IN_GROUP).await;
    assert_eq!(finish(case, rest).await, 0);
    assert_eq!(journal::claim(case).await.id, later);
}

pub async fn a_singleton_that_comes_during_a_cancel_is_no_duplicate_of_a_member(case: &mut Case) {
    let singleton = |args: &mut CreateExecution| {
        args.policy_json = act::policy(r#"{"group":"org=1","dedup_window_ms":1}"#);
        args.idempotency_key = Some("sync".into());
    };
    let first = case.created(singleton).await;
    let rest = begin(case).await;
    case.pass(1).await;
    let second = case.created(singleton).await;
    finish(case, rest).await;
    assert_eq!([state(case, first).await, state(case, second).await], [Cancelled, Waiting]);
}

pub async fn more_members_than_a_page_all_end(case: &mut Case) {
    let member = |_| CreateExecution { policy_json: act::policy(IN_GROUP), ..case.create(case.id()) };
    case.engine.create_executions((0..260).map(member).collect()).await.unwrap();
    assert_eq!(finish(case, first_call()).await, 260);
}

pub async fn an_earlier_cut_off_never_replaces_a_later_one(case: &mut Case) {
    let id = case.created_under(IN_GROUP).await;
    let rest = begin(case).await;
    let earlier = GroupCancel::new(Namespace::new(NAMESPACE), "org=1".to_owned(), None, case.now().minus(5)).unwrap();
    let late = StoreCutOff { partition: Partition::flow(id.partition()), cancel: earlier.into() };
    assert_eq!(case.handle.router().submit(late).await, Ok(case.now()));
    assert_eq!(finish(case, rest).await, 1);
}

pub async fn bad_arguments_are_refused_by_name(case: &mut Case) {
    let id = case.created_under(IN_GROUP).await;
    stage(case, first_call()).await;
    for (field, value) in [
        ("group", json!("")),
        ("group", json!("g".repeat(257))),
        ("reason", json!("r".repeat(257))),
        ("wait_ms", json!(5001)),
        ("cursor", json!("next")),
        ("cursor", json!(format!("{}_store", case.now().plus(1)))),
    ] {
        let mut args = json!(first_call());
        args[field] = value;
        let refusal = case.code(case.engine.cancel_group(serde_json::from_value(args).unwrap()).await, "invalid_input");
        assert!(refusal.to_string().contains(field), "{refusal}");
    }
    for policy in [r#"{"group":""}"#, r#"{"group":"g","mailbox":{"name":"cart","key":"k","actor":true}}"#] {
        let create = CreateExecution { policy_json: act::policy(policy), ..case.create(case.id()) };
        assert!(create.check().unwrap_err().to_string().contains("group"));
    }
    let tag = SetExecutionTag { execution_id: id, key: GROUP_TAG.to_owned(), value: "other".to_owned() };
    let refusal = case.engine.set_execution_tag(tag).await.unwrap_err();
    assert!(refusal.to_string().contains("this tag is read-only"), "{refusal}");
    assert_eq!(state(case, id).await, Waiting);
}

crate::suite::cases! {
    codes [invalid_input]
    one_call_ends_the_members_in_its_namespace_and_spares_the_rest
    children_inherit_the_group_unless_they_leave_and_undos_never_do
    once_the_cut_off_is_stored_no_member_starts_or_fails
    roots_and_replays_after_a_cancel_go_on_until_the_next_in_the_same_millisecond
    a_root_that_comes_between_two_calls_is_spared
    a_singleton_that_comes_during_a_cancel_is_no_duplicate_of_a_member
    more_members_than_a_page_all_end
    #[in_process] an_earlier_cut_off_never_replaces_a_later_one
    bad_arguments_are_refused_by_name
}
