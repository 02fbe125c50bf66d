//! The changes that the audit has, and what its entries say.

use crate::people::vote;
use crate::scopes::wait_for;
use crate::world::*;
use leasehold_contract::*;
use leasehold_core::time::Rfc3339;
use leasehold_generators::{Call, ending};

/// Returns entries as `operation | target | detail`, oldest first.
async fn lines(world: &World, list: ListAudit) -> Vec<String> {
    let line = |one: AuditView| {
        [Some(one.call.operation), one.call.target, one.detail].into_iter().flatten().collect::<Vec<_>>().join(" | ")
    };
    world.engine.list_audit(list).await.unwrap().items.into_iter().rev().map(line).collect()
}

#[tokio::test(start_paused = true)]
async fn schedules_lanes_and_actors_are_audited_with_their_change_and_a_repeated_declaration_is_not() {
    let world = World::new().await;
    let (a, start) = (world.tenant("a").await, world.now());
    let put = Call::from(schedule("a:pay"));
    let declare = Call::from(DeclareSchedules::new("app", vec![schedule("a:pay")]));
    let state = |state| args!(SetLaneState, {"lane_id": "a:pay", "state": state}).into();
    let calls = [
        (put.clone(), "put_schedule | nightly in a | every_ms=3600000 kind=work lane=a:pay"),
        (PauseSchedule::new("nightly").into(), "pause_schedule | nightly in a"),
        (TriggerSchedule::new("nightly").into(), "trigger_schedule | nightly in a"),
        (put, ""),
        (DeleteSchedule::new("nightly").into(), "delete_schedule | nightly in a"),
        (declare.clone(), "declare_schedules | app in a | changed=app:nightly"),
        (declare, ""),
        (state("paused"), "set_lane_state | a:pay | state=paused"),
        (state("active"), "set_lane_state | a:pay | state=active"),
        (DeleteActor::new("a:cart", "ann").into(), "delete_actor | a:cart/ann in a"),
        (
            args!(PutActor, {"name": "a:cart", "key": "ann", "state": {"n": 1}}).into(),
            "put_actor | a:cart/ann in a | force=false",
        ),
    ];
    for (call, _) in &calls {
        call.clone().run(&a).await.unwrap();
        world.advance(1).await;
    }
    for (ms, (_, expected)) in (0..).zip(calls) {
        let then = args!(ListAudit, {"since": Rfc3339(start.plus(ms)), "until": Rfc3339(start.plus(ms + 1))});
        assert_eq!(lines(&world, then).await.concat(), expected);
    }
    assert_eq!(lines(&world, args!(ListAudit, {"target": "nightly"})).await.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn the_audit_has_each_vote_and_each_read_of_a_waitpoints_token() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    let (_, handle) = running(&a, create(id(1), "a", "a:mail")).await;
    let waitpoint = wait_for(&world, &handle, &["finance", "risk"], 2).await.primary.waitpoint_id;
    a.read_waitpoint_token(id(1).home(), waitpoint).await.unwrap();
    assert_eq!([vote(&a, "finance", "approved").await, vote(&a, "risk", "rejected").await], ["ok"; 2]);
    let found = lines(&world, ListAudit::default()).await;
    assert_eq!(found[0], format!("read_waitpoint_token | {waitpoint}"));
    for (line, word) in [(1, "vote=approved"), (2, "vote=rejected"), (2, "at=risk"), (2, "\"head of risk\"")] {
        assert!(found[line].contains(word), "{found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_viewer_learns_who_has_cancelled_alone_with_a_flow_or_in_bulk() {
    let world = World::new().await;
    let key = async |name| world.key(CreateApiKey::new(name, Role::Operator)).await;
    let (ann, bob, cy) = (key("ann").await, key("bob").await, key("cy").await);
    ann.submit_flow(flow(flow_id(0), "a", vec![create(id(2), "a", "mail")])).await.unwrap();
    ann.create_executions([1, 3, 4].map(|number| create(id(number), "a", "mail")).into()).await.unwrap();
    for (number, by) in [(1, &ann as &dyn Engine), (1, &bob), (4, &*world.engine)] {
        ending::cancel(id(number)).run(by).await.unwrap();
    }
    let cancel = args!(CancelFlow, {"flow_id": flow_id(0), "reason": "", "cancellation_policy": "cancel_all"});
    bob.cancel_flow(cancel, CancelWait::Indefinite).await.unwrap();
    let job = cy.start_bulk(args!(StartBulk, {"action": "cancel", "filter": {"lane": "mail"}})).await.unwrap().bulk_id;
    settle().await;
    assert!(lines(&world, args!(ListAudit, {"target": job})).await[0].contains("filter=(lane=mail)"));

    let viewer = world.key(CreateApiKey::new("viewer", Role::Viewer)).await;
    for (number, expected) in (1..).zip([Some("ann"), Some("bob"), Some("cy"), None]) {
        assert_eq!(viewer.cancelled_by(id(number)).await.unwrap().as_deref(), expected);
    }
    assert_eq!(world.tenant("b").await.cancelled_by(id(1)).await, Ok(None));
}
