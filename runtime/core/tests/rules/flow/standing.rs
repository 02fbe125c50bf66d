//! A hold and a start date outlast an end and a replay.

use crate::fixture::{START, World};
use leasehold_core::bulk::{BulkAction, BulkJob, Order, Target};
use leasehold_core::command::flow::ReplayFlow;
use leasehold_core::command::{
    ActInBulk, ApplyDueTimers, HoldExecution, ReleaseHold, ReleaseOutcome, ReplayExecution, RescheduleExecution,
};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::search::Filter;
use leasehold_core::state::{EligibilityState as E, PublicState as P};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

const DATE: TimestampMs = START.plus(60_000);

#[derive(Clone, Copy, Debug, PartialEq)]
enum By {
    Name,
    Bulk,
    Flow,
}

fn replay(world: &mut World, by: By, ids: &[ExecutionId]) {
    if by == By::Flow {
        let flow_id = world.execution(ids[0]).flow_id.unwrap();
        world.run(ReplayFlow::new(flow_id)).unwrap();
        return;
    }
    let order =
        Order { action: BulkAction::Replay, filter: Filter::default(), limit: None, priority: None, reason: None };
    let job = Arc::new(BulkJob::new(world.mint().into(), order, None, world.now));
    for &execution_id in ids {
        if by == By::Bulk {
            let target = Target { execution_id, replay_count: 0 };
            assert_eq!(world.run(ActInBulk { job: job.clone(), target }), Ok(true));
        } else {
            world.run(ReplayExecution::new(execution_id)).unwrap();
        }
    }
}

fn order(world: &mut World, execution_id: ExecutionId, holds: bool, date: Option<TimestampMs>) {
    world.run(RescheduleExecution { execution_id, delay_until: date }).unwrap();
    if holds {
        world.run(HoldExecution { execution_id, reason: Some("freeze".into()) }).unwrap();
    }
}

fn waits_for(world: &World, id: ExecutionId) -> (E, Option<TimestampMs>) {
    (world.execution(id).vector().eligibility_state(), world.execution(id).delay_until)
}

fn build_and_ship(world: &mut World, holds: bool, date: Option<TimestampMs>) -> (FlowId, [ExecutionId; 2]) {
    let flow_id = world.create_flow();
    let [build, ship] = world.members(flow_id);
    order(world, ship, holds, date);
    world.edge(flow_id, build, ship);
    (flow_id, [build, ship])
}

#[test]
fn a_skipped_member_keeps_its_hold_and_its_date_through_every_replay() {
    let orders = [
        (true, None, E::BlockedByOperator),
        (false, Some(DATE), E::NotEligibleUntilTime),
        (true, Some(DATE), E::BlockedByOperator),
    ];
    for by in [By::Flow, By::Name, By::Bulk] {
        for (holds, date, state) in orders {
            let mut world = World::new();
            let (flow_id, [build, ship]) = build_and_ship(&mut world, holds, date);
            world.fail(build);
            assert_eq!(world.state(ship), P::Skipped);
            replay(&mut world, by, &[build, ship]);
            world.advance_all(flow_id);
            world.complete(build);
            world.check(flow_id);
            assert_eq!(waits_for(&world, ship), (state, date), "{by:?}");
            assert_eq!(world.execution(ship).blocking_detail.as_deref(), holds.then_some("freeze"));
        }
    }
}

#[test]
fn a_cancelled_member_keeps_its_hold_whether_its_join_fires_before_or_after() {
    for fires_first in [true, false] {
        let mut world = World::new();
        let (flow_id, [build, ship]) = build_and_ship(&mut world, true, Some(DATE));
        if fires_first {
            world.complete(build);
        }
        world.cancel(ship);
        if !fires_first {
            world.complete(build);
        }
        replay(&mut world, By::Flow, &[ship]);
        world.check(flow_id);
        assert_eq!(waits_for(&world, ship), (E::BlockedByOperator, Some(DATE)));
    }
}

#[test]
fn a_single_execution_keeps_its_hold_and_only_a_replay_by_name_ends_its_date() {
    for (by, holds, after) in [
        (By::Bulk, false, (E::NotEligibleUntilTime, Some(DATE))),
        (By::Bulk, true, (E::BlockedByOperator, Some(DATE))),
        (By::Name, false, (E::EligibleNow, None)),
        (By::Name, true, (E::BlockedByOperator, None)),
    ] {
        for expires in [false, true] {
            let mut world = World::new();
            let execution_id = world.create_with(|create| create.execution_deadline_at = Some(START.plus(10)));
            order(&mut world, execution_id, holds, Some(DATE));
            if expires {
                world.pass(10);
                world.run(ApplyDueTimers { execution_id, holder_gone: None }).unwrap();
            } else {
                world.cancel(execution_id);
            }
            replay(&mut world, by, &[execution_id]);
            assert_eq!(waits_for(&world, execution_id), after, "{by:?} {holds} {expires}");
            assert!(world.execution(execution_id).extras.get().is_none_or(|extras| extras.extensions.is_empty()));
        }
    }
}

#[test]
fn a_hold_is_released_after_the_end_and_a_date_passes() {
    for (passed_ms, after) in [(0, (E::NotEligibleUntilTime, Some(DATE))), (60_000, (E::EligibleNow, None))] {
        let mut world = World::new();
        let (_, [build, ship]) = build_and_ship(&mut world, true, Some(DATE));
        let single = world.create();
        order(&mut world, single, true, Some(DATE));
        world.fail(build);
        world.cancel(single);
        for execution_id in [ship, single] {
            assert_eq!(world.run(ReleaseHold { execution_id }), Ok(ReleaseOutcome::Released));
            assert_eq!(world.run(ReleaseHold { execution_id }), Ok(ReleaseOutcome::NotHeld));
        }
        world.pass(passed_ms);
        replay(&mut world, By::Bulk, &[build, ship, single]);
        world.complete(build);
        assert_eq!([ship, single].map(|id| waits_for(&world, id)), [after; 2]);
    }
}
