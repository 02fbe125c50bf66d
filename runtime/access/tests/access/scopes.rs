//! Scopes that depend on the arguments, read-only servers, the audit, and votes.

use crate::world::*;
use leasehold_access::{Caller, Guarded, Scope, named};
use leasehold_contract::*;
use leasehold_core::record::{SuspendDetails, SuspensionReason};
use leasehold_core::state::PublicState;
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, WaitpointBinding};
use leasehold_generators::ending;
use uuid::Uuid;

/// Suspends an execution until it has `n` signals at these waitpoints.
pub async fn wait_for(world: &World, handle: &Handle, keys: &[&str], n: u32) -> SuspendDetails {
    let fresh = |(number, key): (u128, &&str)| WaitpointBinding::Fresh {
        waitpoint_id: Uuid::from_u128(number << 64 | world.now().0 as u128).into(),
        waitpoint_key: (*key).to_owned(),
    };
    let bindings: Vec<_> = (1..).zip(keys).map(fresh).collect();
    let waitpoints = keys.iter().map(|key| (*key).to_owned()).collect();
    let count = CompositeBody::Count { n, count_kind: CountKind::DistinctSignals, matcher: None, waitpoints };
    let (condition, reason) = (ResumeCondition::Composite(count), SuspensionReason::WaitingForApproval);
    let args = SuspendArgs::new(Uuid::from_u128(1).into(), bindings[0].clone(), condition, reason, world.now());
    world
        .engine
        .suspend(handle, SuspendArgs { waitpoints: bindings, ..args }.with_subject("MARKER-subject"))
        .await
        .unwrap()
        .details()
        .clone()
}

pub async fn with_scopes(world: &World, name: &str, scopes: &[Scope]) -> Guarded {
    let mut key = CreateApiKey::default();
    (key.name, key.scopes) = (name.to_owned(), scopes.iter().copied().collect());
    world.key(key).await
}

#[tokio::test(start_paused = true)]
async fn an_end_without_a_fence_needs_operate_and_one_with_a_fence_needs_work() {
    let world = World::new().await;
    let worker = world.key(CreateApiKey::new("worker", Role::Worker)).await;
    let operator = world.key(CreateApiKey::new("operator", Role::Operator)).await;
    let (claimed, _) = running(&worker, create(id(1), "a", "mail")).await;
    let complete = |fence| CompleteExecution {
        execution_id: id(1),
        fence,
        attempt_index: None,
        result_payload: None,
        result_encoding: None,
        source: CommandSource::OperatorOverride,
    };
    let fail = FailExecution {
        execution_id: id(1),
        fence: FenceTriple::NONE,
        attempt_index: None,
        failure_reason: String::new(),
        failure_category: String::new(),
        failure_class: None,
        retry_policy_json: None,
        source: CommandSource::OperatorOverride,
    };
    assert_eq!(code(worker.fail_execution(fail).await), "scope_missing");
    let refusal = worker.complete_execution(complete(FenceTriple::NONE)).await.unwrap_err();
    assert!(leasehold_access::Denial::detail(&refusal).unwrap().contains("the scope operate"));
    assert_eq!(code(operator.complete_execution(complete(claimed.fence().into())).await), "scope_missing");
    assert_eq!(code(operator.complete_execution(complete(FenceTriple::NONE)).await), "ok");
}

