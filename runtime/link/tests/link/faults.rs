//! The faults of pipes, as links see them.

use crate::pair::{A, B, CHANNELS, HELLO, Pair, assert_broken, assert_unsent, ended, endpoint, link, pattern, settle};
use leasehold_link::{Channel, serve};
use leasehold_platform::{Clock, Entropy, SeededEntropy};
use std::sync::mpsc;

#[tokio::test(start_paused = true)]
async fn a_cut_holds_one_direction_until_it_heals() {
    for (from, to, requests) in [("a", "b", 1), ("b", "a", 2)] {
        let pair = Pair::connected().await;
        pair.pipes.cut(from, to);
        let call = pair.spawn("echo", HELLO);
        pair.advance(60_000).await;
        assert_eq!((call.is_finished(), pair.seen.requests()), (false, requests));
        pair.pipes.heal();
        assert_eq!(ended(call).await, Ok(HELLO));
    }
}

#[tokio::test(start_paused = true)]
async fn a_delay_follows_the_clock_and_ends_with_healing() {
    let pair = Pair::connected().await;
    pair.pipes.delay("a", "b", 30);
    let call = pair.spawn("echo", HELLO);
    pair.advance(29).await;
    assert!(!call.is_finished());
    pair.advance(1).await;
    assert_eq!(ended(call).await, Ok(HELLO));
    let call = pair.spawn("echo", HELLO);
    settle().await;
    pair.pipes.heal();
    assert_eq!(ended(call).await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn a_severed_connection_breaks_its_calls_and_the_next_call_connects() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        let call = pair.spawn("held", HELLO);
        settle().await;
        pair.pipes.sever("b", "a");
        assert_broken(ended(call).await);
        assert_eq!(pair.echo().await, Ok(HELLO));
        assert_eq!((pair.seen.requests(), pair.seen.alive()), (2, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_neither_answers_nor_calls_and_its_successor_is_told_apart() {
    let pair = Pair::new();
    let call = pair.spawn("held", HELLO);
    settle().await;
    pair.pipes.remove("b");
    assert_broken(ended(call).await);
    assert_unsent(pair.echo().await, "nothing listens");

    let successor = pair.a.entropy.uuid().into();
    tokio::spawn(serve(endpoint(pair.pipes.at("b"), pair.clock.clone(), successor), pair.seen.handler()));
    pair.advance(100).await;
    assert_unsent(pair.echo().await, "another node");
    assert_eq!(link(pair.a.clone(), successor, "b").call(Channel::Data, "echo", HELLO).await, Ok(HELLO));
    assert_unsent(link(pair.b.clone(), A, "a").call(Channel::Data, "echo", HELLO).await, "network down");
}

#[tokio::test(start_paused = true)]
async fn a_large_body_does_not_delay_a_control_call() {
    let pair = Pair::connected().await;
    pair.link.call(Channel::Control, "echo", HELLO).await.unwrap();
    pair.pipes.delay("a", "b", 10);
    let (large, link) = (pair.spawn("echo", pattern(8 << 20)), pair.link.clone());
    settle().await;
    let control = tokio::spawn(async move { link.call(Channel::Control, "echo", HELLO).await });
    pair.advance(10).await;
    assert_eq!(ended(control).await, Ok(HELLO));
    assert!(!large.is_finished());
}

/// Returns the order, time and outcome of calls under random faults.
fn trace(seed: u64) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let (record, trace) = mpsc::channel();
    runtime.block_on(async {
        let (pair, random) = (Pair::new(), SeededEntropy::new(seed));
        let link = link(pair.a.clone(), B, "b");
        for index in 0..1000 {
            let (link, clock, record) = (link.clone(), pair.clock.clone(), record.clone());
            let [channel, fault, size] = [3, 40, 4000].map(|bound| (random.next_u64() % bound) as usize);
            match fault {
                0 => pair.pipes.sever("a", "b"),
                1 => pair.pipes.cut("b", "a"),
                2 => pair.pipes.delay("a", "b", 20),
                3 | 4 => pair.pipes.heal(),
                5 => link.reset(),
                6..16 => pair.advance(15).await,
                _ => {}
            }
            tokio::spawn(async move {
                let channel = [Channel::Control, Channel::Data, Channel::Actors][channel];
                let outcome = link.call(channel, "echo", pattern(size)).await;
                record.send(format!("{index} {:?} {:?}", clock.monotonic(), outcome.map(|it| it.len()))).unwrap();
            });
        }
        pair.pipes.heal();
        pair.advance(0).await;
    });
    trace.try_iter().collect()
}

#[test]
fn a_seed_repeats_its_trace() {
    for seed in 0..3 {
        let first = trace(seed);
        assert_eq!(first.len(), 1000, "every call ends");
        assert!(first == trace(seed), "seed {seed}");
    }
}
