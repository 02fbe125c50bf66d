//! A confined key can neither call live actors nor see their states, and an ask needs `payloads`.

use crate::scopes::with_scopes;
use crate::world::*;
use leasehold_access::Scope;
use leasehold_contract::*;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_confined_key_is_refused_every_operation_and_an_ask_needs_payloads() {
    let world = World::new().await;
    let tenant = world.tenant("default").await;
    // The engine refuses the empty key, so `invalid_input` shows that a call has passed the guard.
    let tell = CallLiveActor::new("room", "", "say");
    let codes = [
        code(tenant.list_live_actors(ListLiveActors::default()).await),
        code(tenant.describe_live_actor(DescribeLiveActor::new("room", "lobby")).await),
        code(tenant.stop_live_actor(StopLiveActor::new("room", "lobby")).await),
        code(tenant.call_live_actor(tell.clone()).await),
    ];
    assert_eq!(codes, ["namespace_refused"; 4]);

    let ask = tell.clone().asking(Duration::from_secs(1));
    let sender = with_scopes(&world, "sender", &[Scope::Submit]).await;
    let asker = with_scopes(&world, "asker", &[Scope::Submit, Scope::Payloads]).await;
    assert_eq!(code(sender.call_live_actor(tell).await), "invalid_input");
    assert_eq!(code(sender.call_live_actor(ask.clone()).await), "scope_missing");
    assert_eq!(code(asker.call_live_actor(ask).await), "invalid_input");
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_confined_to_the_default_namespace_sees_no_state_of_a_live_actor() {
    let world = World::new().await;
    let (tenant, root) = (world.tenant("default").await, world.guard(ROOT).await);
    let import = |name: &str, key: &str, is_live: bool| args!(ImportActors, {"items": [{"name": name, "key": key, "schema": 1, "state": {}, "is_live": is_live}]});
    for key in ["ann", "ben", "cy"] {
        assert_eq!(root.import_actors(import("player", key, true)).await.unwrap().created, 1);
    }
    assert_eq!(code(tenant.import_actors(import("default:cart", "1", true)).await), "namespace_refused");
    assert_eq!(tenant.import_actors(import("default:cart", "1", false)).await.unwrap().created, 1);

    let ann = ReadActor::new("player", "ann");
    assert!(root.read_actor(ann.clone()).await.unwrap().is_live);
    let token = world.access.actor_token(tenant.caller(), &ann, vec!["*".to_owned()], None).await.unwrap();
    for reader in [&tenant, &world.guard(&token.text).await] {
        assert_eq!(reader.read_actor(ann.clone()).await, Ok(ActorSnapshot::default()));
        let mut states = reader.watch_actor(WatchActor::new("player", "ann")).await.unwrap();
        assert_eq!(drain(&mut states).await, [Ok(ActorSnapshot::default())]);
    }
    let mailbox = tenant.describe_mailbox(DescribeMailbox::new("player", "ann")).await.unwrap();
    assert_eq!((mailbox.has_state, mailbox.is_live, mailbox.state_bytes), (false, false, None));
    assert_eq!(code(tenant.delete_actors(args!(DeleteActors, {"name": "player", "all": true})).await), "lane_refused");

    assert_eq!(root.export_actors(ExportActors::default()).await.unwrap().items.len(), 4);
    assert_eq!(tenant.export_actors(ExportActors::default()).await.unwrap().items.len(), 1);

    // A cursor holds the bytes of the last key that was read, here those of `ann`, `ben` or `cy`.
    let mut list = args!(ListActors, {"limit": 1});
    let mut names = Vec::new();
    loop {
        let page = tenant.list_actors(list.clone()).await.unwrap();
        names.extend(page.items.into_iter().map(|item| item.name));
        let Some(next) = page.next else { break };
        assert!([".97.110.110", ".98.101.110", ".99.121"].iter().all(|key| !next.ends_with(key)), "{next}");
        list.cursor = Some(next);
    }
    assert_eq!(names, ["default:cart"]);
}
