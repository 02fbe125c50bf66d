//! `erase_executions`: removes the values of settled executions, and lists their copies.

use super::{
    MARKER, RETRIED, assert_gone, automatic, cancel, erase, fail, long, outcomes, places_of, read_as, troubled,
    whole_log, workflow,
};
use crate::case::{Case, meets};
use crate::flows::graph;
use crate::journal::{self, entries, kinds};
use futures::future::join_all;
use leasehold_contract::{
    CreateExecution, CreateOutcome, ERASE_IDS_MAX, EngineResult, EraseExecutions, ErasedExecution, ExplainExecution,
    PollTasks, ReplayFlow, STEPS_CAPABILITY,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::state::PublicState;
use leasehold_tests::harness::{NAMESPACE, Target, act};
use serde_json::{Value, json};
use std::time::Duration;

pub async fn a_marker_is_in_no_answer_and_no_dump_and_a_neighbour_keeps_its_own(case: &mut Case) {
    automatic(case).await;
    let (first, second) = (workflow(case).await, troubled(case).await);
    // These two ends share a commit, and so a row of the log.
    let (third, neighbour) = (case.waiting().await, case.waiting().await);
    tokio::join!(cancel(case, third, MARKER), cancel(case, neighbour, "bobexample"));
    case.pass(10).await;
    let ids = [first, second, third];
    let before = places_of(case, MARKER, &ids).await;
    let planted = "attempts context errors findings history log result search status steps stream summary suspension";
    assert!(planted.split(' ').all(|place| before.contains(place)), "{before:?}");
    assert!(case.holders_of(MARKER).await.is_none_or(|tables| tables.len() >= 5), "{before:?}");
    let kept = places_of(case, "bobexample", &[neighbour]).await;
    let (events, steps) = (whole_log(case).await.len(), kinds(&entries(case, first).await));

    assert_eq!(outcomes(&erase(case, &ids).await), ["erased"; 3]);
    assert_gone(case, &ids).await;
    let mut still_kept = places_of(case, "bobexample", &[neighbour]).await;
    // On Valkey the row that the two share has moved to another key.
    if still_kept.remove("dump of blanked") {
        still_kept.insert("dump of event".to_owned());
    }
    assert_eq!(still_kept, kept);
    assert_eq!(whole_log(case).await.len(), events + ids.len(), "each gets its tag, and no event is lost");
    assert_eq!(kinds(&entries(case, first).await), steps);
    assert_eq!(journal::state(case, first).await, PublicState::Completed);

    let repeat = CreateExecution {
        input_payload: long(10).into(),
        idempotency_key: Some("order".into()),
        policy_json: act::policy(RETRIED),
        ..case.create(case.id())
    };
    assert_eq!(case.engine.compare_execution(first, &repeat).await.unwrap(), [""; 0]);
    assert_eq!(case.engine.create_execution(repeat).await, Ok(CreateOutcome::Duplicate { execution_id: first }));
    for id in ids {
        let refusal = case.other_refused(id, case.engine.replay_execution(act::replay(id)), "invalid_input").await;
        assert!(refusal.to_string().contains("was erased"), "{refusal}");
    }
    let end = case.engine.explain_execution(ExplainExecution::new(third)).await.unwrap().blockers.remove(0);
    assert!(end.command.is_none() && end.detail.contains("was erased and cannot be replayed"), "{end:?}");
    assert_eq!(outcomes(&case.changes_nothing(first, erase_as(case, &ids, None, false)).await), ["already_erased"; 3]);
}

async fn erase_as(
    case: &Case,
    ids: &[ExecutionId],
    namespace: Option<&'static str>,
    dry_run: bool,
) -> EngineResult<Vec<ErasedExecution>> {
    let mut args = EraseExecutions::new(ids.to_vec());
    args.namespace = namespace.map(Namespace::new);
    args.dry_run = dry_run;
    case.engine.erase_executions(args).await.map(|erased| erased.items)
}

pub async fn only_settled_executions_of_the_namespace_are_taken_and_a_dry_run_takes_none(case: &mut Case) {
    let mut unwinding = journal::start(case).await;
    unwinding.write(case, json!([{"kind": "result", "name": "a", "undo": {"kind": "refund"}}])).await;
    fail(case, &unwinding, MARKER).await;
    let (open, ended) = (case.waiting().await, case.waiting().await);
    cancel(case, ended, MARKER).await;
    let ids = [ended, open, unwinding.id, case.id(), case.id_in(999), ended];

    let dry = case.changes_nothing(ended, erase_as(case, &ids, Some(NAMESPACE), true)).await;
    assert_eq!(outcomes(&dry), ["would_erase", "not_settled", "not_settled", "not_found", "not_found", "would_erase"]);
    let foreign = case.changes_nothing(ended, erase_as(case, &ids, Some("other"), false)).await;
    assert_eq!(outcomes(&foreign), ["not_found"; 6]);
    for id in [open, unwinding.id] {
        assert_eq!(outcomes(&case.changes_nothing(id, erase_as(case, &[id], None, false)).await), ["not_settled"]);
    }
    case.refused(ended, erase_as(case, &[ended; ERASE_IDS_MAX + 1], None, false), "invalid_input").await;
    assert_eq!(erase(case, &[]).await, []);
}

pub async fn a_parent_a_child_and_a_hook_are_copies_and_a_late_end_adds_no_value(case: &mut Case) {
    automatic(case).await;
    let parent = case.created_under(r#"{"after_failure":{"kind":"alarm","lane":"hooks"}}"#).await;
    let mut run = journal::claim(case).await;
    let spawn = json!({"kind": "spawn", "name": "a", "child": {"kind": "a", "payload": MARKER, "detached": true}});
    run.write(case, json!([spawn])).await;
    fail(case, &run, MARKER).await;
    case.pass(10).await;
    let (child, hook) = (journal::claim(case).await, case.record(parent).await.hook_id(0));
    cancel(case, hook, "done").await;

    let mut copies = erase_as(case, &[parent], None, true).await.unwrap().remove(0).copies;
    assert_eq!(erase(case, &[parent]).await[0].copies, copies);
    copies.sort_by_key(|id| *id == hook);
    assert_eq!(copies, [child.id, hook]);
    let mut end = act::completion(&child.task.claimed);
    end.result_payload = Some(long(70_000).into());
    case.engine.complete_execution(end).await.unwrap();
    assert_eq!(kinds(&entries(case, parent).await), "spawn ended");
    assert!(erase(case, &copies).await.iter().all(|item| item.copies.is_empty()));
    assert_gone(case, &[parent, child.id, hook]).await;

    let mut asker = journal::start(case).await;
    asker.write(case, json!([journal::spawn("b")])).await;
    let asked = journal::claim(case).await;
    let asked_id = asked.id;
    asked.complete(case, "7").await;
    assert_eq!(erase(case, &[asked_id]).await[0].copies, [asker.id]);
}

/// Finishes the next message of any cart with these members.
async fn finish(case: &Case, mut members: Value) -> ExecutionId {
    let capabilities = CapabilitySet::parse_offered(["leasehold.actor.cart", STEPS_CAPABILITY]).unwrap();
    let lanes = vec![LaneId::new("leasehold.actors")];
    let poll = PollTasks { lanes, capabilities, max_wait: Duration::ZERO, ..case.poll() };
    let task = case.engine.poll_tasks(poll).await.unwrap().pop().expect("a message");
    let id = task.claimed.execution_id;
    members["execution_id"] = json!(id);
    members["fence"] = json!(task.claimed.fence());
    members["messages"][0]["execution_id"] = json!(id);
    case.engine.finish_messages(read_as(&members)).await.unwrap();
    id
}

pub async fn a_deleted_actor_leaves_its_marker_only_in_the_message_that_it_told(case: &mut Case) {
    automatic(case).await;
    let about_ann = |mut members: Value| {
        members["namespace"] = json!(NAMESPACE);
        members["name"] = json!("cart");
        members["key"] = json!("ann");
        members
    };
    let send = about_ann(json!({"items": [{"method": "add", "payload": MARKER, "idempotency_key": "one"}]}));
    case.engine.send_to_actor(read_as(&send)).await.unwrap();
    let to = |key| {
        let mailbox = json!({"name": "cart", "key": key, "actor": true});
        json!({"kind": "cart.add", "payload": MARKER, "policy": {"mailbox": mailbox}})
    };
    let message = json!({
        "result": MARKER,
        "tells": [to("bob")],
        "reminders": [{"name": "later", "after_ms": 60_000, "message": to("ann")}],
    });
    let own = finish(case, json!({"state": {"mail": MARKER}, "messages": [message]})).await;
    case.pass(10).await;
    let told = finish(case, json!({"messages": [{}]})).await;

    let version = case.engine.read_actor(read_as(&about_ann(json!({})))).await.unwrap().version;
    case.engine.delete_actor(read_as(&about_ann(json!({"if_version": version})))).await.unwrap();
    assert_eq!(erase(case, &[own]).await[0].copies, [told]);
    assert!(places_of(case, MARKER, &[told]).await.contains("context"));
    erase(case, &[told]).await;
    let repeated = case.engine.send_to_actor(read_as(&send)).await.unwrap().items.remove(0).unwrap();
    assert_eq!((repeated.execution_id, repeated.duplicate, repeated.differs), (own, true, Vec::new()));
    case.pass(10).await;
    assert_gone(case, &[own, told]).await;
}

pub async fn a_member_waits_for_its_flow_and_names_the_member_that_took_its_result(case: &mut Case) {
    let flow_id = graph::flow(case).await;
    let [upstream, taker, other] = graph::members(case, flow_id).await;
    graph::apply(case, &graph::stage_with(case, flow_id, upstream, taker, Some("result")).await).await;
    graph::link(case, flow_id, upstream, other).await;
    let mut end = act::completion(&case.lease(upstream).await.execution);
    end.result_payload = Some(MARKER.into());
    case.engine.complete_execution(end).await.unwrap();
    assert_eq!(outcomes(&erase(case, &[upstream]).await), ["not_settled"]);
    for id in [taker, other] {
        cancel(case, id, "done").await;
    }
    assert_eq!(erase(case, &[upstream]).await[0].copies, [taker]);
    assert_eq!(erase(case, &[taker]).await[0].copies, []);
    assert_gone(case, &[upstream, taker, other]).await;
    let replay = ReplayFlow { from: Some(upstream.to_string()), ..ReplayFlow::new(flow_id) };
    assert!(meets(case.engine.replay_flow(replay).await, "invalid_input").to_string().contains("was erased"));
}

/// PostgreSQL writes claims that share a commit into one row, and an end leaves that row alone.
pub async fn the_claim_of_a_retry_leaves_no_copy_of_its_reason(case: &mut Case) {
    let mut ids = Vec::new();
    for _ in 0..8 {
        ids.push(case.created_under(RETRIED).await);
        fail(case, &journal::claim(case).await, MARKER).await;
    }
    case.advance(500);
    join_all(ids.iter().map(|id| case.promote(*id))).await;
    let tasks = case.engine.poll_tasks(PollTasks { credits: 8, ..journal::poll(case) }).await.unwrap();
    assert_eq!(tasks.len(), 8);
    for task in tasks {
        case.engine.complete_execution(act::completion(&task.claimed)).await.unwrap();
    }
    let is_packed = places_of(case, MARKER, &[]).await.contains("dump of claims");
    assert_eq!(is_packed, case.target() == Target::Postgres);
    erase(case, &ids).await;
    assert_gone(case, &ids).await;
}

pub async fn an_erasure_that_a_kill_cuts_off_is_finished_by_the_next(case: &mut Case) {
    let mut run = journal::start(case).await;
    let id = run.id;
    for round in 0..10 {
        let step = |n| json!({"kind": "result", "name": format!("{round}-{n}"), "value": MARKER});
        let failed = json!({"kind": "error", "name": "a", "reason": MARKER});
        run.write(case, (0..60).map(step).chain([failed]).collect()).await;
    }
    run.complete(case, MARKER).await;
    let ids = [id];
    let marked = async {
        while !case.record(id).await.is_erased() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        () = marked => {}
        items = erase(case, &ids) => panic!("it took one step: {items:?}"),
    }
    case.kill().await;
    assert!(places_of(case, MARKER, &ids).await.contains("log"));
    meets(case.engine.replay_execution(act::replay(id)).await, "invalid_input");
    assert_eq!(outcomes(&erase_as(case, &ids, None, true).await.unwrap()), ["would_erase"]);
    let (one, two) = tokio::join!(erase(case, &ids), erase(case, &ids));
    assert!(outcomes(&[one, two].concat()).contains(&"erased"));
    assert_gone(case, &ids).await;
}

crate::suite::cases! {
    codes [invalid_input]
    a_marker_is_in_no_answer_and_no_dump_and_a_neighbour_keeps_its_own
    only_settled_executions_of_the_namespace_are_taken_and_a_dry_run_takes_none
    a_parent_a_child_and_a_hook_are_copies_and_a_late_end_adds_no_value
    a_deleted_actor_leaves_its_marker_only_in_the_message_that_it_told
    a_member_waits_for_its_flow_and_names_the_member_that_took_its_result
    #[in_process] the_claim_of_a_retry_leaves_no_copy_of_its_reason
    #[in_process] an_erasure_that_a_kill_cuts_off_is_finished_by_the_next
}
