//! Keys, cookies, read tokens and the proxy: who gets in, at what cost, and for how long.

use crate::world::*;
use leasehold_access::{Access, Caller, CallerKind, Grant, LOGIN_TTL, Proxy, Scope};
use leasehold_contract::*;
use leasehold_generators::Call;
use std::time::Duration;

async fn resolved(access: &Access, bearer: &str) -> &'static str {
    code(access.resolve(Some(bearer.as_bytes()), None).await)
}

fn unknown_key(number: u64) -> String {
    ApiKeySecret::new(ApiKeyId(number), [1; 32]).reveal().to_owned()
}

/// Runs the life of an execution, and returns the number of records that the store has read for it.
async fn reads_of_a_life(world: &World, engine: &dyn Engine, number: u128) -> u64 {
    let before = world.backend.records_read();
    let (_, handle) = running(engine, create(id(number), "a", "a:mail")).await;
    engine.renew(&handle).await.unwrap();
    engine.complete(&handle, None).await.unwrap();
    settle().await;
    world.backend.records_read() - before
}

#[tokio::test(start_paused = true)]
async fn the_root_key_costs_no_read_and_neither_does_the_work_of_a_confined_key() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    reads_of_a_life(&world, &*world.engine, 1).await;
    let plain = reads_of_a_life(&world, &*world.engine, 2).await;
    world.keys.reads();
    let before = world.backend.records_read();
    world.keys.set(Health::Failing);
    let root = world.guard(ROOT).await;
    assert_eq!(world.backend.records_read(), before);
    assert_eq!(reads_of_a_life(&world, &root, 3).await, plain);
    assert_eq!(reads_of_a_life(&world, &a, 4).await, plain);
    assert_eq!(world.keys.reads(), 0);
    let mut by_id = Vec::new();
    for engine in [&*world.engine, &root, &a] {
        let before = world.backend.records_read();
        engine.read_execution_state(id(1)).await.unwrap();
        by_id.push(world.backend.records_read() - before);
    }
    assert_eq!(by_id, [1, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_key_is_read_once_in_five_seconds_and_only_when_it_is_used() {
    let world = World::new().await;
    let (secret, access) = (world.secret(confined("a")).await, &world.access);
    let all = futures::future::join_all((0..50).map(|_| resolved(access, &secret))).await;
    assert_eq!((all, world.keys.reads()), (vec!["ok"; 50], 1));
    let wrong = format!("{}{}", &secret[..20], "0".repeat(64));
    for bearer in [&*wrong, "", "lh_", &ROOT[1..]] {
        assert_eq!(resolved(access, bearer).await, "unauthorized");
    }
    settle().await;
    assert!(world.engine.revoke_api_key(RevokeApiKey::new("a")).await.unwrap().last_used_at.is_some());
    world.advance(4999).await;
    assert_eq!((resolved(access, &secret).await, world.keys.reads()), ("ok", 0));
    world.advance(1).await;
    assert_eq!((resolved(access, &secret).await, world.keys.reads()), ("unauthorized", 1));
    world.advance(600_000).await;
    assert_eq!(world.keys.reads(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_new_secret_works_at_once_and_a_wrong_one_costs_ten_reads_a_second_and_keeps_no_other_key_out() {
    let world = World::new().await;
    let (old, access) = (world.secret(confined("a")).await, &world.access);
    assert_eq!(resolved(access, &old).await, "ok");
    let new = world.engine.rotate_api_key(RotateApiKey::new("a")).await.unwrap().secret;
    world.advance(1000).await;
    world.keys.reads();
    let all = futures::future::join_all((0..50).map(|_| resolved(access, new.reveal()))).await;
    assert_eq!((all, world.keys.reads()), (vec!["ok"; 50], 1));

    world.advance(1000).await;
    let wrong = format!("{}{}", &old[..20], "0".repeat(64));
    let mut calls = Vec::new();
    for number in 0..100 {
        let (node, wrong) = (access.clone(), wrong.clone());
        calls.push(tokio::spawn(async move { resolved(&node, &wrong).await }));
        world.advance(10).await;
        if number % 10 == 0 {
            assert_eq!(resolved(access, &world.secret(confined(&format!("b{number}"))).await).await, "ok");
        }
    }
    world.advance(100).await;
    assert_eq!(futures::future::try_join_all(calls).await.unwrap(), ["unauthorized"; 100]);
    assert_eq!((resolved(access, &old).await, world.keys.reads()), ("ok", 11 + 10));
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_token_issues_no_key() {
    let world = World::new().await;
    world.secret(confined("a")).await;
    let open = world.other_access(|options| options.token = None).guard(Caller::anybody());
    assert_eq!(code(open.create_api_key(confined("b")).await), "invalid_input");
    assert_eq!(code(open.rotate_api_key(RotateApiKey::new("a")).await), "invalid_input");
    assert_eq!(code(open.revoke_api_key(RevokeApiKey::new("a")).await), "ok");
}

#[tokio::test(start_paused = true)]
async fn while_the_store_is_away_a_known_key_lasts_a_minute_and_none_is_called_wrong() {
    let world = World::new().await;
    let (known, unused) = (world.secret(confined("a")).await, world.secret(confined("b")).await);
    let access = &world.access;
    assert_eq!(resolved(access, &known).await, "ok");
    world.keys.set(Health::Failing);
    assert_eq!(resolved(access, &unused).await, "transport");
    world.advance(59_999).await;
    world.keys.reads();
    assert_eq!((resolved(access, &known).await, resolved(access, &known).await, world.keys.reads()), ("ok", "ok", 1));
    world.advance(1).await;
    assert!(access.resolve(Some(known.as_bytes()), None).await.unwrap_err().is_retryable());
    world.keys.set(Health::Well);
    world.advance(1000).await;
    assert_eq!((resolved(access, &known).await, resolved(access, &unused).await), ("ok", "ok"));

    world.keys.set(Health::Hanging);
    world.advance(5000).await;
    for (bearer, wait_ms, expected) in [(known, 2000, "ok"), (unknown_key(1), 10_000, "transport")] {
        let mut waiting = Box::pin(resolved(access, &bearer));
        assert_eq!(unless_stuck(&mut waiting).await, None);
        world.advance(wait_ms).await;
        assert_eq!(unless_stuck(waiting).await, Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_ids_cost_twenty_reads_a_second_and_keep_no_known_key_out() {
    let world = World::new().await;
    let (secret, access) = (world.secret(confined("a")).await, &world.access);
    assert_eq!(resolved(access, &secret).await, "ok");
    world.advance(600_000).await;
    for second in 0..12 {
        world.keys.reads();
        for number in 0..100 {
            let expected = if number < 20 { "unauthorized" } else { "transport" };
            assert_eq!(resolved(access, &unknown_key(second * 100 + number)).await, expected);
        }
        assert_eq!(world.keys.reads(), 20);
        assert_eq!(resolved(access, &secret).await, "ok");
        world.advance(1000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn feeds_and_long_calls_end_five_seconds_after_the_last_read_of_a_revoked_key() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    running(&a, create(id(1), "a", "a:mail")).await;
    world.advance(3000).await;
    let minute = Duration::from_secs(60);
    let mut tail = TailStream::new(id(1), 0);
    tail.block_ms = Some(30_000);
    let calls = [
        Call::PollTasks(PollTasks { max_wait: minute, ..poll("a:video") }),
        Call::WaitTerminal(id(1), minute),
        DescribeLane::new(lane("a:mail"), Some(20_000)).into(),
        tail.into(),
    ];
    let mut waits = calls.map(|call| Box::pin(call.run(&a)));
    let mut events = a.subscribe_events(Subscribe::default()).await.unwrap();
    let mut output = a.follow_execution(FollowExecution::new(id(1))).await.unwrap();
    world.engine.revoke_api_key(RevokeApiKey::new("a")).await.unwrap();
    world.advance(1999).await;
    for wait in &mut waits {
        assert!(unless_stuck(wait).await.is_none());
    }
    assert!(drain(&mut events).await.iter().all(Result::is_ok) && drain(&mut output).await.is_empty());
    world.advance(1).await;
    // An event that is ready does not overtake the check.
    world.engine.create_execution(create(id(2), "a", "a:mail")).await.unwrap();
    world.engine.poll_tasks(poll("a:mail")).await.unwrap();
    for wait in waits {
        assert_eq!(unless_stuck(wait).await.map(code), Some("unauthorized"));
    }
    assert_eq!(drain(&mut events).await.into_iter().map(code).collect::<Vec<_>>(), ["unauthorized"]);
    assert_eq!(drain(&mut output).await.into_iter().map(code).collect::<Vec<_>>(), ["unauthorized"]);
}

#[tokio::test(start_paused = true)]
async fn a_cookie_holds_at_every_node_until_its_time_its_secret_or_the_root_token_ends() {
    let world = World::new().await;
    let (secret, other) = (world.secret(confined("a")).await, world.other_access(|_| {}));
    let of_key = world.access.login(&format!("\u{feff}{secret}\r\n"), None).await.unwrap().text;
    let of_root = world.access.login(ROOT, None).await.unwrap().text;
    let holder = async |access: &Access, cookie: &str| code(access.resolve_cookie(cookie, None).await);
    assert_eq!(
        other.resolve_cookie(&of_key, None).await.unwrap().rights(),
        world.guard(&secret).await.caller().rights()
    );
    assert_ne!(
        other.resolve_cookie(&of_root, None).await.unwrap().rights(),
        world.guard(&secret).await.caller().rights()
    );
    assert_eq!(resolved(&other, &of_root).await, "unauthorized");
    for place in 0..of_key.len() {
        let mut forged = of_key.clone();
        forged.replace_range(place..=place, if &of_key[place..=place] == "1" { "2" } else { "1" });
        assert_eq!(holder(&other, &forged).await, "unauthorized", "{forged}");
    }
    let changed = world.other_access(|options| options.token = Some("another".to_owned()));
    assert_eq!((holder(&changed, &of_root).await, holder(&changed, &of_key).await), ("unauthorized", "ok"));

    let mut rotation = RotateApiKey::new("a");
    rotation.grace_ms = Some(0);
    world.engine.rotate_api_key(rotation).await.unwrap();
    world.advance(LOGIN_TTL.as_millis() as u64 - 1).await;
    assert_eq!((holder(&other, &of_root).await, holder(&other, &of_key).await), ("ok", "unauthorized"));
    world.advance(1).await;
    assert_eq!(holder(&other, &of_root).await, "unauthorized");
}

#[tokio::test(start_paused = true)]
async fn a_read_token_opens_one_execution_until_its_time_or_its_key_ends() {
    let world = World::new().await;
    let (a, access) = (world.tenant("a").await, &world.access);
    running(&a, create(id(1), "a", "a:mail")).await;
    running(&a, create(id(2), "a", "a:mail")).await;
    let (b, viewer) = (world.tenant("b").await, world.key(CreateApiKey::new("viewer", Role::Viewer)).await);
    let issued = async |caller: &Caller, ms| access.read_token(caller, id(1), Some(Duration::from_millis(ms))).await;
    let (brief, long) = (issued(a.caller(), 1500).await.unwrap().text, issued(a.caller(), 60_000).await.unwrap().text);
    let reader = world.guard(&brief).await;
    for (caller, ms, expected) in [
        (&b, 1000, "execution_not_found"),
        (&viewer, 1000, "scope_missing"),
        (&reader, 1000, "scope_missing"),
        (&a, 999, "invalid_input"),
        (&a, 86_400_001, "invalid_input"),
    ] {
        assert_eq!(code(issued(caller.caller(), ms).await), expected);
    }
    assert_eq!(leasehold_operations::all().filter(|row| reader.caller().may(row)).count(), 6);
    assert!(reader.read_execution_state(id(1)).await.unwrap().is_some());
    assert_eq!(code(reader.read_execution_state(id(2)).await), "scope_missing");
    assert_eq!(code(reader.clone().behind_route().read_execution_info(id(1)).await), "scope_missing");
    assert_eq!(code(access.resolve_cookie(&brief.replace("lhr_", "lhc_"), None).await), "unauthorized");

    let mut output = reader.follow_execution(FollowExecution::new(id(1))).await.unwrap();
    world.advance(1499).await;
    assert_eq!(drain(&mut output).await, []);
    world.advance(1).await;
    assert_eq!(drain(&mut output).await.into_iter().map(code).collect::<Vec<_>>(), ["token_expired"]);
    assert_eq!((resolved(access, &brief).await, resolved(access, &long).await), ("token_expired", "ok"));
    world.engine.revoke_api_key(RevokeApiKey::new("a")).await.unwrap();
    world.advance(5000).await;
    assert_eq!(resolved(access, &long).await, "unauthorized");
}

#[tokio::test(start_paused = true)]
async fn without_a_token_keys_are_ignored_and_its_read_tokens_end_when_one_is_set() {
    let world = World::new().await;
    let (secret, open) = (world.secret(confined("a")).await, world.other_access(|options| options.token = None));
    let anybody = open.resolve(Some(secret.as_bytes()), None).await.unwrap();
    assert_eq!((anybody.kind(), world.keys.reads()), (CallerKind::Anybody, 0));
    world.engine.create_execution(create(id(1), "a", "mail")).await.unwrap();
    let token = open.read_token(&anybody, id(1), None).await.unwrap().text;
    assert_eq!(open.resolve(Some(token.as_bytes()), None).await.unwrap().kind(), CallerKind::ReadToken);
    assert_eq!(resolved(&world.access, &token).await, "unauthorized");
}

#[tokio::test(start_paused = true)]
async fn only_the_proxy_names_people_and_only_grants_give_them_access() {
    let world = World::new().await;
    let access = world.other_access(|options| {
        options.proxy = Proxy::new(&["10.0.0.0/8".to_owned(), "::1".to_owned()], "X-User", "X-Groups").ok();
        let grants = [("shop", "operator", Some("shop")), ("staff", "viewer", None), ("bank", "admin", Some("bank"))];
        options.grants = grants.map(|(group, role, namespace)| Grant::new(group, role, namespace).unwrap()).into();
    });
    let person = |peer: &str, users: &[&str], groups: &[&str]| {
        let [users, groups] = [users, groups].map(|values| values.iter().map(|one| one.as_bytes()).collect::<Vec<_>>());
        access.resolve_proxy(peer.parse().ok(), &users, &groups)
    };
    let ann = person("::ffff:10.1.2.3", &[" ann "], &["bank, staff,shop"]).unwrap().unwrap();
    assert_eq!((ann.name(), ann.namespace()), ("ann", Some(&namespace("shop"))));
    assert!(ann.has(Scope::Operate) && !ann.has(Scope::Admin));
    let bob = person("::1", &["bob"], &["staff,bank"]).unwrap().unwrap();
    assert_eq!((bob.scopes(), bob.namespace()), (vec![Scope::Read], None));
    for (peer, users) in [("192.0.2.1", &["ann"][..]), ("no peer", &["ann"]), ("::1", &[]), ("::1", &[""])] {
        assert!(person(peer, users, &["shop"]).unwrap().is_none());
    }
    for (users, groups, expected) in [
        (&["eve", "ann"][..], &["shop"][..], "unauthorized"),
        (&["ann"], &["shop", "staff"], "unauthorized"),
        (&["Root"], &["shop"], "unauthorized"),
        (&["ann"], &["Shop,shopping"], "no_grant"),
        (&["ann"], &[], "no_grant"),
    ] {
        assert_eq!(code(person("::1", users, groups)), expected);
    }
    assert!(Proxy::new(&[], "a", "b").is_err() && Proxy::new(&["10.0.0.0/33".to_owned()], "a", "b").is_err());
    assert!(Grant::new("g", "boss", None).is_err() && Grant::new("g", "viewer", Some("a:b")).is_err());
}
