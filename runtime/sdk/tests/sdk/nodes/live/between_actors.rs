//! Messages from one actor to another: the outbox, and cycles of asks.

use super::{ACT, Done, NOTE, PUSH, Probe, SECOND, STOP, WORK, World, done, key_on, probe, serve_with};
use crate::engine::log::Log;
use crate::nodes::lifecycle::shut_down;
use crate::nodes::rig::{Rig, pass};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveError};
use leasehold_sdk::{ActorOptions, HookError, Method};
use tokio::time::Instant;

/// Tells the key to push each item.
const SEND: Method<Probe, (String, Vec<u32>)> = Method::new("send");
/// Tells the key to note so many numbers.
const SEND_NOTES: Method<Probe, (String, u32)> = Method::new("send_notes");
/// Asks the first key to ask the others in turn.
const RELAY: Method<Probe, Vec<String>> = Method::new("relay");

fn send(me: &mut Live<Probe>, (to, items): (String, Vec<u32>)) -> Done {
    let sent = items.into_iter().try_for_each(|item| me.tell(Probe::at(&to), PUSH, item));
    std::future::ready(sent.map_err(Into::into))
}

fn send_notes(me: &mut Live<Probe>, (to, count): (String, u32)) -> Done {
    let sent = (0..count).try_for_each(|number| me.tell(Probe::at(&to), NOTE, number.to_string()));
    std::future::ready(sent.map_err(Into::into))
}

fn notes(world: &World) -> Vec<u32> {
    world.take().iter().filter_map(|event| event.parse().ok()).collect()
}

async fn relay(me: &mut Live<Probe>, keys: Vec<String>) -> Result<(), HookError> {
    let Some((next, rest)) = keys.split_first() else { return Ok(()) };
    Ok(me.client().live(Probe::at(next)).ask(RELAY, rest.to_vec()).await?)
}