#[tokio::test(start_paused = true)]
async fn children_need_submit_the_audit_needs_admin_and_further_reads_need_no_scope() {
    let world = World::new().await;
    let (claimed, _) = running(&*world.engine, create(id(1), "a", "mail")).await;
    let worker = with_scopes(&world, "worker", &[Scope::Work, Scope::Payloads]).await;
    for entry in [spawn(ChildRequest::new("work")), undoable(ChildRequest::new("work"))] {
        assert_eq!(code(worker.write_steps(write(&claimed, vec![entry])).await), "scope_missing");
    }
    assert_eq!(code(worker.read_current_attempt_index(id(1)).await), "scope_missing");
    let worker = worker.behind_route();
    assert_eq!(code(worker.read_current_attempt_index(id(1)).await), "ok");
    assert_eq!(code(worker.describe_execution(id(1)).await), "scope_missing");

    let audit = Subscribe { family: Some(EventFamily::Audit), ..Subscribe::default() };
    for (caller, expected) in [
        (world.key(CreateApiKey::new("operator", Role::Operator)).await, "scope_missing"),
        (world.tenant("a").await, "namespace_refused"),
        (with_scopes(&world, "auditor", &[Scope::Admin]).await, "ok"),
    ] {
        assert_eq!(code(caller.subscribe_events(audit.clone()).await), expected);
        assert_eq!(code(caller.list_api_keys(ListApiKeys::default()).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_only_server_refuses_every_change_also_to_the_root_key() {
    let world = World::new().await;
    let access = world.other_access(|options| options.read_only = true);
    let root = access.guard(Caller::root());
    for row in leasehold_operations::all() {
        assert_eq!(root.caller().may(row), row.reads, "{}", row.name);
    }
    assert_eq!(code(root.create_execution(create(id(1), "a", "mail")).await), "read_only");
    assert_eq!(root.read_execution_state(id(1)).await, Ok(None));
    let operator = Caller::person("ann", Vec::new(), "operator", None).unwrap().read_only();
    assert_eq!(code(access.admit(&operator, &[named("complete"), named("complete_execution")])), "read_only");
    assert_eq!(code(access.admit(&operator, &[named("complete")])), "scope_missing");
    assert_eq!(code(access.admit(&operator, &[])), "scope_missing");
}

#[tokio::test(start_paused = true)]
async fn the_audit_has_logins_cancels_and_operators_changes_and_precedes_each() {
    let world = World::new().await;
    let (secret, peer) = (world.secret(confined("a")).await, "192.0.2.7".parse().ok());
    let cookie = world.access.login(&secret, peer).await.unwrap();
    let a = world.access.guard(world.access.resolve_cookie(&cookie.text, peer).await.unwrap());
    let (_, handle) = running(&a, create(id(1), "a", "a:mail")).await;
    a.complete(&handle, None).await.unwrap();
    a.create_execution(create(id(2), "a", "a:mail")).await.unwrap();
    a.hold_execution(HoldExecution { execution_id: id(2), reason: None }).await.unwrap();
    ending::cancel(id(3)).run(&a).await.unwrap_err();
    let entries = world.engine.list_audit(ListAudit::default()).await.unwrap().items;
    let found: Vec<_> =
        entries.iter().map(|one| (&*one.call.operation, one.call.target.clone(), one.outcome.as_deref())).collect();
    let expected = [
        ("cancel_execution", Some(id(3).plain()), Some("execution_not_found")),
        ("hold_execution", Some(id(2).plain()), Some("ok")),
        ("login", None, Some("ok")),
    ];
    assert_eq!(found, expected);
    assert!(entries.iter().all(|one| one.call.caller == "a" && one.call.address.as_deref() == Some("192.0.2.7")));

    world.keys.set(Health::Failing);
    assert_eq!(code(ending::cancel(id(2)).run(&a).await), "timeout");
    assert_eq!(a.read_execution_state(id(2)).await, Ok(Some(PublicState::Waiting)));
    assert_eq!(code(ending::cancel(id(2)).run(&world.access.guard(Caller::anybody())).await), "ok");
}

#[tokio::test(start_paused = true)]
async fn a_person_votes_under_their_own_name_at_their_own_waitpoint_and_once() {
    let world = World::new().await;
    let person = |name, groups: &[&str]| {
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        world.access.guard(Caller::person(name, groups, "approver", Some("a")).unwrap()).for_pages()
    };
    let vote = async |voter: &Guarded, id, key: &str| {
        world.clock.advance(1);
        let (waitpoint, signal_id) = (WaitpointName::Key(key.to_owned()), Uuid::from_u128(world.now().0 as u128));
        let mut args = DeliverApproval::new(id, lane("a:mail"), waitpoint, signal_id.into(), "approved", signal_id);
        args.source_identity = "somebody else".to_owned();
        code(voter.deliver_approval_signal(args).await)
    };
    let voters = async |id| {
        let signals = world.engine.read_suspension(id).await.unwrap().unwrap().signals;
        signals.into_iter().map(|one| one.signal.source_identity).collect::<Vec<_>>()
    };
    let (ann, bob) = (person("ann", &["legal", "finance"]), person("bob", &[]));
    let (_, first) = running(&*world.engine, create(id(1), "a", "a:mail")).await;
    let (_, second) = running(&*world.engine, create(id(2), "a", "a:mail")).await;
    wait_for(&world, &first, &["legal", "finance", "bob"], 2).await;
    assert_eq!(vote(&bob, id(1), "legal").await, "vote_refused");
    assert_eq!(vote(&ann, id(1), "legal").await, "ok");
    assert_eq!(vote(&ann, id(1), "finance").await, "vote_refused");
    assert_eq!(vote(&bob, id(1), "bob").await, "ok");
    assert_eq!(voters(id(1)).await, ["ann", "bob"]);

    wait_for(&world, &second, &["anybody"], 3).await;
    let key = world.key(CreateApiKey::new("backend", Role::Approver)).await;
    assert_eq!(vote(&bob, id(2), "anybody").await, "ok");
    assert_eq!(vote(&bob, id(2), "anybody").await, "vote_refused");
    assert_eq!(vote(&key.clone().for_pages(), id(2), "anybody").await, "ok");
    assert_eq!(vote(&key, id(2), "anybody").await, "ok");
    assert_eq!(voters(id(2)).await, ["bob", "backend", "somebody else"]);
}

#[tokio::test(start_paused = true)]
async fn the_audit_calls_a_replay_by_its_name() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    let replay = ReplayExecution::new(id(1));
    assert_eq!(code(a.replay_execution(replay).await), "execution_not_found");
    assert_eq!(code(a.replay_steps(ReplaySteps::new(id(1), 1)).await), "execution_not_found");
    let audit = world.engine.list_audit(ListAudit::default()).await.unwrap().items;
    assert_eq!([&audit[0].call.operation, &audit[1].call.operation], ["replay_steps", "replay_execution"]);
}
