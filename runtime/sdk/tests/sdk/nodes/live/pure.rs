//! Pure methods, which an asker runs itself while the actor is idle.

use super::{IDLE, NOTE, PUSH, Probe, SECOND, WORK, World, done, key_on, probe, serve_with};
use crate::nodes::lifecycle::shut_down;
use crate::nodes::rig::{Rig, pass};
use leasehold_sdk::live::{Live, LiveError, LiveHandle};
use leasehold_sdk::{HookError, Method};
use std::sync::Arc;
use tokio::task::JoinSet;

tokio::task_local!(static ASKER: ());

/// Pushes an item. Returns all items, and true if it has run in the asker's task.
const ADD: Method<Probe, u32, (Vec<u32>, bool)> = Method::new("add");
/// The same function as an ordinary method.
const ADD_ASYNC: Method<Probe, u32, (Vec<u32>, bool)> = Method::new("add_async");
const DO: Method<Probe, String> = Method::new("do");

fn add(me: &mut Live<Probe>, item: u32) -> (Vec<u32>, bool) {
    me.items.push(item);
    (me.items.clone(), ASKER.try_with(|()| ()).is_ok())
}

fn act(me: &mut Live<Probe>, action: &str) -> Result<(), HookError> {
    match action {
        "fail" => return Err("out of stock".into()),
        "panic" => panic!("a bug"),
        "stop" => me.stop(),
        _ => me.after("timer", SECOND, NOTE, action.to_owned()),
    }
    Ok(())
}

fn serve(rig: &Rig) -> Arc<World> {
    serve_with(rig, |builder| {
        builder
            .pure_method(ADD, |me: &mut Live<Probe>, item| Ok::<_, HookError>(add(me, item)))
            .method(ADD_ASYNC, |me: &mut Live<Probe>, item| done(add(me, item)))
            .pure_method(DO, |me: &mut Live<Probe>, action: String| act(me, &action))
    })
}

/// Starts a node with an idle actor that has the item 0.
async fn start() -> (Rig, Arc<World>, LiveHandle<Probe>) {
    let rig = Rig::start(1).await;
    let (world, actor) = (serve(&rig), probe(&rig.nodes[0], "key"));
    actor.ask(PUSH, 0).await.unwrap();
    world.take();
    (rig, world, actor)
}

async fn ask(actor: &LiveHandle<Probe>, method: Method<Probe, u32, (Vec<u32>, bool)>, item: u32) -> (Vec<u32>, bool) {
    ASKER.scope((), async { actor.ask(method, item).await.unwrap() }).await
}

#[tokio::test(start_paused = true)]
async fn only_a_pure_method_runs_in_its_asker_and_never_before_an_earlier_message() {
    let (_rig, _world, actor) = start().await;
    assert_eq!(ask(&actor, ADD, 1).await, (vec![0, 1], true));
    assert_eq!(ask(&actor, ADD_ASYNC, 2).await, (vec![0, 1, 2], false));

    actor.tell(ADD, 3).await.unwrap();
    assert_eq!(ask(&actor, ADD, 4).await, (vec![0, 1, 2, 3, 4], false));

    actor.tell(WORK, 5).await.unwrap();
    pass(SECOND).await;
    assert_eq!(ask(&actor, ADD, 5).await, (vec![0, 1, 2, 3, 4, 5], false));
}

#[tokio::test(start_paused = true)]
async fn an_error_keeps_the_instance_and_a_panic_replaces_it() {
    let (_rig, world, actor) = start().await;
    assert_eq!(actor.ask(DO, "fail".into()).await, Err(LiveError::Failed("out of stock".into())));
    assert_eq!(ask(&actor, ADD, 1).await.0, [0, 1]);

    let error = actor.ask(DO, "panic".into()).await.unwrap_err();
    assert!(error.to_string().contains("a bug"), "{error}");
    assert_eq!(ask(&actor, ADD, 2).await.0, [2]);
    assert_eq!(world.take(), ["start"]);
}

#[tokio::test(start_paused = true)]
async fn its_timer_fires_and_its_stop_comes_before_the_next_call() {
    let (_rig, world, actor) = start().await;
    actor.ask(DO, "ring".into()).await.unwrap();
    pass(2 * SECOND).await;
    assert_eq!(world.take(), ["ring"]);

    actor.ask(DO, "stop".into()).await.unwrap();
    assert_eq!(ask(&actor, ADD, 1).await.0, [1]);
    assert_eq!(world.take(), ["stop", "start"]);
}

#[tokio::test(start_paused = true)]
async fn its_calls_count_as_activity_and_a_shutdown_runs_the_stop_hook() {
    let (rig, world, actor) = start().await;
    for item in 1..4 {
        pass(IDLE / 4 * 3).await;
        assert!(ask(&actor, ADD, item).await.1);
    }
    pass(IDLE + 5 * SECOND).await;
    assert_eq!(world.take(), ["stop"]);

    ask(&actor, ADD, 9).await;
    shut_down(&rig.nodes[0]).await;
    assert_eq!(world.take(), ["start", "stop"]);
    actor.ask(ADD, 10).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_handle_follows_the_key_to_another_node() {
    let rig = Rig::start(2).await;
    let (_world, actor) = (serve(&rig), probe(&rig.nodes[0], &key_on(&rig.nodes[0], "key")));
    ask(&actor, ADD, 1).await;
    assert_eq!(ask(&actor, ADD, 2).await, (vec![1, 2], true));
    rig.leave(0).await;
    assert_eq!(ask(&actor, ADD, 3).await, (vec![3], false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn askers_on_many_threads_keep_their_order_and_lose_no_call() {
    const STEP: Method<Probe, (usize, u32)> = Method::new("step");
    let step = |me: &mut Live<Probe>, (sender, number): (usize, u32)| {
        me.items.resize(4, 0);
        let is_next = std::mem::replace(&mut me.items[sender], number + 1) == number;
        if is_next { Ok(()) } else { Err("out of order") }
    };
    let rig = Rig::start(1).await;
    let _world = serve_with(&rig, |builder| builder.pure_method(STEP, step));

    let mut senders = JoinSet::new();
    for sender in 0..4 {
        let actor = probe(&rig.nodes[0], "key");
        senders.spawn(async move {
            for number in 0..5000 {
                match number % 7 {
                    0 => actor.tell(STEP, (sender, number)).await.unwrap(),
                    _ => actor.ask(STEP, (sender, number)).await.unwrap(),
                }
            }
        });
    }
    senders.join_all().await;
    assert_eq!(probe(&rig.nodes[0], "key").ask(PUSH, 0).await.unwrap(), [5000, 5000, 5000, 5000, 0]);
}