#[tokio::test(start_paused = true)]
async fn tells_to_a_dead_node_stall_neither_their_sender_nor_other_addresses_and_arrive_in_order() {
    let rig = Rig::start(3).await;
    let _world = serve_with(&rig, |builder| builder.method(SEND, send));
    let [sender, healthy, dead] = [0, 1, 2].map(|node| key_on(&rig.nodes[node], "key"));
    let [sender, at_healthy, at_dead] = [&sender, &healthy, &dead].map(|key| probe(&rig.nodes[0], key));
    rig.crash(2).await;
    pass(SECOND / 10).await;

    let began = Instant::now();
    sender.ask(SEND, (dead.clone(), vec![1, 2])).await.unwrap();
    sender.ask(SEND, (healthy, vec![7])).await.unwrap();
    // The next instance's messages follow those of this one.
    sender.ask(STOP, ()).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 0);
    sender.ask(SEND, (dead, vec![3])).await.unwrap();
    assert_eq!(at_healthy.ask(PUSH, 8).await.unwrap(), [7, 8]);

    pass(10 * SECOND).await;
    assert_eq!(at_dead.ask(PUSH, 4).await.unwrap(), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_later_ask_follows_the_tells_to_its_address() {
    async fn tell_and_ask(me: &mut Live<Probe>, to: String) -> Result<Vec<u32>, HookError> {
        (0..50).try_for_each(|item| me.tell(Probe::at(&to), PUSH, item))?;
        Ok(me.client().live(Probe::at(&to)).ask(PUSH, 50).await?)
    }
    const BOTH: Method<Probe, String, Vec<u32>> = Method::new("both");
    let rig = Rig::start(2).await;
    let _world = serve_with(&rig, |builder| builder.method(BOTH, tell_and_ask));
    let [from, to] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
    assert_eq!(probe(&rig.nodes[0], &from).ask(BOTH, to).await.unwrap(), (0..=50).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn many_tells_share_a_round_trip_between_nodes() {
    let rig = Rig::start(2).await;
    let world = serve_with(&rig, |builder| builder.method(SEND_NOTES, send_notes));
    let [from, to] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 100);

    probe(&rig.nodes[0], &from).ask(SEND_NOTES, (to, 500)).await.unwrap();
    pass(2 * SECOND).await;
    assert_eq!(notes(&world), (0..500).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn tells_arrive_once_although_the_connection_breaks_before_a_request_or_its_answer() {
    for slow in [0, 1] {
        let rig = Rig::start(2).await;
        let world = serve_with(&rig, |builder| builder.method(SEND_NOTES, send_notes));
        let [sender, receiver] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
        probe(&rig.nodes[0], &receiver).tell(WORK, 0).await.unwrap();
        let [from, to] = [slow, 1 - slow].map(|node| &rig.nodes[node].address);
        rig.pipes.delay(from, to, 200);

        probe(&rig.nodes[0], &sender).ask(SEND_NOTES, (receiver, 500)).await.unwrap();
        pass(SECOND * 3 / 10).await;
        rig.pipes.sever(from, to);
        pass(20 * SECOND).await;
        assert_eq!(notes(&world), (0..500).collect::<Vec<_>>(), "node {slow} is slow");
    }
}

#[tokio::test(start_paused = true)]
async fn tells_that_are_under_way_to_a_node_as_it_stops_go_to_the_next_owner() {
    let rig = Rig::start(2).await;
    let world = serve_with(&rig, |builder| builder.method(SEND_NOTES, send_notes));
    let [sender, receiver] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
    probe(&rig.nodes[0], &sender).ask(WORK, 0).await.unwrap();
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 700);

    // The grace period is too short for a handover, and the node is gone before the tells arrive.
    let began = Instant::now();
    probe(&rig.nodes[0], &sender).ask(SEND_NOTES, (receiver, 500)).await.unwrap();
    rig.nodes[1].engine.shutdown_gracefully(SECOND / 10).await;
    assert!(began.elapsed().as_millis() < 700);

    pass(20 * SECOND).await;
    assert_eq!(notes(&world), (0..500).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn tells_keep_their_order_past_a_full_mailbox_and_a_move() {
    for moves in [false, true] {
        let (rig, mut options) = (Rig::start(3).await, ActorOptions::default());
        options.mailbox = 7;
        let world = serve_with(&rig, |builder| builder.options(options).method(SEND_NOTES, send_notes));
        let [from, to] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
        probe(&rig.nodes[1], &to).tell(WORK, 3).await.unwrap();

        probe(&rig.nodes[0], &from).ask(SEND_NOTES, (to, 500)).await.unwrap();
        pass(SECOND).await;
        if moves {
            rig.leave(1).await;
        }
        pass(20 * SECOND).await;
        assert_eq!(notes(&world), (0..500).collect::<Vec<_>>(), "{moves}");
    }
}

#[tokio::test(start_paused = true)]
async fn tells_that_expire_take_no_later_ones_with_them() {
    let (rig, mut options) = (Rig::start(2).await, ActorOptions::default());
    options.mailbox = 1;
    let world = serve_with(&rig, |builder| builder.options(options).method(SEND_NOTES, send_notes).method(SEND, send));
    let [from, to] = [0, 1].map(|node| key_on(&rig.nodes[node], "key"));
    let (sender, receiver) = (probe(&rig.nodes[0], &from), probe(&rig.nodes[1], &to));
    receiver.tell(WORK, 40).await.unwrap();
    receiver.tell(WORK, 0).await.unwrap();

    sender.ask(SEND, (to.clone(), (0..10).collect())).await.unwrap();
    pass(25 * SECOND).await;
    sender.ask(SEND_NOTES, (to, 20)).await.unwrap();
    pass(30 * SECOND).await;
    assert_eq!(notes(&world), (0..20).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn the_outbox_has_a_bound_for_each_address_and_a_graceful_stop_delivers_it() {
    let rig = Rig::start(2).await;
    let mut options = ActorOptions::default();
    options.outbox = 3;
    let _world = serve_with(&rig, |builder| builder.options(options).method(SEND, send));
    let sender = probe(&rig.nodes[0], &key_on(&rig.nodes[0], "sender"));
    let [first, second] = ["first", "second"].map(|prefix| key_on(&rig.nodes[1], prefix));

    let error = sender.ask(SEND, (first.clone(), vec![1, 2, 3, 4])).await.unwrap_err();
    assert!(error.to_string().contains("actor_outbox"), "{error}");
    sender.ask(SEND, (second.clone(), vec![1, 2, 3])).await.unwrap();
    shut_down(&rig.nodes[0]).await;
    for key in [first, second] {
        assert_eq!(probe(&rig.nodes[1], &key).ask(PUSH, 9).await.unwrap(), [1, 2, 3, 9]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tell_that_cannot_run_is_dropped_after_thirty_seconds() {
    struct Newcomer;
    impl LiveActor for Newcomer {
        const NAME: &str = "newcomer";

        async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
            Ok(Self)
        }
    }
    const GREET: Method<Newcomer> = Method::new("greet");

    let (rig, log) = (Rig::start(2).await, Log::start());
    let to = rig.nodes[1].live_key(Newcomer::NAME, "key");
    let greet = move |me: &mut Live<Probe>, _| std::future::ready(me.tell(Newcomer::at(&to), GREET, ()));
    let _world = serve_with(&rig, |builder| builder.method(ACT, greet.clone()));
    let newcomer = LiveActorBuilder::new(rig.nodes[0].engine.clone());
    newcomer.method(GREET, |_: &mut Live<Newcomer>, ()| done(())).start().unwrap();

    probe(&rig.nodes[0], &key_on(&rig.nodes[0], "key")).ask(ACT, 0).await.unwrap();
    pass(29 * SECOND).await;
    log.has(0, &["message is dropped"]);
    pass(4 * SECOND).await;
    log.has(1, &["message is dropped", "has not registered"]);
}

#[tokio::test(start_paused = true)]
async fn a_cycle_of_asks_fails_at_once_and_names_its_chain() {
    for nodes in [1, 3] {
        let rig = Rig::start(nodes).await;
        let _world = serve_with(&rig, |builder| builder.method(RELAY, relay));
        let [a, b, c] = [0, 1, 2].map(|at| key_on(&rig.nodes[at % rig.nodes.len()], ["a", "b", "c"][at]));

        let began = Instant::now();
        let error = probe(&rig.nodes[0], &a).ask(RELAY, vec![b.clone(), c.clone(), a.clone()]).await.unwrap_err();
        assert_eq!(began.elapsed().as_secs(), 0);
        let LiveError::Failed(text) = error else { panic!("{error}") };
        assert!(text.contains("did not run") && [&a, &b, &c].iter().all(|key| text.contains(*key)), "{text}");
        probe(&rig.nodes[0], &a).ask(RELAY, vec![b, c]).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_ask_back_is_no_cycle_after_a_tell_or_once_the_first_ask_has_timed_out() {
    async fn act(me: &mut Live<Probe>, step: u32) -> Result<(), HookError> {
        let b = me.client().live(Probe::at("b"));
        match step {
            0 => b.tell(RELAY, vec!["a".to_owned()]).await?,
            1 => assert!(b.ask(ACT, 2).timeout(SECOND).await.unwrap_err().may_have_run()),
            _ => {
                pass(2 * SECOND).await;
                return Ok(me.client().live(Probe::at("a")).ask(NOTE, "asked back".to_owned()).await?);
            }
        }
        pass(5 * SECOND).await;
        Ok(())
    }
    let (rig, log) = (Rig::start(1).await, Log::start());
    let world = serve_with(&rig, |builder| builder.method(RELAY, relay).method(ACT, act));
    for step in [0, 1] {
        probe(&rig.nodes[0], "a").ask(ACT, step).await.unwrap();
    }
    pass(SECOND).await;
    assert_eq!(world.count("asked back"), 1);
    log.has(0, &["method failed"]);
}
