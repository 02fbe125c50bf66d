//! `replay_flow`: a flow goes on from where it failed.

use crate::case::Case;
use crate::executions::replay_execution::refunded;
use crate::flows::cascade_completion::{go_on, smallest_step};
use crate::flows::graph::{
    all_of, cancelling, contents, counts, fail, flow_id, public, refused, succeed, succeed_with, unheard,
};
use crate::flows::shapes::{fan_in, fan_out, line, submit};
use crate::journal::{claim, entries, kinds, result};
use leasehold_contract::{CancelWait, ReplayFlow};
use leasehold_core::flow::{EdgeGroupPolicy, PublicFlowState};
use leasehold_core::ids::FlowId;
use leasehold_core::record::BlobKind;
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_core::state::PublicState::{Waiting, WaitingChildren};
use leasehold_tests::harness::act;

fn args(flow_id: FlowId, from: Option<&str>) -> ReplayFlow {
    ReplayFlow { from: from.map(str::to_owned), ..ReplayFlow::new(flow_id) }
}

async fn replay(case: &Case, flow: FlowId, from: Option<&str>) -> Vec<String> {
    let members = case.engine.replay_flow(args(flow, from)).await.unwrap();
    members.into_iter().filter_map(|member| member.name).collect()
}

async fn state(case: &Case, flow: FlowId) -> PublicFlowState {
    case.engine.describe_flow(flow).await.unwrap().unwrap().public_flow_state
}

pub async fn the_failed_member_and_the_skipped_ones_run_again(case: &mut Case) {
    let (flow, ids) = submit(case, line(case, 4)).await;
    succeed(case, ids[0]).await;
    fail(case, ids[1]).await;
    case.kill().await;
    assert_eq!(replay(case, flow, None).await, ["1", "2", "3"]);
    assert_eq!(unheard(case, flow, replay(case, flow, None)).await, [""; 0]);
    assert_eq!(public(case, ids[2]).await, WaitingChildren);
    for id in &ids[1..] {
        succeed(case, *id).await;
    }
    assert_eq!(state(case, flow).await, PublicFlowState::Completed);
}

pub async fn a_flow_stays_failed_while_a_skipped_member_is_missing(case: &mut Case) {
    let (flow, ids) = submit(case, line(case, 2)).await;
    fail(case, ids[0]).await;
    case.engine.replay_execution(act::replay(ids[0])).await.unwrap();
    succeed(case, ids[0]).await;
    assert_eq!(state(case, flow).await, PublicFlowState::Failed);
    assert_eq!(replay(case, flow, None).await, ["1"]);
    succeed(case, ids[1]).await;
    assert_eq!(state(case, flow).await, PublicFlowState::Completed);
}

pub async fn from_a_member_all_after_it_runs_with_the_new_result(case: &mut Case) {
    let mut spec = line(case, 3);
    spec.edges[1].data_passing_ref = Some("result".to_owned());
    let (flow, ids) = submit(case, spec).await;
    for id in &ids {
        succeed_with(case, *id, Some("old".into())).await;
    }
    assert_eq!(replay(case, flow, Some("1")).await, ["1", "2"]);
    assert_eq!(public(case, ids[2]).await, WaitingChildren);
    succeed_with(case, ids[1], Some("new".into())).await;
    assert_eq!(case.blob(ids[2], BlobKind::Payload).await.unwrap(), "new");
}

