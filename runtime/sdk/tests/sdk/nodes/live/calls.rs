//! Typed calls, their errors, late replies, deploys, and what an operator sees of them.

use super::{
    ACT, Done, FAIL, LATE, NOTE, PANIC, PUSH, Probe, SECOND, STOP, WORK, builder, done, key_on, probe, serve,
    serve_with,
};
use crate::engine::log::Log;
use crate::nodes::lifecycle::shut_down;
use crate::nodes::rig::{LEASE, Rig, pass};
use futures::StreamExt;
use leasehold_contract::{ListFindings, Stats};
use leasehold_sdk::live::{Later, Live, LiveError};
use leasehold_sdk::{ActorOptions, Address, HookError, Method};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

#[track_caller]
fn assert_not_run<T: std::fmt::Debug>(result: Result<T, LiveError>, code: &str, text: &str) {
    let error = result.unwrap_err();
    assert!(matches!(&error, LiveError::NotRun(cause) if cause.code() == code), "{error:?}");
    assert!(!error.may_have_run() && error.to_string().contains(text), "{error}");
}

#[tokio::test(start_paused = true)]
async fn results_errors_and_panics_are_the_same_from_every_node() {
    let (rig, log) = (Rig::start(2).await, Log::start());
    let (world, key) = (serve(&rig), key_on(&rig.nodes[1], "key"));
    for node in &rig.nodes {
        let probe = probe(node, &key);
        probe.tell(PUSH, 1).await.unwrap();
        assert_eq!(probe.ask(FAIL, ()).await, Err(LiveError::Failed("out of stock".into())));
        probe.tell(FAIL, ()).await.unwrap();
        assert_eq!(probe.ask(PUSH, 2).await.unwrap(), [1, 2]);

        let panicked = probe.ask(PANIC, ()).await.unwrap_err();
        assert_eq!(panicked, LiveError::Panicked(format!(r#"the actor "probe" with the key "{key}" panicked: a bug"#)));
        assert!(panicked.may_have_run());
    }
    assert_eq!(world.take(), ["start", "start"]);
    log.has(2, &["method failed", "out of stock", "method=\"fail\""]);
    log.has(2, &["panicked", "a bug"]);
}

#[tokio::test(start_paused = true)]
async fn the_handle_of_a_running_actor_outlives_that_instance() {
    let rig = Rig::start(1).await;
    let _world = serve(&rig);
    probe(&rig.nodes[0], "key").ask(PUSH, 1).await.unwrap();
    let handle = probe(&rig.nodes[0], "key");
    assert_eq!(handle.ask(PUSH, 2).await, Ok(vec![1, 2]));

    pass(2 * super::IDLE).await;
    handle.tell(PUSH, 3).await.unwrap();
    assert_eq!(handle.ask(PUSH, 4).await, Ok(vec![3, 4]));
    assert_eq!(handle.address().to_string(), "probe/key");
}

#[tokio::test(start_paused = true)]
async fn an_ask_waits_thirty_seconds_unless_it_has_its_own_timeout() {
    let rig = Rig::start(1).await;
    let (world, probe) = (serve(&rig), probe(&rig.nodes[0], "a"));
    let began = Instant::now();
    assert!(matches!(probe.ask(WORK, 40).await, Err(LiveError::Unknown(error)) if error.code() == "timeout"));
    assert_eq!(began.elapsed().as_secs(), 30);

    assert!(probe.ask(NOTE, "too late".into()).timeout(SECOND).await.is_err());
    probe.ask(WORK, 40).timeout(60 * SECOND).await.unwrap();
    assert_eq!(world.take(), ["start", "worked", "worked"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_the_next_owner_after_a_crash() {
    let rig = Rig::start(3).await;
    let (_world, key) = (serve(&rig), key_on(&rig.nodes[1], "key"));
    let probe = probe(&rig.nodes[0], &key);
    probe.ask(PUSH, 1).await.unwrap();
    rig.crash(1).await;
    pass(SECOND / 100).await;

    let crashed = Instant::now();
    assert_not_run(probe.ask(PUSH, 2).timeout(SECOND).await, "partition_unavailable", "did not run");
    probe.tell(PUSH, 3).await.unwrap();
    assert_eq!(probe.ask(PUSH, 4).await.unwrap(), [3, 4]);
    assert!(crashed.elapsed() < LEASE + 5 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn mistakes_are_named_at_once() {
    async fn ask_itself(me: &mut Live<Probe>, _: u32) -> Result<(), HookError> {
        Ok(me.client().live(me.address()).ask(PUSH, 1).await.map(drop)?)
    }
    let rig = Rig::start(1).await;
    let (world, node) = (serve_with(&rig, |builder| builder.method(ACT, ask_itself)), &rig.nodes[0]);
    let began = Instant::now();

    let unregistered = Method::<Probe>::new("forgotten");
    assert_not_run(probe(node, "a").ask(unregistered, ()).await, "invalid_input", r#"the method "forgotten""#);
    let mistyped = Method::<Probe, String>::new("push");
    assert_not_run(probe(node, "a").tell(mistyped, "one".into()).await, "invalid_input", "cannot decode");
    assert_not_run(probe(node, "").ask(PUSH, 1).await, "invalid_input", "key: must be 1 to 256 bytes");
    let foreign: Address<Probe> = serde_json::from_str(r#"{"name": "account", "key": "a"}"#).unwrap();
    assert_not_run(node.client.live(foreign).ask(PUSH, 1).await, "invalid_input", "account/a does not belong");
    assert!(probe(node, "a").ask(ACT, 0).await.unwrap_err().to_string().contains("cannot ask itself"));
    assert_eq!(began.elapsed().as_millis(), 0);

    let nothing = |_: &mut Live<Probe>, _: u32| done(());
    for (method, text) in
        [(ACT.holds_key(), "only durable"), (ACT.options(|child| child), "only durable"), (WORK, "twice")]
    {
        let error = builder(node, &world).method(method, nothing).start().unwrap_err();
        assert!(error.to_string().contains(text), "{error}");
    }

    world.fails_to_start.store(true, Ordering::SeqCst);
    assert_not_run(probe(node, "b").ask(PUSH, 1).await, "transport", "the database is down");
}

#[tokio::test(start_paused = true)]
async fn an_address_travels_in_a_message() {
    const REPORT_TO: Method<Probe, Address<Probe>> = Method::new("report_to");
    async fn report_to(me: &mut Live<Probe>, address: Address<Probe>) -> Result<(), LiveError> {
        me.client().live(address).tell(PUSH, 7).await
    }
    let rig = Rig::start(2).await;
    let _world = serve_with(&rig, |builder| builder.method(REPORT_TO, report_to));
    let [near, far] = [0, 1].map(|owner| probe(&rig.nodes[0], &key_on(&rig.nodes[owner], "key")));
    far.ask(REPORT_TO, near.address()).await.unwrap();
    assert_eq!(near.ask(PUSH, 8).await.unwrap(), [7, 8]);
}

#[tokio::test(start_paused = true)]
async fn an_old_owner_accepts_an_unused_optional_field_and_a_new_method_or_field_waits_for_the_deploy() {
    #[derive(Serialize, Deserialize)]
    struct Old {
        item: u32,
    }
    #[derive(Serialize, Deserialize)]
    struct New {
        item: u32,
        coupon: Option<String>,
    }
    const BUY: Method<Probe, New, u32> = Method::new("buy");
    let (rig, world) = (Rig::start(2).await, Arc::default());
    let new = builder(&rig.nodes[0], &world).method(BUY, |_: &mut Live<Probe>, _: New| done(0));
    new.method(ACT, |_: &mut Live<Probe>, _: u32| done(())).start().unwrap();
    let old_buy = |_: &mut Live<Probe>, old: Old| -> Done<u32> { done(old.item) };
    builder(&rig.nodes[1], &world).method(Method::<_, _, u32>::new("buy"), old_buy).start().unwrap();
    let probe = probe(&rig.nodes[0], &key_on(&rig.nodes[1], "key"));

    assert_eq!(probe.ask(BUY, New { item: 7, coupon: None }).await, Ok(7));
    let with_coupon = || probe.ask(BUY, New { item: 7, coupon: Some("half".into()) });
    assert_not_run(with_coupon().await, "invalid_input", "coupon");

    let deploy = async {
        pass(10 * SECOND).await;
        shut_down(&rig.nodes[1]).await;
    };
    assert_eq!(tokio::join!(probe.ask(ACT, 0), with_coupon(), deploy), (Ok(()), Ok(0), ()));
}

#[tokio::test(start_paused = true)]
async fn a_late_reply_blocks_nothing_has_its_own_bound_and_outlives_its_asker() {
    let (rig, mut options) = (Rig::start(2).await, ActorOptions::default());
    (options.laters, options.messages_max) = (2, 2);
    let world = serve_with(&rig, |builder| builder.options(options));
    let [probe, other] = ["a", "b"].map(|prefix| probe(&rig.nodes[0], &key_on(&rig.nodes[1], prefix)));

    let first = tokio::spawn(probe.ask(LATE, 200).timeout(300 * SECOND));
    let impatient = tokio::spawn(probe.ask(LATE, 10).timeout(5 * SECOND));
    pass(SECOND).await;
    assert_not_run(probe.ask(LATE, 1).await, "resource_exhausted", "actor_laters");
    assert_eq!(probe.ask(PUSH, 1).await.unwrap(), [1]);
    assert_eq!(other.ask(LATE, 1).await, Ok(1));
    other.ask(STOP, ()).await.unwrap();
    assert!(impatient.await.unwrap().is_err());
    pass(6 * SECOND).await;
    assert_eq!(world.take(), ["start", "start", "replied", "stop", "replied"]);
    assert!(matches!(probe.ask(LATE, 13).await, Err(LiveError::Panicked(text)) if text.contains("unlucky")));

    assert_eq!(first.await.unwrap(), Ok(200));
    pass(119 * SECOND).await;
    assert_eq!(world.take(), ["replied"], "the idle time begins after the reply");
    pass(4 * SECOND).await;
    assert_eq!(world.take(), ["stop"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancellable_late_reply_ends_with_its_asker() {
    fn poll(me: &mut Live<Probe>, _: u32) -> Done<Later<()>> {
        let (feed, mut items) = futures::channel::mpsc::unbounded();
        me.world.feeds.lock().unwrap().push(feed);
        done(Later::cancellable(async move { items.next().await.map(drop).ok_or_else(|| "closed".into()) }))
    }
    let rig = Rig::start(2).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, poll));
    for owner in &rig.nodes {
        let asker = tokio::spawn(probe(&rig.nodes[0], &key_on(owner, "key")).ask(ACT, 0));
        pass(SECOND).await;
        assert_eq!(world.open_feeds(), 1);
        asker.abort();
        pass(SECOND).await;
        assert_eq!(world.open_feeds(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_reply_delays_neither_the_stop_hook_nor_the_next_owner_but_the_shutdown() {
    for nodes in [1, 2] {
        let rig = Rig::start(nodes).await;
        let (world, key) = (serve(&rig), key_on(&rig.nodes[0], "key"));
        let probe = probe(rig.nodes.last().unwrap(), &key);
        let asked = tokio::spawn(probe.ask(LATE, 20));
        pass(SECOND).await;

        let next_owner = async {
            pass(SECOND).await;
            probe.ask(PUSH, 1).await
        };
        let (pushed, ()) = tokio::join!(next_owner, shut_down(&rig.nodes[0]));
        assert_eq!(asked.await.unwrap(), Ok(20));
        assert!(pushed.is_ok(), "{pushed:?}");
        let events = world.take();
        assert_eq!(
            (&events[..3], events.last().unwrap().as_str()),
            (&["start", "stop", "start"].map(String::from)[..], "replied")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_stops_itself_leaves_its_queued_messages_to_a_new_instance() {
    let rig = Rig::start(1).await;
    let (world, probe) = (serve(&rig), probe(&rig.nodes[0], "a"));
    probe.tell(PUSH, 1).await.unwrap();
    probe.tell(STOP, ()).await.unwrap();
    assert_eq!(probe.ask(PUSH, 2).await.unwrap(), [2]);
    probe.ask(STOP, ()).await.unwrap();
    pass(10 * SECOND).await;
    assert_eq!(world.take(), ["start", "stop", "start", "stop"]);
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_keeps_telling_itself_does_not_hold_up_a_shutdown() {
    async fn again(me: &mut Live<Probe>, _: u32) -> Result<(), LiveError> {
        pass(SECOND / 10).await;
        me.client().live(me.address()).tell(ACT, 0).await
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, again));
    probe(&rig.nodes[0], "a").tell(ACT, 0).await.unwrap();

    let began = Instant::now();
    shut_down(&rig.nodes[0]).await;
    // A shutdown gives all messages a quarter of its grace period of 30 seconds, before it hands over.
    assert!(began.elapsed() < 10 * SECOND, "{:?}", began.elapsed());
    assert_eq!(world.count("stop"), 1);
}

#[tokio::test(start_paused = true)]
async fn an_operator_sees_a_hung_call_from_any_node() {
    let (rig, log) = (Rig::start(2).await, Log::start());
    let (_world, key) = (serve(&rig), key_on(&rig.nodes[1], "key"));
    let probe = probe(&rig.nodes[0], &key);
    assert!(probe.ask(PANIC, ()).await.is_err());
    probe.tell(WORK, 100).await.unwrap();
    probe.tell(PUSH, 1).await.unwrap();
    let hung = async || {
        let findings = rig.nodes[0].engine.list_findings(ListFindings::default()).await.unwrap().items;
        findings
            .into_iter()
            .filter(|found| found.code == "live_actor_hung")
            .map(|found| found.summary)
            .collect::<Vec<_>>()
    };

    pass(29 * SECOND).await;
    assert!(hung().await.is_empty());
    pass(20 * SECOND).await;
    let summaries = hung().await;
    let expected = format!(r#"The live actor "probe" with the key "{key}" has run "work" for 4"#);
    assert!(summaries.len() == 1 && summaries[0].starts_with(&expected), "{summaries:?}");
    let metrics = rig.nodes[1].engine.metrics().await;
    for (name, value) in [("live_actors", 1), ("live_actor_messages", 2), ("live_actor_panics_total", 1)] {
        assert!(metrics.contains(&format!("leasehold_{name}{{kind=\"probe\"}} {value}\n")), "{name}");
    }

    pass(60 * SECOND).await;
    assert!(hung().await.is_empty());
    log.has(1, &["has run for 30 seconds", "method=\"work\"", &key]);
}
