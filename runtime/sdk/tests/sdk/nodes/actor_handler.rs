//! A fleet whose handler is the application's own ractor actor.

use crate::engine::log::Log;
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_actors::fleet::{FleetHealth, HandlerOutcome};
use leasehold_sdk::{ActorHandler, ActorTask, WorkerRuntime};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Counts its healthy tasks.
struct Clerk(Arc<AtomicUsize>);

impl Actor for Clerk {
    type Msg = ActorTask;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<ActorTask>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<ActorTask>, task: ActorTask, (): &mut ()) -> Result<(), ActorProcessingErr> {
        match &task.task.payload[..] {
            b"panic" => {
                // The mailbox fills up meanwhile.
                pass(Duration::from_secs(5)).await;
                panic!("asked to");
            }
            b"ignore" => pass(Duration::from_millis(100)).await,
            _ => {
                self.0.fetch_add(1, Ordering::SeqCst);
                task.reply.send(HandlerOutcome::Complete(None))?;
            }
        }
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_behind_a_panic_wait_until_the_actor_is_back_and_run_once() {
    let log = Log::start();
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let runs = Arc::<AtomicUsize>::default();
    let spawn = async || Actor::spawn(None, Clerk(runs.clone()), ()).await.unwrap().0;
    let current = Arc::new(Mutex::new(spawn().await));
    let handler = || {
        let current = current.clone();
        ActorHandler::resolving(move || Some(current.lock().unwrap().clone()))
    };
    let builder = WorkerRuntime::builder(rig.nodes[0].engine.clone());
    let worker = builder.on("even", handler()).on("odd", handler()).start().await.unwrap();

    let poison = client.submit("even", "panic").await.unwrap().execution_id;
    until("it runs", || worker.status().running == 1).await;
    let mut healthy = Vec::new();
    for kind in ["even", "odd"].repeat(100) {
        healthy.push(client.submit(kind, "").await.unwrap().execution_id);
    }
    assert!(!client.wait(poison, PATIENCE).await.unwrap().is_success());
    pass(Duration::from_secs(10)).await;
    assert_eq!((worker.status().health, worker.status().running), (FleetHealth::Unhealthy, 0));
    log.has(1, &["is not running", "odd"]);

    let restarted = spawn().await;
    *current.lock().unwrap() = restarted;
    for id in healthy {
        assert!(client.wait(id, PATIENCE).await.unwrap().is_success());
    }
    assert_eq!((runs.load(Ordering::SeqCst), worker.status().health), (200, FleetHealth::Claiming));
}

#[tokio::test(start_paused = true)]
async fn tasks_that_a_running_actor_drops_still_fail() {
    let log = Log::start();
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let (actor, _) = Actor::spawn(None, Clerk(Arc::default()), ()).await.unwrap();
    WorkerRuntime::builder(rig.nodes[0].engine.clone()).on("work", ActorHandler::new(actor)).start().await.unwrap();

    let first = client.submit("work", "ignore").await.unwrap().execution_id;
    let second = client.submit("work", "ignore").await.unwrap().execution_id;
    for id in [first, second] {
        assert!(!client.wait(id, PATIENCE).await.unwrap().is_success());
    }
    log.has(0, &["is not running"]);
}