pub async fn a_member_that_always_runs_waits_for_the_new_outcome(case: &mut Case) {
    let mut spec = fan_in(case, 2, EdgeGroupPolicy::Always.spec());
    spec.nodes[2].execution.input_payload = "7".into();
    spec.nodes[2].take_results();
    let (flow, ids) = submit(case, spec).await;
    let payload = async || case.blob(ids[2], BlobKind::Payload).await.unwrap();
    fail(case, ids[0]).await;
    assert_eq!(public(case, ids[2]).await, WaitingChildren);
    succeed(case, ids[1]).await;
    assert_eq!(public(case, ids[2]).await, Waiting);
    assert_eq!(payload().await, r#"{"payload":7,"results":{"1":null},"missing":{"0":"failed"}}"#);
    assert_eq!(replay(case, flow, None).await, ["0"]);
    assert_eq!(public(case, ids[2]).await, WaitingChildren);
    succeed_with(case, ids[0], Some("true".into())).await;
    assert_eq!(payload().await, r#"{"payload":7,"results":{"0":true,"1":null}}"#);
}

pub async fn a_replay_of_many_commits_outlives_a_crash(case: &mut Case) {
    let (flow, ids) = submit(case, fan_out(case, 30)).await;
    fail(case, ids[0]).await;
    smallest_step(case).await;
    // The command alone: nobody drives the further steps.
    case.handle.router().submit(args(flow, None)).await.unwrap();
    assert!(contents(case, flow).await.continuation.is_some());
    go_on(case).await;
    assert_eq!(counts(case, flow).await, [(Waiting, 1), (WaitingChildren, 30)]);
}

pub async fn a_refusal_names_the_member_and_changes_nothing(case: &mut Case) {
    let mut spec = fan_in(case, 2, all_of());
    spec.nodes[2].execution.policy_json = act::policy(r#"{"max_replay_count":0}"#);
    let (flow, ids) = submit(case, spec).await;
    fail(case, ids[0]).await;
    for (from, code, text) in [
        (None, "max_replays_exhausted", "2 has reached"),
        (Some("1"), "execution_not_terminal", "1 has not ended"),
        (Some("2"), "invalid_dependency", "2 needs 0; replay that first"),
        (Some("x"), "invalid_input", "it has 0, 1, 2"),
    ] {
        let error = refused(case, flow, case.engine.replay_flow(args(flow, from)), code).await;
        assert!(error.to_string().contains(text), "{error}");
    }
    case.engine.cancel_flow(cancelling(flow, CancellationPolicy::FlowOnly), CancelWait::NoWait).await.unwrap();
    refused(case, flow, case.engine.replay_flow(args(flow, None)), "flow_already_terminal").await;
    case.code(case.engine.replay_flow(args(flow_id(case), None)).await, "flow_not_found");
}

pub async fn a_failed_member_forgets_its_steps_only_if_its_upstream_runs_again(case: &mut Case) {
    let (flow, ids) = submit(case, line(case, 2)).await;
    succeed(case, ids[0]).await;
    let mut run = claim(case).await;
    run.write(case, serde_json::json!([result("a")])).await;
    run.fail(case).await;
    replay(case, flow, None).await;
    assert_eq!(kinds(&entries(case, ids[1]).await), "result");
    claim(case).await.fail(case).await;
    replay(case, flow, Some("0")).await;
    let stored = entries(case, ids[1]).await;
    assert_eq!((&*kinds(&stored), stored[1].from), ("result forget", Some(1)));
}

pub async fn a_member_that_was_refunded_needs_force(case: &mut Case) {
    let (flow, _) = submit(case, line(case, 2)).await;
    let id = refunded(case, claim(case).await).await;
    case.settle().await;
    for from in [None, Some("0")] {
        let error = refused(case, flow, case.engine.replay_flow(args(flow, from)), "unsafe_replay").await;
        assert!(error.to_string().contains(&id.plain()), "{error}");
    }
    assert_eq!(case.engine.replay_flow(ReplayFlow { force: true, ..args(flow, None) }).await.unwrap().len(), 2);
}

pub async fn a_replay_that_was_decided_on_an_earlier_run_is_refused(case: &mut Case) {
    let (flow, ids) = submit(case, line(case, 2)).await;
    fail(case, ids[0]).await;
    let stale = ReplayFlow { if_replays: Some(0), ..args(flow, Some("0")) };
    case.engine.replay_flow(stale.clone()).await.unwrap();
    for id in ids {
        succeed(case, id).await;
    }
    refused(case, flow, case.engine.replay_flow(stale), "replayed_since").await;
}

crate::suite::cases! {
    codes [
        execution_not_terminal flow_already_terminal flow_not_found invalid_dependency invalid_input
        max_replays_exhausted replayed_since unsafe_replay
    ]
    a_member_that_was_refunded_needs_force
    a_replay_that_was_decided_on_an_earlier_run_is_refused
    the_failed_member_and_the_skipped_ones_run_again
    a_flow_stays_failed_while_a_skipped_member_is_missing
    from_a_member_all_after_it_runs_with_the_new_result
    a_member_that_always_runs_waits_for_the_new_outcome
    a_replay_of_many_commits_outlives_a_crash
    a_refusal_names_the_member_and_changes_nothing
    a_failed_member_forgets_its_steps_only_if_its_upstream_runs_again
}
