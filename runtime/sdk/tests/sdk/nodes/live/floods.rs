//! One actor gets more messages than it can handle.

use super::{NOTE, PUSH, SECOND, STOP, WORK, probe, serve, serve_with};
use crate::nodes::rig::{Rig, pass};
use leasehold_sdk::ActorOptions;
use tokio::task::JoinSet;

#[tokio::test(start_paused = true)]
async fn senders_that_wait_for_one_mailbox_leave_room_for_other_actors() {
    let (rig, mut options) = (Rig::start(1).await, ActorOptions::default());
    (options.mailbox, options.messages_max) = (4, 16);
    let _world = serve_with(&rig, |builder| builder.options(options));
    let flooded = probe(&rig.nodes[0], "flooded");
    flooded.tell(WORK, 10).await.unwrap();

    let mut senders = JoinSet::new();
    for item in 0..100 {
        let flooded = flooded.clone();
        senders.spawn(async move { flooded.tell(PUSH, item).await });
    }
    pass(SECOND / 2).await;
    assert_eq!(probe(&rig.nodes[0], "other").ask(PUSH, 1).await, Ok(vec![1]));

    let errors: Vec<_> = senders.join_all().await.into_iter().filter_map(Result::err).collect();
    assert_eq!(errors.len(), 96);
    assert!(errors.iter().all(|error| error.to_string().contains("actor_mailbox")), "{errors:?}");
}

#[tokio::test(start_paused = true)]
async fn the_room_that_quick_calls_have_freed_reaches_every_waiting_sender_during_a_slow_call() {
    let rig = Rig::start(1).await;
    let _world = serve(&rig);
    let actor = probe(&rig.nodes[0], "key");
    actor.tell(WORK, 1).await.unwrap();
    pass(SECOND / 2).await;
    // This fills the mailbox. 300 quick calls and the slow one will leave it before the senders give up.
    for position in 0..1024 {
        let told = if position == 300 { actor.tell(WORK, 10).await } else { actor.tell(NOTE, String::new()).await };
        told.unwrap();
    }

    let mut senders = JoinSet::new();
    for actor in vec![actor; 400] {
        senders.spawn(async move { actor.tell(NOTE, String::new()).await });
    }
    assert_eq!(senders.join_all().await.into_iter().flatten().count(), 301);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_stops_its_actor_leaves_its_room_to_the_next() {
    let (rig, mut options) = (Rig::start(1).await, ActorOptions::default());
    options.mailbox = 1;
    let _world = serve_with(&rig, |builder| builder.options(options));
    let actor = probe(&rig.nodes[0], "key");
    actor.ask(PUSH, 1).await.unwrap();
    actor.ask(STOP, ()).await.unwrap();
    assert_eq!(actor.ask(PUSH, 2).await, Ok(vec![2]));
}

#[tokio::test(start_paused = true)]
async fn another_actor_on_the_same_thread_gets_its_turn() {
    let rig = Rig::start(1).await;
    let world = serve(&rig);
    let (flooded, other) = (probe(&rig.nodes[0], "flooded"), probe(&rig.nodes[0], "other"));
    other.ask(PUSH, 1).await.unwrap();
    let mut senders = JoinSet::new();
    for _ in 0..8 {
        let flooded = flooded.clone();
        senders.spawn(async move { while flooded.tell(NOTE, "flood".into()).await.is_ok() {} });
    }
    while world.count("flood") < 2000 {
        tokio::task::yield_now().await;
    }

    world.take();
    other.ask(NOTE, "other".into()).await.unwrap();
    let before = world.take().iter().position(|event| event == "other").unwrap();
    assert!(before <= 256, "{before} calls of the flooded actor came first");
}
