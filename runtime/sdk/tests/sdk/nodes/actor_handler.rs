//! A fleet whose handler is the application's own ractor actor.

use crate::engine::log::Log;
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_actors::fleet::{FleetHealth, HandlerOutcome};
use leasehold_sdk::{ActorHandler, ActorTask, WorkerRuntime};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

enum Message {
    Task(Box<ActorTask>),
    Crash,
}

impl From<ActorTask> for Message {
    fn from(task: ActorTask) -> Self {
        Self::Task(Box::new(task))
    }
}

/// Counts its healthy tasks.
struct Clerk(Arc<AtomicUsize>);

impl Actor for Clerk {
    type Msg = Message;
    type State = Vec<ActorTask>;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        Ok(Vec::new())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        kept: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let task = match message {
            Message::Task(task) => *task,
            Message::Crash => {
                pass(Duration::from_secs(5)).await;
                panic!("asked to");
            }
        };
        match &task.task.payload[..] {
            b"reply and crash later" => {
                task.reply.send(HandlerOutcome::Complete(None))?;
                myself.cast(Message::Crash).map_err(|_| "it has stopped")?;
            }
            b"keep once" if task.task.lease_reclaim_count == 0 => kept.push(task),
            b"panic" => {
                // The mailbox fills up meanwhile.
                pass(Duration::from_secs(5)).await;
                panic!("asked to");
            }
            b"reply and stop" => {
                pass(Duration::from_secs(5)).await;
                task.reply.send(HandlerOutcome::Complete(None))?;
                myself.stop(None);
            }
            b"keep and stop" => {
                kept.push(task);
                myself.stop(None);
            }
            b"keep and panic" => {
                kept.push(task);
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

    let poison = client.submit("even", "panic").policy_json(r#"{"max_reclaim_count":0}"#).await.unwrap().execution_id;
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

/// Starts a fleet whose actor is restarted whenever it stops. Returns the number of restarts.
async fn supervise(rig: &Rig, runs: Arc<AtomicUsize>) -> Arc<AtomicUsize> {
    let restarts = Arc::<AtomicUsize>::default();
    let (publish, current) = tokio::sync::watch::channel(None);
    let counter = restarts.clone();
    tokio::spawn(async move {
        loop {
            let (actor, stopped) = Actor::spawn(None, Clerk(runs.clone()), ()).await.unwrap();
            publish.send_replace(Some(actor));
            stopped.await.unwrap();
            counter.fetch_add(1, Ordering::SeqCst);
        }
    });

    let handler = ActorHandler::resolving(move || current.borrow().clone());
    WorkerRuntime::builder(rig.nodes[0].engine.clone()).on("work", handler).start().await.unwrap();
    restarts
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_stops_or_crashes_between_tasks_fails_none() {
    for cause in ["reply and stop", "reply and crash later"] {
        let rig = Rig::start(1).await;
        let client = &rig.nodes[0].client;
        let runs = Arc::<AtomicUsize>::default();
        let restarts = supervise(&rig, runs.clone()).await;

        let mut tasks = Vec::new();
        for payload in ["keep once", cause, "", "", ""] {
            tasks.push(client.submit("work", payload).await.unwrap().execution_id);
            pass(Duration::from_secs(1)).await;
        }
        for id in tasks {
            assert!(client.wait(id, PATIENCE).await.unwrap().is_success(), "{cause}");
        }
        assert_eq!((runs.load(Ordering::SeqCst), restarts.load(Ordering::SeqCst)), (4, 1), "{cause}");
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_that_keep_ending_the_actor_fail_alone_after_their_reclaims() {
    for poison in ["panic", "keep and panic", "keep and stop"] {
        let rig = Rig::start(1).await;
        let client = &rig.nodes[0].client;
        let mut tasks = Vec::new();
        for payload in [poison, "", poison, "", ""] {
            tasks.push((client.submit("work", payload).await.unwrap().execution_id, payload.is_empty()));
        }

        let runs = Arc::<AtomicUsize>::default();
        let restarts = supervise(&rig, runs.clone()).await;
        for (id, is_healthy) in tasks {
            assert_eq!(client.wait(id, 10 * PATIENCE).await.unwrap().is_success(), is_healthy, "{poison}");
        }
        assert_eq!(runs.load(Ordering::SeqCst), 3, "{poison}");
        assert!(restarts.load(Ordering::SeqCst) <= 22, "{poison}: {restarts:?}");
    }
}

struct OnlyTasks;

impl Actor for OnlyTasks {
    type Msg = ActorTask;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<ActorTask>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<ActorTask>, _task: ActorTask, (): &mut ()) -> Result<(), ActorProcessingErr> {
        panic!("asked to");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_fails_at_its_first_panic_if_the_actor_takes_no_other_messages() {
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let (actor, _) = Actor::spawn(None, OnlyTasks, ()).await.unwrap();
    WorkerRuntime::builder(rig.nodes[0].engine.clone()).on("work", ActorHandler::new(actor)).start().await.unwrap();

    let id = client.submit("work", "").await.unwrap().execution_id;
    assert!(!client.wait(id, PATIENCE).await.unwrap().is_success());
}
