//! The state of an ended flow and its replay, over small graphs.

use super::fixture::shape;
use crate::fixture::World;
use leasehold_core::command::flow::{Limits, ReplayFlow, ReplayFlowOutcome};
use leasehold_core::flow::EdgeGroupPolicy::{self, AllOf, Always};
use leasehold_core::flow::{Graph, OnSatisfied, PublicFlowState as F};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::state::PublicState as P;

const ANY: EdgeGroupPolicy = EdgeGroupPolicy::AnyOf { on_satisfied: OnSatisfied::LetRun };
const RACE: EdgeGroupPolicy = EdgeGroupPolicy::AnyOf { on_satisfied: OnSatisfied::CancelRemaining };

fn state(world: &World, flow_id: FlowId) -> F {
    let rows = world.all_members(flow_id).into_iter();
    let rows = rows.map(|member| (member.clone(), world.execution(member.execution_id), member.first_in.clone()));
    Graph::new(rows.collect()).unwrap().state()
}

/// Runs every member that may run, and returns their numbers.
fn work(world: &mut World, flow_id: FlowId, ids: &[ExecutionId], failing: &[usize]) -> Vec<usize> {
    let mut ran = Vec::new();
    world.advance_all(flow_id);
    while let Some(next) = ids.iter().position(|id| world.state(*id) == P::Waiting) {
        if failing.contains(&next) {
            world.fail(ids[next]);
        } else {
            world.complete(ids[next]);
        }
        world.advance_all(flow_id);
        world.check(flow_id);
        ran.push(next);
    }
    ran
}

fn replay(world: &mut World, flow_id: FlowId) -> ReplayFlowOutcome {
    world.run(ReplayFlow::new(flow_id)).unwrap()
}

#[test]
fn a_replay_runs_the_missing_members_and_those_that_always_follow_them() {
    // Joins, dependencies, members that fail, members that run again.
    type Row = (&'static [EdgeGroupPolicy], &'static [(u32, u32)], &'static [usize], &'static [usize]);
    let rows: [Row; 9] = [
        (&[AllOf; 3], &[(0, 1), (1, 2)], &[1], &[1, 2]),
        (&[AllOf, AllOf, RACE], &[(0, 2), (1, 2)], &[], &[]),
        (&[AllOf, AllOf, RACE], &[(0, 2), (1, 2)], &[2], &[2]),
        (&[AllOf, AllOf, ANY], &[(0, 2), (1, 2)], &[0, 1], &[0, 1, 2]),
        (&[AllOf, AllOf, AllOf, ANY], &[(0, 1), (1, 3), (2, 3)], &[0], &[]),
        (&[AllOf, AllOf, ANY, AllOf], &[(0, 2), (1, 2), (0, 3)], &[0], &[0, 3]),
        (&[AllOf, AllOf, ANY, Always], &[(0, 2), (1, 2), (0, 3)], &[0], &[]),
        (&[AllOf, Always, AllOf], &[(0, 1), (1, 2)], &[0], &[0, 1, 2]),
        (&[AllOf, Always], &[(0, 1)], &[1], &[1]),
    ];
    for row @ (joins, edges, failing, again) in rows {
        let mut world = World::new();
        let (flow_id, ids) = world.build(&shape(joins.to_vec(), edges));
        work(&mut world, flow_id, &ids, failing);
        assert_eq!(state(&world, flow_id), if again.is_empty() { F::Completed } else { F::Failed }, "{row:?}");
        replay(&mut world, flow_id);
        assert_eq!(work(&mut world, flow_id, &ids, &[]), again, "{row:?}");
        assert_eq!(state(&world, flow_id), F::Completed, "{row:?}");
    }
}

#[test]
fn one_replay_completes_graphs_of_four_members() {
    let pairs = [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)];
    for code in (0..64 * 27_usize).step_by(7) {
        let edges: Vec<_> = (0..6).filter(|bit| code >> bit & 1 == 1).map(|bit| pairs[bit]).collect();
        let joins = [27, 1, 3, 9].map(|digit| [AllOf, ANY, Always][code / 64 / digit % 3]);
        let failing: Vec<_> = (0..4).filter(|bit| (code % 13 + 1) >> bit & 1 == 1).collect();
        let mut world = World::new();
        let (flow_id, ids) = world.build(&shape(joins.to_vec(), &edges));
        work(&mut world, flow_id, &ids, &failing);
        world.limits = Limits { rows: 1 + code % 5 * 4, ..Limits::DEFAULT };
        replay(&mut world, flow_id);
        work(&mut world, flow_id, &ids, &[]);
        assert_eq!(state(&world, flow_id), F::Completed, "{joins:?} {edges:?} {failing:?}");
    }
}

#[test]
fn skips_are_worked_off_before_a_replay_and_ends_after_it() {
    let mut world = World::new();
    let (flow_id, ids) = world.build(&shape(vec![AllOf; 4], &[(0, 1), (1, 2), (2, 3)]));
    world.limits = Limits { rows: 1, ..Limits::DEFAULT };
    world.fail(ids[0]);
    assert_eq!(replay(&mut world, flow_id), ReplayFlowOutcome::Behind);
    while replay(&mut world, flow_id) == ReplayFlowOutcome::Behind {}
    assert_eq!(world.state(ids[1]), P::Skipped, "only the first step is done");
    world.complete(ids[0]);
    assert_eq!(work(&mut world, flow_id, &ids, &[]), [1, 2, 3]);
}
