//! Stop hooks, their turns and reasons, and the restarts after a panic or a method's timeout.

use super::{PANIC, PUSH, SECOND, WORK, World, probe, serve, serve_with};
use crate::nodes::rig::{Node, Rig, pass, until};
use futures::future::join_all;
use leasehold_actors::ShutdownReport;
use leasehold_actors::apps::live::hold;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveError};
use leasehold_sdk::{ActorOptions, DurableActor, HookError, Me, Method, TaskDef, WorkerBuilder};
use std::sync::Arc;
use tokio::time::Instant;

/// Its stop hook does what its key begins with.
struct Saver;

const WAKE: Method<Saver> = Method::new("wake");
const QUIT: Method<Saver> = Method::new("quit");

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Ledger {
    entries: u32,
}

impl DurableActor for Ledger {
    const NAME: &str = "ledger";
}

const ENTER: Method<Ledger, (), u32> = Method::new("enter");
const REPORT: TaskDef<u32> = TaskDef::new("report");

impl LiveActor for Saver {
    const NAME: &str = "saver";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self)
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        match me.key().split('-').next() {
            Some("slow") => pass(20 * SECOND).await,
            Some("asking") => {
                pass(SECOND).await;
                me.client().live(Self::at("other")).ask(WAKE, ()).await?;
            }
            Some("durable") => {
                let entries = me.client().durable(Ledger::at("a")).ask(ENTER, ()).await?;
                me.client().submit_task(REPORT, &entries).send().await?;
            }
            _ => {}
        }
        me.data::<Arc<World>>()?.note(format!("{:?}", me.stop_reason().unwrap()));
        Ok(())
    }
}

fn serve_saver(node: &Node, world: &Arc<World>, stop_hooks: usize) {
    let mut options = ActorOptions::default();
    options.stop_hooks = stop_hooks;
    LiveActorBuilder::new(node.engine.clone())
        .data(world.clone())
        .options(options)
        .method(WAKE, |_: &mut Live<Saver>, ()| super::done(()))
        .method(QUIT, |me: &mut Live<Saver>, ()| {
            me.stop();
            super::done(())
        })
        .start()
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_learns_its_reason() {
    let (rig, world) = (Rig::start(2).await, Arc::default());
    rig.nodes.iter().for_each(|node| serve_saver(node, &world, 256));
    let key = rig.nodes[1].live_key(Saver::NAME, "quick");
    let saver = rig.nodes[0].client.live(Saver::at(&key));

    saver.ask(QUIT, ()).await.unwrap();
    saver.ask(WAKE, ()).await.unwrap();
    pass(121 * SECOND).await;
    saver.ask(WAKE, ()).await.unwrap();
    assert!(hold(&rig.nodes[0].engine, Saver::NAME, &key).await.unwrap().was_running());
    saver.ask(WAKE, ()).await.unwrap();
    rig.leave(1).await;
    saver.ask(WAKE, ()).await.unwrap();
    rig.nodes[0].engine.shutdown_gracefully(10 * SECOND).await;
    assert_eq!(world.take(), ["Requested", "Idle", "Operator", "Moved", "Shutdown"]);
}

#[tokio::test(start_paused = true)]
async fn the_time_limit_of_a_stop_hook_begins_with_its_turn() {
    let (rig, world) = (Rig::start(1).await, Arc::<World>::default());
    serve_saver(&rig.nodes[0], &world, 2);
    for key in 0..6 {
        rig.nodes[0].client.live(Saver::at(format!("slow-{key}"))).ask(QUIT, ()).await.unwrap();
    }

    pass(SECOND).await;
    for finished in [2, 4, 6] {
        pass(20 * SECOND).await;
        assert_eq!(world.count("Requested"), finished);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_gives_up_its_turn_while_it_asks_an_actor_that_waits_for_one() {
    let (rig, world) = (Rig::start(1).await, Arc::<World>::default());
    serve_saver(&rig.nodes[0], &world, 1);
    for key in ["asking", "other"] {
        rig.nodes[0].client.live(Saver::at(key)).ask(QUIT, ()).await.unwrap();
    }
    pass(2 * SECOND).await;
    assert_eq!(world.count("Requested"), 2);
}

#[tokio::test(start_paused = true)]
async fn a_node_joins_only_as_fast_as_stop_hooks_finish_so_no_call_fails() {
    let (mut rig, world) = (Rig::start(0).await, Arc::<World>::default());
    rig.add_node(true).await;
    // The hooks of one partition take 20 seconds, and those of all moving ones 40. A caller waits for 30.
    serve_saver(&rig.nodes[0], &world, 75);
    let savers: Vec<_> = (0..300).map(|key| rig.nodes[0].client.live(Saver::at(format!("slow-{key}")))).collect();
    let ask_all = async || join_all(savers.iter().map(|saver| saver.ask(WAKE, ()))).await;
    assert!(ask_all().await.iter().all(Result::is_ok));

    rig.add_node(true).await;
    serve_saver(&rig.nodes[1], &world, 75);
    for _ in 0..20 {
        assert_eq!(ask_all().await.into_iter().find_map(Result::err), None);
        pass(3 * SECOND).await;
    }
    let moved = (0..300).filter(|key| rig.nodes[1].runs(Saver::NAME, &format!("slow-{key}"))).count();
    assert!(moved > 120, "{moved}");
    until("every moved actor is saved", || world.count("Moved") == moved).await;
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_calls_a_durable_actor_and_submits_a_task_in_a_graceful_shutdown() {
    let (rig, world) = (Rig::start(1).await, Arc::<World>::default());
    let node = &rig.nodes[0];
    let enter = |me: &mut Me<Ledger>, ()| {
        me.entries += 1;
        Ok(me.entries)
    };
    let _worker = WorkerBuilder::embedded(node.engine.clone()).pure_method(ENTER, enter).start().await.unwrap();
    serve_saver(node, &world, 256);
    node.client.live(Saver::at("durable")).ask(WAKE, ()).await.unwrap();

    assert_eq!(node.engine.shutdown_gracefully(10 * SECOND).await, ShutdownReport::default());
    assert_eq!(world.take(), ["Shutdown"]);
}

#[tokio::test(start_paused = true)]
async fn restarts_after_panics_back_off() {
    let rig = Rig::start(1).await;
    let (world, probe) = (serve(&rig), probe(&rig.nodes[0], "a"));
    for _ in 0..100 {
        probe.tell(PANIC, ()).await.unwrap();
    }
    // The pauses double from 10 ms.
    pass(SECOND).await;
    assert_eq!(world.count("start"), 7);
}

#[tokio::test(start_paused = true)]
async fn a_method_that_exceeds_its_time_limit_restarts_the_instance() {
    let rig = Rig::start(1).await;
    let mut options = ActorOptions::default();
    options.method_timeout = Some(3 * SECOND);
    let world = serve_with(&rig, |builder| builder.options(options));
    let probe = probe(&rig.nodes[0], "a");
    probe.tell(PUSH, 1).await.unwrap();
    probe.ask(WORK, 2).await.unwrap();

    let began = Instant::now();
    let error = probe.ask(WORK, 9).await.unwrap_err();
    assert!(matches!(&error, LiveError::Panicked(text) if text.contains("method_timeout")), "{error}");
    assert_eq!((began.elapsed().as_secs(), probe.ask(PUSH, 2).await.unwrap()), (3, vec![2]));
    assert_eq!(world.take(), ["start", "worked", "start"]);
}
