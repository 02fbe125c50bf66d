//! Topics and their subscribers.

use super::{ACT, Done, IDLE, PANIC, PUSH, PUSHED, Probe, SECOND, WORK, done, key_on, probe, serve, serve_with};
use crate::nodes::lifecycle::shut_down;
use crate::nodes::rig::{Rig, pass, soon};
use futures::{FutureExt, StreamExt};
use leasehold_sdk::live::{Live, Subscriber, Topic};
use std::sync::atomic::Ordering;

/// Returns what has arrived so far, with `None` for a gap.
async fn arrived(subscriber: &mut Subscriber<u32>) -> Vec<Option<u32>> {
    pass(SECOND).await;
    std::iter::from_fn(|| subscriber.next().now_or_never()).map(|item| item.unwrap().ok()).collect()
}

#[tokio::test(start_paused = true)]
async fn subscribers_on_all_nodes_get_the_items_of_their_key_and_topic_and_keep_the_actor_running() {
    let rig = Rig::start(2).await;
    let (world, key) = (serve(&rig), key_on(&rig.nodes[1], "key"));
    let mut subscribers = Vec::new();
    for node in [0, 0, 1] {
        subscribers.push(probe(&rig.nodes[node], &key).subscribe(PUSHED).await.unwrap());
    }
    let mut other_topic = probe(&rig.nodes[0], &key).subscribe(Topic::new("other")).await.unwrap();
    pass(3 * IDLE).await;
    assert_eq!(world.take(), ["start"]);

    probe(&rig.nodes[0], "another key").ask(PUSH, 9).await.unwrap();
    for item in 0..3 {
        probe(&rig.nodes[0], &key).tell(PUSH, item).await.unwrap();
    }
    for subscriber in &mut subscribers {
        assert_eq!(arrived(subscriber).await, [0, 1, 2].map(Some));
    }
    assert_eq!(arrived(&mut other_topic).await, []);

    pass(2 * IDLE).await;
    world.take();
    drop((subscribers, other_topic));
    pass(119 * SECOND).await;
    assert_eq!(world.count("stop"), 0);
    pass(4 * SECOND).await;
    assert_eq!(world.take(), ["stop"]);
}

#[tokio::test(start_paused = true)]
async fn a_gap_follows_each_restart_and_nothing_after_it_is_missed() {
    let rig = Rig::start(4).await;
    let (_world, key) = (serve(&rig), key_on(&rig.nodes[0], "key"));
    // A node that has left the cluster owns nothing, but still forwards.
    rig.leave(3).await;
    let probe = probe(&rig.nodes[3], &key);
    let mut subscriber = probe.subscribe(PUSHED).await.unwrap();
    let mut expect_gap_then = async |item| {
        assert!(soon(subscriber.next()).await.unwrap().is_err());
        probe.ask(PUSH, item).await.unwrap();
        assert_eq!(arrived(&mut subscriber).await, [Some(item)]);
    };

    probe.tell(PANIC, ()).await.unwrap();
    expect_gap_then(1).await;
    rig.pipes.sever(&rig.nodes[3].address, &rig.nodes[0].address);
    expect_gap_then(2).await;
    shut_down(&rig.nodes[0]).await;
    expect_gap_then(3).await;
    rig.crash(rig.runner("probe", &key)).await;
    expect_gap_then(4).await;

    shut_down(&rig.nodes[3]).await;
    assert_eq!(soon(subscriber.next()).await, None);
    assert!(!probe.subscribe(PUSHED).await.unwrap_err().may_have_run());
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_never_reads_delays_nobody_and_gets_a_gap_only_beyond_16_mib() {
    const PAGES: Topic<Probe, (u32, String)> = Topic::new("pages");
    fn burst(me: &mut Live<Probe>, round: u32) -> Done {
        (round * 500..(round + 1) * 500).for_each(|number| me.publish(PAGES, (number, "x".repeat(2000))));
        done(())
    }
    for subscribers_node in [0, 1] {
        let rig = Rig::start(2).await;
        let _world = serve_with(&rig, |builder| builder.method(ACT, burst));
        let probe = probe(&rig.nodes[subscribers_node], &key_on(&rig.nodes[1], "key"));
        let subscribe = async || probe.subscribe(PAGES).await.unwrap().map(|item| item.ok().map(|page| page.0));
        let (mut sleeper, mut slow, mut reader) = (subscribe().await, subscribe().await, subscribe().await);

        // Each round has 1 MB.
        let began = tokio::time::Instant::now();
        for round in 0..20 {
            probe.ask(ACT, round).await.unwrap();
            for number in round * 500..(round + 1) * 500 {
                assert_eq!(reader.next().await, Some(Some(number)));
            }
            if round == 14 {
                assert!(slow.by_ref().take(7500).collect::<Vec<_>>().await.into_iter().eq((0..7500).map(Some)));
            }
        }
        assert_eq!(began.elapsed().as_millis(), 0);

        let kept: Vec<_> = std::iter::from_fn(|| sleeper.next().now_or_never().flatten()).collect();
        assert!(kept.len() < 8400 && kept[0].is_none());
        assert_eq!(kept[1..], (10_001 - kept.len() as u32..10_000).map(Some).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn subscribing_waits_for_no_method() {
    let rig = Rig::start(2).await;
    let _world = serve(&rig);
    for owner in &rig.nodes {
        let probe = probe(&rig.nodes[0], &key_on(owner, "key"));
        probe.tell(WORK, 100).await.unwrap();
        let began = tokio::time::Instant::now();
        probe.subscribe(PUSHED).await.unwrap();
        assert_eq!(began.elapsed().as_secs(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn subscribers_outlast_failed_starts() {
    let rig = Rig::start(2).await;
    let (world, key) = (serve(&rig), key_on(&rig.nodes[1], "key"));
    let probe = probe(&rig.nodes[0], &key);
    let mut subscriber = probe.subscribe(PUSHED).await.unwrap();
    probe.ask(PUSH, 1).await.unwrap();

    world.fails_to_start.store(true, Ordering::SeqCst);
    assert!(probe.ask(PANIC, ()).await.is_err());
    pass(SECOND).await;
    let mut newcomer = probe.subscribe(PUSHED).await.unwrap();
    pass(IDLE).await;

    world.fails_to_start.store(false, Ordering::SeqCst);
    pass(11 * SECOND).await;
    assert_eq!(world.count("start"), 2);
    probe.ask(PUSH, 2).await.unwrap();
    assert_eq!(arrived(&mut subscriber).await, [Some(1), None, Some(2)]);
    assert_eq!(arrived(&mut newcomer).await, [Some(2)]);
}
