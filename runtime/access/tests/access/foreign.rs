//! Foreign ids, namespaces and lanes inside other arguments, and ids that return.

use crate::scopes::wait_for;
use crate::world::*;
use leasehold_contract::BulkFilter;
use leasehold_contract::*;
use leasehold_core::handle::{BackendTag, HandleKind};
use leasehold_core::ids::{BulkId, WorkerId, WorkerInstanceId};
use leasehold_core::record::SuspensionReason;
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::suspension::{ResumeCondition, WaitpointBinding};
use leasehold_generators::{Call, ending};
use uuid::Uuid;

#[tokio::test(start_paused = true)]
async fn a_foreign_id_gets_the_answer_that_the_engine_gives_for_an_unknown_one() {
    let (busy, empty) = (World::new().await, World::new().await);
    let (a, b) = (busy.tenant("a").await, busy.tenant("b").await);
    b.submit_flow(flow(flow_id(0), "b", vec![create(id(1), "b", "b:mail")])).await.unwrap();
    let vote =
        DeliverApproval::new(id(1), lane("b:mail"), WaitpointName::Key("k".into()), Uuid::nil().into(), "yes", "");
    assert_eq!(a.deliver_approval_signal(vote.clone()).await, empty.engine.deliver_approval_signal(vote).await);
    for call in [
        Call::ReadExecutionContext(id(1)),
        Call::ReadExecutionStatus(id(1)),
        Call::ReadExecCoreFields(id(1).home(), id(1), vec!["namespace".to_owned()]),
        Call::CompareExecution(id(1), create(id(1), "a", "a:mail")),
        Call::EvaluateFlowEligibility(id(1)),
        ReadStream::new(id(1), 0).into(),
        PromoteDelayed { execution_id: id(1) }.into(),
        ending::cancel(id(1)),
        Call::DescribeFlow(flow_id(0)),
        Call::ListFlowMembers(flow_id(0), None, 10),
        Call::AddExecutionToFlow(flow_id(0), id(1)),
        Call::ListRecentFlows(Some(flow_id(0)), 10),
    ] {
        let (foreign, unknown) = (call.clone().run(&a).await, call.clone().run(&*empty.engine).await);
        assert_eq!(format!("{foreign:?}"), format!("{unknown:?}"), "{call:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_create_of_many_has_its_own_verdict() {
    let world = World::new().await;
    let mut key = confined("a");
    key.lanes = vec![lane("mail")];
    let a = world.key(key).await;
    world.engine.create_execution(create(id(9), "b", "b:mail")).await.unwrap();
    let items = [
        (create(id(1), "b", "a:mail"), "namespace_refused"),
        (create(id(2), "a", "a:mail"), "ok"),
        (create(id(3), "a", "b:mail"), "lane_refused"),
        (create(id(9), "a", "a:mail"), "id_taken"),
        (create(id(4), "a", "mail"), "ok"),
        (create(id(5), "a", "video"), "lane_refused"),
        (create(id(6), "a", "ab:mail"), "lane_refused"),
    ];
    let outcomes = a.create_executions(items.iter().map(|item| item.0.clone()).collect()).await.unwrap();
    assert_eq!(outcomes.len(), items.len());
    for ((args, expected), outcome) in items.into_iter().zip(outcomes) {
        let stored = world.engine.read_execution_state(args.execution_id).await.unwrap();
        assert_eq!(stored.is_some(), ["ok", "id_taken"].contains(&expected));
        assert_eq!((code(outcome), code(a.create_execution(args).await)), (expected, expected));
    }
}

#[tokio::test(start_paused = true)]
async fn a_flow_takes_nothing_foreign() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    world.engine.submit_flow(flow(flow_id(9), "b", vec![create(id(8), "b", "b:mail")])).await.unwrap();
    world.engine.create_execution(create(id(9), "b", "b:mail")).await.unwrap();
    for (spec, expected) in [
        (flow(flow_id(0), "b", vec![create(id(1), "b", "a:mail")]), "namespace_refused"),
        (flow(flow_id(0), "a", vec![create(id(1), "a", "a:mail"), create(id(2), "a", "b:mail")]), "lane_refused"),
        (flow(flow_id(0), "a", vec![create(id(9), "a", "a:mail")]), "id_taken"),
        (flow(flow_id(9), "a", vec![create(id(1), "a", "a:mail")]), "id_taken"),
    ] {
        assert_eq!(code(a.submit_flow(spec).await), expected);
    }
    assert_eq!(code(a.create_flow(flow_id(9), "chain".into(), namespace("a")).await), "id_taken");
    assert_eq!(code(a.create_flow(flow_id(1), "chain".into(), namespace("b")).await), "namespace_refused");
    a.create_flow(flow_id(1), "chain".into(), namespace("a")).await.unwrap();
    a.create_execution(create(id(1), "a", "a:mail")).await.unwrap();
    assert_eq!(code(a.add_execution_to_flow(flow_id(1), id(9)).await), "execution_not_found");
    assert_eq!(code(a.add_execution_to_flow(flow_id(9), id(1)).await), "flow_not_found");
    assert_eq!(code(a.add_execution_to_flow(flow_id(1), id(1)).await), "ok");
    let listed = a.list_recent_flows(None, 10).await.unwrap().flows;
    assert_eq!(listed.iter().map(|one| one.flow_id).collect::<Vec<_>>(), [flow_id(1)]);
    assert_eq!(a.list_recent_flows_of(&namespace("a"), None, 10).await.unwrap().flows, listed);
    assert_eq!(a.list_recent_flows_of(&namespace("b"), None, 10).await, Ok(RecentFlowPage::default()));
    assert_eq!(a.get_flow_namespace(flow_id(1)).await, Ok(Some(namespace("a"))));
    assert_eq!(a.get_flow_namespace(flow_id(9)).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn a_child_and_an_undo_stay_in_the_namespace_and_its_lanes() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    let (own, _) = running(&a, create(id(1), "a", "a:mail")).await;
    let mut astray = ChildRequest::new("work");
    astray.lane_id = Some(lane("b:mail"));
    for entry in [spawn(astray.clone()), undoable(astray)] {
        assert_eq!(code(a.write_steps(write(&own, vec![entry])).await), "lane_refused");
    }
    assert_eq!(code(a.write_steps(write(&own, vec![spawn(ChildRequest::new("work"))])).await), "ok");

    // The platform puts work of its own into a lane of `a`.
    world.engine.create_execution(create(id(2), "platform", "a:hooks")).await.unwrap();
    let given = a.poll_tasks(poll("a:hooks")).await.unwrap().remove(0).claimed;
    for entry in [spawn(ChildRequest::new("work")), undoable(ChildRequest::new("work"))] {
        assert_eq!(code(a.write_steps(write(&given, vec![entry])).await), "namespace_refused");
    }
    a.write_steps(write(&given, vec![NewEntry::named(EntryKind::Result, "step")])).await.unwrap();
    assert_eq!(a.list_steps(ListSteps::new(id(2))).await.unwrap().items.len(), 1);
    assert_eq!(code(ending::cancel(id(2)).run(&a).await), "execution_not_found");
    assert_eq!(code(a.complete(&given.handle(BackendTag::Memory), None).await), "ok");
}

#[tokio::test(start_paused = true)]
async fn a_schedule_stays_in_the_namespace_and_its_lanes() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    b.put_schedule(schedule("b:mail")).await.unwrap();
    let (mut elsewhere, mut of_flow, mut without_lane) = (schedule("a:mail"), schedule("b:mail"), schedule("a:mail"));
    elsewhere.namespace = Some(namespace("b"));
    let member = ScheduledMember::new("one", of_flow.execution.take().unwrap());
    of_flow.flow = Some(ScheduledFlow::new("chain", vec![member]));
    without_lane.execution = Some(ScheduledExecution::new("work"));
    for (args, expected) in [
        (elsewhere, "namespace_refused"),
        (schedule("b:mail"), "lane_refused"),
        (of_flow, "lane_refused"),
        (without_lane, "lane_refused"),
    ] {
        assert_eq!(code(a.declare_schedules(DeclareSchedules::new("app", vec![args.clone()])).await), expected);
        assert_eq!(code(a.put_schedule(args).await), expected);
    }
    assert_eq!(a.list_schedules(ListSchedules::default()).await.unwrap().items, []);
    assert_eq!(a.delete_schedule(DeleteSchedule::new("nightly")).await.unwrap().outcome, ScheduleOutcome::NotFound);
    let mut trigger = TriggerSchedule::new("nightly");
    let run = b.trigger_schedule(trigger.clone()).await.unwrap().execution_id.unwrap();
    assert_eq!(world.engine.get_execution_namespace(run).await, Ok(Some(namespace("b"))));
    trigger.namespace = Some(namespace("b"));
    assert_eq!(code(a.trigger_schedule(trigger).await), "namespace_refused");
}

#[tokio::test(start_paused = true)]
async fn a_bulk_job_reaches_only_its_namespace() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    a.create_execution(create(id(1), "a", "a:mail")).await.unwrap();
    b.create_execution(create(id(2), "b", "b:mail")).await.unwrap();
    world.advance(10).await;
    let empty = StartBulk::new(BulkAction::Cancel, BulkFilter::default());
    assert!(a.start_bulk(empty.clone()).await.unwrap_err().to_string().contains("at least one condition"));
    let (mut all, bulk_id) = (empty, BulkId::from(Uuid::from_u128(1)));
    (all.filter.state, all.bulk_id) = (Some("open".to_owned()), Some(bulk_id));
    a.start_bulk(all.clone()).await.unwrap();
    settle().await;
    assert_eq!(a.describe_bulk(DescribeBulk::new(bulk_id)).await.unwrap().changed, 1);
    assert_eq!(b.read_execution_state(id(2)).await, Ok(Some(PublicState::Waiting)));

    let unknown = Err(leasehold_core::bulk::unknown(bulk_id));
    assert_eq!(b.describe_bulk(DescribeBulk::new(bulk_id)).await, unknown);
    assert_eq!(b.cancel_bulk(CancelBulk::new(bulk_id)).await, unknown);
    assert_eq!(b.list_bulks(ListBulks::default()).await.unwrap().items, []);
    assert_eq!(code(b.start_bulk(all.clone()).await), "id_taken");
    all.filter.namespace = Some(namespace("a"));
    assert_eq!(code(b.start_bulk(all).await), "namespace_refused");
}

