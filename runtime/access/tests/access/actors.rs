//! The read tokens of actors, the scopes that their results and tells need, and calls on many of them.

use crate::scopes::with_scopes;
use crate::world::*;
use leasehold_access::{Guarded, Scope};
use leasehold_contract::*;
use leasehold_core::capability::CapabilitySet;

#[tokio::test(start_paused = true)]
async fn a_token_shows_the_listed_fields_of_one_actor_until_it_expires() {
    let world = World::new().await;
    let (a, room) = (world.tenant("a").await, ReadActor::new("a:room", "größe.1"));
    let issue = async |by: &Guarded, fields: &[&str]| {
        let (room, fields) = (room.clone().in_namespace(namespace("a")), fields.iter().map(ToString::to_string));
        world.access.actor_token(by.caller(), &room, fields.collect(), None).await
    };
    let reader = world.guard(&issue(&a, &["board", "absent"]).await.unwrap().text).await;
    let mut states = reader.watch_actor(WatchActor::new(&room.name, &room.key)).await.unwrap();
    assert_eq!(drain(&mut states).await, [Ok(ActorSnapshot::default())]);
    let state = JsonText::new(r#"{"board":[1.10],"cards":"hidden"}"#).unwrap();
    let stored = a.put_actor(PutActor::new(&room.name, &room.key, state)).await.unwrap();
    let seen = reader.read_actor(room.clone()).await.unwrap();
    assert_eq!(seen.state, JsonText::new(r#"{"board":[1.10]}"#));
    world.advance(1000).await;
    assert_eq!(drain(&mut states).await, [Ok(seen)]);

    let of_root = world.guard(&issue(&world.guard(ROOT).await, &["*"]).await.unwrap().text).await;
    assert_eq!(of_root.read_actor(room.clone()).await.map(Into::into), Ok(stored));
    for other in
        [ReadActor::new("a:room", "2"), ReadActor::new("a:cart", &room.key), room.clone().in_namespace(namespace("b"))]
    {
        assert_eq!(code(of_root.read_actor(other).await), "scope_missing");
    }
    assert_eq!(leasehold_operations::all().filter(|row| of_root.caller().may(row)).count(), 2);
    for (by, fields, expected) in [
        (&a, &[][..], "invalid_input"),
        (&a, &["*", "board"], "invalid_input"),
        (&reader, &["*"], "scope_missing"),
        (&world.tenant("b").await, &["*"], "namespace_refused"),
    ] {
        assert_eq!(code(issue(by, fields).await), expected);
    }
    world.advance(900_000).await;
    assert_eq!(drain(&mut states).await.into_iter().map(code).collect::<Vec<_>>(), ["token_expired"]);
}

#[tokio::test(start_paused = true)]
async fn a_tell_needs_submit_and_the_result_of_an_ask_needs_payloads() {
    let world = World::new().await;
    let sender = with_scopes(&world, "sender", &[Scope::Submit]).await;
    let worker = with_scopes(&world, "worker", &[Scope::Work, Scope::Payloads]).await;
    let item = serde_json::json!({"method": "add", "ask": true, "idempotency_key": "1"});
    let ask = args!(SendToActor, {"name": "cart", "key": "ann", "items": [item]});
    sender.send_to_actor(ask.clone()).await.unwrap();
    let capabilities = CapabilitySet::parse_offered(["leasehold.actor.cart"]).unwrap();
    let front =
        worker.poll_tasks(PollTasks { capabilities, ..poll("leasehold.actors") }).await.unwrap().remove(0).claimed;
    for (tells, expected) in [(vec![ChildRequest::new("work")], "scope_missing"), (Vec::new(), "ok")] {
        let mut finish = FinishMessages::new(front.execution_id, front.fence(), None);
        finish.messages.push(args!(FinishedMessage, {"execution_id": front.execution_id, "result": 7, "tells": tells}));
        assert_eq!(code(worker.finish_messages(finish).await), expected);
    }
    for (caller, result) in [(sender, None), (world.guard(ROOT).await, JsonText::new("7"))] {
        assert_eq!(caller.send_to_actor(ask.clone()).await.unwrap().items.remove(0).unwrap().result, result);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tenant_imports_exports_deletes_and_erases_only_in_its_namespace_with_one_entry_a_call() {
    let world = World::new().await;
    let (a, root) = (world.tenant("a").await, world.guard(ROOT).await);
    let item = |namespace: &str, name: &str, key: u32| serde_json::json!({"namespace": namespace, "name": name, "key": key.to_string(), "schema": 1, "state": {"is": "MARKER"}});
    root.import_actors(args!(ImportActors, {"items": [item("b", "a:cart", 0), item("a", "cart", 0)]})).await.unwrap();
    for (last, expected) in [
        (item("b", "a:cart", 2), "namespace_refused"),
        (item("a", "cart", 2), "lane_refused"),
        (item("a", "a:cart", 2), "ok"),
    ] {
        assert_eq!(a.export_actors(ExportActors::default()).await.unwrap().items.len(), 1);
        assert_eq!(
            code(a.import_actors(args!(ImportActors, {"items": [item("a", "a:cart", 1), last]})).await),
            expected
        );
    }
    assert_eq!(code(a.delete_actors(args!(DeleteActors, {"name": "cart", "all": true})).await), "lane_refused");
    assert_eq!(a.delete_actors(args!(DeleteActors, {"name": "a:cart", "all": true})).await.unwrap().keys.len(), 2);
    assert_eq!(root.export_actors(ExportActors::default()).await.unwrap().items.len(), 2);

    let (_, handle) = running(&root, create(id(1), "b", "a:alpha")).await;
    root.complete(&handle, None).await.unwrap();
    for (caller, outcome) in [(&a, EraseOutcome::NotFound), (&root, EraseOutcome::Erased)] {
        assert_eq!(caller.erase_executions(EraseExecutions::new(vec![id(1)])).await.unwrap().items[0].outcome, outcome);
    }
    let audit = root.list_audit(ListAudit::default()).await.unwrap().items;
    let entries = |name| audit.iter().filter(|entry| entry.call.operation == name).count();
    assert_eq!(["import_actors", "delete_actors", "erase_executions"].map(entries), [4, 2, 2]);
    assert!(!format!("{audit:?}").contains("MARKER"));
}

#[tokio::test(start_paused = true)]
async fn a_tenant_erases_nothing_in_a_lane_that_it_may_not_use() {
    let world = World::new().await;
    let root = world.guard(ROOT).await;
    let mut key = confined("a");
    key.lanes = vec!["mail".parse().unwrap()];
    let tenant = world.key(key).await;
    for (number, namespace, lane) in [(1, "a", "a:own"), (2, "a", "mail"), (3, "b", "ledger"), (4, "a", "ledger")] {
        let (_, handle) = running(&root, create(id(number), namespace, lane)).await;
        root.complete(&handle, None).await.unwrap();
    }

    assert_eq!(code(tenant.erase_executions(EraseExecutions::new(vec![id(1), id(4)])).await), "lane_refused");
    let erased = tenant.erase_executions(EraseExecutions::new(vec![id(1), id(2), id(3)])).await.unwrap();
    let outcomes: Vec<_> = erased.items.iter().map(|item| item.outcome.as_str()).collect();
    assert_eq!(outcomes, ["erased", "erased", "not_found"]);
    let by_root = root.erase_executions(EraseExecutions::new(vec![id(4)])).await.unwrap();
    assert_eq!(by_root.items[0].outcome, EraseOutcome::Erased);
}
