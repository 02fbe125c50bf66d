//! `cascade_completion`: propagates the end of a member to the others. The commit that ends the member does all of
//! this; the operation finds any remaining work.

mod data;
mod joins;
mod skips;
mod turns;

pub use data::*;
pub use joins::*;
pub use skips::*;
pub use turns::*;

use super::graph::{all_of, flow, flow_id, home, join, lease, member, member_record, neighbour, succeed, unheard};
use crate::case::Case;
use crate::states::{WAITING, awaiting};
use leasehold_contract::CascadeOutcome;
use leasehold_core::flow::GroupState;
use leasehold_tests::harness::act;

const NOTHING: CascadeOutcome = CascadeOutcome { resolved: 0, cascaded_children: 0, synchronous: true };

pub async fn the_end_itself_has_done_everything(case: &mut Case) {
    let join = join(case, all_of(), 1).await;
    case.advance(5);
    succeed(case, join.upstreams[0]).await;
    assert_eq!(case.vector(join.child).await, WAITING);
    let group = member_record(case, join.flow, join.child).await.inbound.clone();
    assert_eq!((group.state, group.succeeded, group.satisfied_at), (GroupState::Satisfied, 1, Some(case.now())));
    let entry = case.entry(join.child).await;
    assert_eq!((entry.queue.as_str(), entry.due_at), ("ready", None));
    let record = case.record(join.child).await;
    assert_eq!((record.blocking_detail.as_ref(), record.last_transition_at), (None, case.now()));
    for flow in [Some(join.flow), None] {
        let call = case.engine.cascade_completion(join.upstreams[0], flow);
        assert_eq!(unheard(case, join.flow, call).await, Ok(NOTHING));
    }
}

pub async fn without_an_end_nothing_is_resolved(case: &mut Case) {
    let join = join(case, all_of(), 2).await;
    let [waiting, running] = [join.upstreams[0], join.upstreams[1]];
    lease(case, running).await;
    for id in [waiting, running, case.id_in(home(case, join.flow)), case.id_in((home(case, join.flow) + 1) % 4)] {
        let call = case.engine.cascade_completion(id, Some(join.flow));
        assert_eq!(unheard(case, join.flow, call).await, Ok(NOTHING));
    }
    assert_eq!(case.vector(join.child).await, awaiting("pending_first_attempt"));
}

pub async fn what_is_no_member_resolves_nothing(case: &mut Case) {
    let flow = flow(case).await;
    let member = member(case, flow).await;
    let stranger = neighbour(case, flow).await;
    succeed(case, stranger).await;
    succeed(case, member).await;
    for (id, named) in [(stranger, flow), (member, flow_id(case)), (stranger, flow_id(case))] {
        let call = case.engine.cascade_completion(id, Some(named));
        assert_eq!(unheard(case, flow, call).await, Ok(NOTHING));
    }
}

pub async fn a_retry_is_no_end(case: &mut Case) {
    let flow = flow(case).await;
    let policy = r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":10}}}"#;
    let up = super::graph::member_with(case, flow, |args| args.policy_json = act::policy(policy)).await;
    let down = member(case, flow).await;
    super::graph::link(case, flow, up, down).await;
    super::graph::fail(case, up).await;
    assert_eq!(case.vector(down).await, awaiting("pending_first_attempt"));
    case.advance(10);
    case.promote(up).await;
    succeed(case, up).await;
    assert_eq!(case.vector(down).await, WAITING);
}

crate::suite::cases! {
    the_end_itself_has_done_everything
    without_an_end_nothing_is_resolved
    what_is_no_member_resolves_nothing
    a_retry_is_no_end
    all_of_waits_for_the_last
    all_of_is_lost_with_the_first_bad_end
    any_of_lets_the_others_run
    a_quorum_cancels_what_is_left_over
    a_quorum_out_of_reach_cancels_what_is_left_over
    a_quorum_larger_than_its_group_is_given_up_at_the_last_end
    a_staged_dependency_keeps_a_join_open
    parallel_dependencies_count_each
    two_joins_of_one_upstream_both_fire
    cancelled_siblings_take_those_with_them_that_need_them
    a_cancelled_flow_cancels_no_siblings
    ends_at_the_same_time_fire_a_join_once
    a_worker_is_handed_the_child_as_soon_as_it_may_run
    a_small_result_becomes_the_payload
    a_large_result_becomes_the_payload
    an_apply_after_the_end_reads_the_result_from_the_store
    without_a_reference_or_a_result_the_payload_stays
    an_empty_result_is_a_result
    of_all_the_last_to_end_wins
    of_some_the_one_that_fires_the_join_wins
    a_bad_end_passes_nothing
    a_child_that_has_ended_keeps_its_payload
    results_go_down_a_chain
    a_skip_goes_all_the_way_down
    a_skip_goes_as_deep_as_there_are_members
    a_diamond_is_skipped_once
    a_skip_stops_where_another_way_is_open
    a_running_child_is_stopped
    a_suspended_child_is_skipped_and_nothing_of_it_stays_open
    a_child_that_has_ended_is_left_alone
    a_skip_cancels_the_siblings_its_join_would_have_cancelled
    many_turns_do_what_one_would
    what_is_left_stands_in_the_store
    a_crash_after_every_few_turns_strands_nobody
    by_hand_the_next_steps_can_be_taken
    a_member_that_moves_in_between_is_met_as_it_is
    a_wide_success_lets_everybody_go
    a_replay_in_between_undoes_nothing_of_an_end
    siblings_left_over_are_cancelled_in_turns
    a_flow_with_work_left_holds_up_no_other
}
