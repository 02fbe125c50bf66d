//! A fleet whose handler is the application's own ractor actor.

use crate::engine::log::Log;
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_actors::apps::fleet::{FleetHealth, HandlerOutcome};
use leasehold_sdk::{ActorHandler, ActorTask, WorkerBuilder};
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
            b"error" => {
                pass(Duration::from_secs(5)).await;
                return Err("asked to".into());
            }
            b"reply and panic" => {
                task.reply.send(HandlerOutcome::Complete(None))?;
                pass(Duration::from_secs(5)).await;
                panic!("asked to");
            }
            b"killed once" if task.task.lease_reclaim_count == 0 => {
                myself.kill();
                std::future::pending::<()>().await;
            }
            b"span" => {
                let name = tracing::Span::current().metadata().map(|span| span.name().into());
                task.reply.send(HandlerOutcome::Complete(name))?;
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
    let builder = WorkerBuilder::embedded(rig.nodes[0].engine.clone());
    let worker = builder.on("even", handler()).on("odd", handler()).start().await.unwrap();

    let poison = client.submit("even", "panic").await.unwrap().execution_id;
    until("it runs", || worker.status().running == 1).await;
    let mut healthy = Vec::new();
    for kind in ["even", "odd"].repeat(100) {
        healthy.push(client.submit(kind, "").await.unwrap().execution_id);
    }
    assert!(!client.wait(poison, PATIENCE).await.unwrap().is_success());
    pass(Duration::from_secs(10)).await;
    assert_eq!((worker.status().health, worker.status().running), (FleetHealth::Claiming, 0));
    log.has(1, &["is not running", "odd"]);

    let restarted = spawn().await;
    *current.lock().unwrap() = restarted;
    for id in healthy {
        assert!(client.wait(id, PATIENCE).await.unwrap().is_success());
    }
    assert_eq!((runs.load(Ordering::SeqCst), worker.status().health), (200, FleetHealth::Claiming));
}

#[tokio::test(start_paused = true)]
async fn other_kinds_keep_running_beside_the_tasks_of_a_dead_actor() {
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let (actor, _) = Actor::spawn(None, Clerk(Arc::default()), ()).await.unwrap();
    let builder = WorkerBuilder::embedded(rig.nodes[0].engine.clone());
    let worker = builder.on("print", ActorHandler::new(actor)).on("mail", || async {}).start().await.unwrap();

    let poison = client.submit("print", "error").await.unwrap().execution_id;
    assert!(!client.wait(poison, PATIENCE).await.unwrap().is_success());
    let waiting = client.submit("print", "").await.unwrap().execution_id;
    pass(Duration::from_mins(11)).await;

    let mail = client.submit("mail", "").await.unwrap().execution_id;
    assert!(client.wait(mail, PATIENCE).await.unwrap().is_success());
    assert_eq!(worker.status().health, FleetHealth::Claiming);
    assert!(client.wait(waiting, Duration::from_secs(1)).await.is_err(), "it waits for another worker");
}

#[tokio::test(start_paused = true)]
async fn tasks_that_a_running_actor_drops_still_fail() {
    let log = Log::start();
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let (actor, _) = Actor::spawn(None, Clerk(Arc::default()), ()).await.unwrap();
    WorkerBuilder::embedded(rig.nodes[0].engine.clone()).on("work", ActorHandler::new(actor)).start().await.unwrap();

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
    WorkerBuilder::embedded(rig.nodes[0].engine.clone()).on("work", handler).start().await.unwrap();
    restarts
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_stops_or_crashes_between_tasks_fails_none() {
    for cause in ["reply and stop", "reply and crash later", "reply and panic"] {
        let rig = Rig::start(1).await;
        let client = &rig.nodes[0].client;
        let runs = Arc::<AtomicUsize>::default();
        let restarts = supervise(&rig, runs.clone()).await;

        let mut tasks = Vec::new();
        for payload in ["", cause, "", "", ""] {
            tasks.push(
                client.submit("work", payload).policy_json(r#"{"max_reclaim_count":0}"#).await.unwrap().execution_id,
            );
            pass(Duration::from_secs(1)).await;
        }
        for id in tasks {
            assert!(client.wait(id, PATIENCE).await.unwrap().is_success(), "{cause}");
        }
        assert_eq!((runs.load(Ordering::SeqCst), restarts.load(Ordering::SeqCst)), (4, 1), "{cause}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_that_crashes_the_actor_fails_at_once_and_one_that_stops_it_after_its_reclaims() {
    for (poison, tries) in [("panic", 1), ("error", 1), ("keep and panic", 1), ("keep and stop", 11)] {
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
        assert_eq!(restarts.load(Ordering::SeqCst), 2 * tries, "{poison}");
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_that_a_stopped_or_killed_actor_had_received_run_again() {
    for cause in ["reply and stop", "killed once"] {
        let rig = Rig::start(1).await;
        let client = &rig.nodes[0].client;
        supervise(&rig, Arc::default()).await;

        let kept = client.submit("work", "keep once").await.unwrap().execution_id;
        pass(Duration::from_secs(1)).await;
        for id in [kept, client.submit("work", cause).await.unwrap().execution_id] {
            assert!(client.wait(id, PATIENCE).await.unwrap().is_success(), "{cause}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_fails_even_if_its_crashed_actor_never_comes_back() {
    for poison in ["panic", "error", "keep and panic"] {
        let rig = Rig::start(1).await;
        let client = &rig.nodes[0].client;
        let (actor, _) = Actor::spawn(None, Clerk(Arc::default()), ()).await.unwrap();
        WorkerBuilder::embedded(rig.nodes[0].engine.clone())
            .on("work", ActorHandler::new(actor))
            .start()
            .await
            .unwrap();

        let id = client.submit("work", poison).await.unwrap().execution_id;
        assert!(!client.wait(id, PATIENCE).await.unwrap().is_success(), "{poison}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_actor_handles_a_task_in_the_same_span_as_a_function_does() {
    let _log = Log::start();
    let rig = Rig::start(1).await;
    let client = &rig.nodes[0].client;
    let (actor, _) = Actor::spawn(None, Clerk(Arc::default()), ()).await.unwrap();
    let function =
        || async { HandlerOutcome::Complete(Some(tracing::Span::current().metadata().unwrap().name().into())) };
    let builder = WorkerBuilder::embedded(rig.nodes[0].engine.clone());
    builder.on("actor", ActorHandler::new(actor)).on("function", function).start().await.unwrap();

    let span = async |kind| {
        let id = client.submit(kind, "span").await.unwrap().execution_id;
        client.wait(id, PATIENCE).await.unwrap().result.unwrap()
    };
    assert_eq!(span("actor").await, span("function").await);
}