#[tokio::test(start_paused = true)]
async fn a_handle_built_by_hand_reaches_no_foreign_lease_and_none_in_a_shared_lane() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    // The node remembers the first lease, which must not serve `a`.
    let foreign = running(&b, create(id(1), "b", "b:mail")).await;
    let shared = running(&*world.engine, create(id(2), "a", "mail")).await;
    for ((claimed, handle), expected) in [(foreign, "execution_not_found"), (shared, "lane_refused")] {
        let mut forged = handle.decode(BackendTag::Memory).unwrap();
        forged.lane_id = lane("a:mail");
        let forged = Handle::encode(BackendTag::Memory, HandleKind::Fresh, &forged);
        assert_eq!(code(a.complete(&forged, None).await), expected);
        assert_eq!(code(a.cancel(&forged, "mine".into()).await), expected);
        assert_eq!(code(a.write_steps(write(&claimed, vec![NewEntry::new(EntryKind::Woke)])).await), expected);
        assert_eq!(world.engine.read_execution_state(claimed.execution_id).await, Ok(Some(PublicState::Active)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_gets_only_private_lanes_also_as_the_repeat_of_a_foreign_one() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    b.create_execution(create(id(1), "b", "b:mail")).await.unwrap();
    for from in ["b:mail", "mail"] {
        let both = PollTasks { lanes: vec![lane("a:mail"), lane(from)], ..poll(from) };
        assert_eq!(code(a.poll_tasks(both.clone()).await), "lane_refused");
        assert_eq!(code(a.poll_tasks(both).await), "lane_refused");
    }
    let repeated = |from| PollTasks { request_id: Some(Uuid::from_u128(1).into()), ..poll(from) };
    assert_eq!(b.poll_tasks(repeated("b:mail")).await.unwrap().len(), 1);
    assert_eq!(a.poll_tasks(repeated("a:mail")).await.unwrap().len(), 0);
    assert_eq!(b.poll_tasks(repeated("b:mail")).await.unwrap().len(), 1);
    b.create_execution(create(id(2), "b", "b:mail")).await.unwrap();
    let marked = leasehold_core::ids::PollId(1);
    let under = |request_id, from| PollTasks { request_id: Some(request_id), ..poll(from) };
    assert_eq!(b.poll_tasks(under(marked.first(), "b:mail")).await.unwrap().len(), 1);
    assert_eq!(a.poll_tasks(under(marked.repeat(), "a:mail")).await.unwrap().len(), 0);
    assert_eq!(b.poll_tasks(under(marked.repeat(), "b:mail")).await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_worker_shows_nothing_of_a_foreign_one_with_its_name() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    running(&b, create(id(1), "b", "b:mail")).await;
    running(&a, create(id(2), "a", "a:mail")).await;
    let instance = WorkerInstanceId::new("worker-1");
    let worker = |of| RegisterWorker::new(WorkerId::new("worker"), instance.clone(), vec![lane(of)]);
    assert_eq!(code(a.register_worker(worker("b:mail")).await), "lane_refused");
    assert_eq!(a.register_worker(worker("a:mail")).await, Ok(RegisterOutcome::Registered));
    assert_eq!(code(b.register_worker(worker("b:mail")).await), "id_taken");
    assert_eq!(b.mark_worker_dead(MarkWorkerDead::new(instance, "")).await, Ok(MarkDeadOutcome::NotRegistered));
    let listed = a.list_workers(ListWorkers::default()).await.unwrap().items.remove(0);
    assert_eq!((listed.busy, listed.running), (1, vec![id(2)]));
}

#[tokio::test(start_paused = true)]
async fn an_id_that_returns_in_another_namespace_is_foreign() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    let keyed = |id| CreateExecution { idempotency_key: Some("order".into()), ..create(id, "a", "a:mail") };
    let (_, old) = running(&a, keyed(id(1))).await;
    let token = world.access.read_token(a.caller(), id(1), None).await.unwrap();
    let mut unread = a.follow_execution(FollowExecution::new(id(1))).await.unwrap();
    a.complete(&old, None).await.unwrap();
    world.remove(id(1)).await;
    let (claimed, _) = running(&b, create(id(1), "b", "b:mail")).await;
    b.append_frame(AppendFrame::new(id(1), claimed.fence(), [Frame::new("of b")])).await.unwrap();

    assert_eq!(a.read_execution_state(id(1)).await, Ok(None));
    assert_eq!(code(a.renew(&old).await), "execution_not_found");
    assert_eq!(code(a.complete(&old, None).await), "execution_not_found");
    assert_eq!(code(a.create_execution(create(id(1), "a", "a:mail")).await), "id_taken");
    let mut by_key = FindExecution::new("order");
    by_key.namespace = Some(namespace("a"));
    assert_eq!(code(a.find_execution(by_key).await), "execution_not_found");
    assert_eq!(drain(&mut unread).await, [Err(EngineError::execution_not_found())]);
    assert_eq!(world.guard(&token.text).await.read_execution_state(id(1)).await, Ok(None));
    let replacing = CreateExecution { policy_json: Some(r#"{"on_duplicate":"replace"}"#.into()), ..keyed(id(2)) };
    a.create_execution(replacing).await.unwrap();
    assert_eq!(b.read_execution_state(id(1)).await, Ok(Some(PublicState::Active)));
}

#[tokio::test(start_paused = true)]
async fn counts_and_hints_cover_only_private_lanes() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    for (number, name) in (1..).zip(["a", "a9~", "a:", "a:mail", "a:video", "a;", "ab:mail", "b:mail"]) {
        world.engine.create_execution(create(id(number), "a", name)).await.unwrap();
    }
    let own = ["a:", "a:mail", "a:video"].map(lane);
    assert_eq!(a.list_lanes(None, 100).await.unwrap(), LanePage { lanes: own.to_vec(), next_cursor: None });
    let page = ReadStats { cursor: Some(lane("a:")), limit: Some(1), ..ReadStats::default() };
    let stats = a.read_stats(page).await.unwrap();
    assert_eq!((stats.total.runnable, stats.items.len(), stats.next), (3, 1, Some(lane("a:mail"))));

    let pause = |name| SetLaneState { lane_id: lane(name), state: LaneState::Paused, reason: Some("for b".into()) };
    assert_eq!(code(a.set_lane_state(pause("b:mail")).await), "lane_refused");
    assert_eq!(
        a.set_lane_state(pause("a:maid")).await.unwrap().warnings,
        ["the lane a:maid is new; check its spelling"]
    );
    for (number, name, is_shown) in [(1, "a", false), (4, "a:mail", true)] {
        world.engine.set_lane_state(pause(name)).await.unwrap();
        let blocker = a.explain_execution(ExplainExecution::new(id(number))).await.unwrap().blockers.remove(0);
        assert_eq!(blocker.cause, "lane_paused");
        assert_eq!((blocker.detail.contains("for b"), blocker.command.is_some()), (is_shown, is_shown));
    }
}

#[tokio::test(start_paused = true)]
async fn a_foreign_waitpoint_is_unknown_and_its_id_is_taken() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    let (_, foreign) = running(&b, create(id(1), "b", "b:mail")).await;
    let waitpoint_id = wait_for(&world, &foreign, &["k"], 1).await.primary.waitpoint_id;
    assert!(b.read_waitpoint_token(id(1).home(), waitpoint_id).await.unwrap().is_some());
    assert_eq!(a.read_waitpoint_token(id(1).home(), waitpoint_id).await, Ok(None));
    let (_, own) = running(&a, create(id(2), "a", "a:mail")).await;
    let pending = a.create_waitpoint(&own, "k".to_owned(), 60_000).await.unwrap().waitpoint_id;
    for (binding, expected) in [
        (WaitpointBinding::Fresh { waitpoint_id, waitpoint_key: "k".to_owned() }, "id_taken"),
        (WaitpointBinding::UsePending { waitpoint_id }, "waitpoint_not_found"),
        (WaitpointBinding::UsePending { waitpoint_id: pending }, "ok"),
    ] {
        let (condition, reason) = (ResumeCondition::OperatorOnly, SuspensionReason::WaitingForSignal);
        let args = SuspendArgs::new(Uuid::from_u128(2).into(), binding, condition, reason, world.now());
        assert_eq!(code(a.suspend(&own, args).await), expected);
    }
}
