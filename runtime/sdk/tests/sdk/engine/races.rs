//! Races and time limits in Rust's own forms take one path, on every run.

use crate::engine::log::Log;
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, begin, entries, misuse};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use leasehold_backend::{Clock, ManualClock, Sleep};
use leasehold_contract::{EntryKind, Leases, Reads, RevokeLease};
use leasehold_core::state::PublicState;
use leasehold_sdk::steps::{Run, StepFuture};
use leasehold_sdk::{Child, Data, HandlerError, Json, Steps, TaskInfo, WorkerBuilder};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// An outside service that records its effects.
#[derive(Clone)]
pub struct World {
    clock: Arc<ManualClock>,
    effects: Arc<Mutex<Vec<String>>>,
}

impl World {
    /// Returns a worker with this data, and with the handler `undo`.
    pub async fn start() -> (Rig, Self, WorkerBuilder) {
        let rig = Rig::start().await;
        let world = Self { clock: rig.clock.clone(), effects: Arc::default() };
        let worker = rig.worker().data(world.clone()).on("undo", |world: Data<Self>| async move { world.note("undo") });
        (rig, world, worker)
    }

    pub fn note(&self, effect: &str) {
        self.effects.lock().unwrap().push(effect.to_owned());
    }

    pub fn effects(&self) -> Vec<String> {
        self.effects.lock().unwrap().clone()
    }

    pub fn timer(&self, ms: u64) -> Sleep {
        self.clock.sleep_until(self.clock.monotonic() + Duration::from_millis(ms))
    }

    /// Returns a step that has its effect after a time, and returns its name.
    pub fn act(&self, steps: &Steps, name: &str, ms: u64) -> Run<'_, String> {
        steps.run(name, move |step| async move {
            self.timer(ms).await;
            self.note(step.name());
            Ok::<_, HandlerError>(step.name().to_owned())
        })
    }
}

pub fn undo<T>(_: &T) -> Child {
    Child::json("undo", &())
}

/// Parks, so that the handler runs again.
pub fn nap(steps: &Steps, name: &str, seconds: u64) -> StepFuture<()> {
    // tidy: sleep because it is a step
    steps.sleep(name, Duration::from_secs(seconds))
}

#[tokio::test]
async fn a_stream_of_steps_has_the_same_order_on_each_run() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let all = FuturesUnordered::from_iter(
            [("a", 600), ("b", 200), ("c", 400)].map(|(name, ms)| world.act(&steps, name, ms)),
        );
        world.note(&all.map(Result::unwrap).collect::<String>().await);
        nap(&steps, "nap", 1).await
    };
    worker.on("job", handler).start().await.unwrap();
    assert!(rig.outcome(begin(&rig, "job").await).await.is_success());
    assert_eq!(world.effects(), ["b", "c", "a", "bca", "bca"]);
}

#[tokio::test]
async fn a_loser_that_is_kept_unpolled_blocks_neither_an_error_nor_the_park() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let mut offers = FuturesUnordered::from_iter([world.act(&steps, "slow", 900), world.act(&steps, "fast", 200)]);
        world.act(&steps, &format!("buy {}", offers.next().await.unwrap()?), 0).await?;
        steps.run("mail", |_| async { Err::<(), _>(HandlerError::permanent("down")) }).await.unwrap_err();
        nap(&steps, "nap", 8).await
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(7)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Delayed));
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(world.effects(), ["fast", "buy fast"]);
}

#[tokio::test]
async fn the_loser_of_a_select_takes_no_message_and_its_child_can_be_awaited_again() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let child = steps.spawn("child", Child::json("child", &()));
        tokio::select! {
            biased;
            _ = steps.receive::<u8>("early", "paid") => world.note("message"),
            _ = child.bytes() => world.note("child"),
            _ = nap(&steps, "limit", 1) => drop(world.act(&steps, "late", 0).await?),
        }
        child.bytes().await?;
        Ended::<u8>::Ok(Json(steps.receive("again", "paid").await?))
    };
    worker.on("job", handler).on("child", |steps: Steps| nap(&steps, "nap", 3)).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(2)).await;
    rig.client.send(id, "paid", &7).await.unwrap();
    assert_eq!((rig.outcome(id).await.json::<u8>().unwrap(), world.effects()), (7, vec!["late".to_owned()]));
}

async fn falls_back(world: Data<World>, steps: Steps) -> Result<(), HandlerError> {
    // The service has recovered by the second run.
    let ms = if world.effects().is_empty() { 900 } else { 0 };
    tokio::select! {
        biased;
        _ = world.act(&steps, "primary", ms) => {}
        () = world.timer(300) => drop(world.act(&steps, "fallback", 0).await?),
    }
    nap(&steps, "nap", 1).await?;
    Err(HandlerError::permanent("no"))
}

#[tokio::test]
async fn a_step_that_a_timer_gave_up_stays_pending_on_later_runs_and_replays() {
    let (rig, world, worker) = World::start().await;
    let worker = worker.on("job", falls_back).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.outcome(id).await;
    rig.client.replay(id, "again").await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert_eq!(world.effects(), ["fallback"]);

    rig.until(worker.drain(Duration::ZERO)).await;
    let unlimited = |world: Data<World>, steps: Steps| async move { world.act(&steps, "primary", 0).await };
    rig.worker().data(world).on("job", unlimited).start().await.unwrap();
    rig.client.replay(id, "new code").await.unwrap();
    rig.pass(Duration::from_millis(100)).await;
    assert!(misuse(&rig, id).await.contains("an earlier run abandoned"));
}

#[tokio::test]
async fn an_interrupted_fallback_keeps_a_step_given_up_even_if_a_sibling_was_stored_before_it() {
    let (rig, world, worker) = World::start().await;
    let limited = |world: Data<World>, steps: Steps| async move {
        let primary = async {
            tokio::select! {
                _ = world.act(&steps, "primary", 900) => {}
                () = world.timer(300) => {}
            }
        };
        tokio::join!(primary, world.act(&steps, "sibling", 500)).1?;
        let hang = |_| async {
            world.note("fallback");
            std::future::pending::<Result<(), HandlerError>>().await
        };
        steps.run("fallback", hang).await
    };
    let worker = worker.on("job", limited).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(1)).await;
    rig.until(worker.drain(Duration::ZERO)).await;

    let unlimited = |world: Data<World>, steps: Steps| async move {
        tokio::try_join!(world.act(&steps, "primary", 0), world.act(&steps, "sibling", 0)).map(drop)
    };
    rig.worker().data(world.clone()).on("job", unlimited).start().await.unwrap();
    rig.pass(Duration::from_secs(10)).await;
    assert_eq!(world.effects(), ["sibling", "fallback"]);
    assert!(misuse(&rig, id).await.contains("an earlier run abandoned"));
}

#[tokio::test]
async fn a_replay_takes_up_the_branches_that_a_raised_failure_has_cut_off() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let is_down = world.effects().is_empty();
        let flaky = |_| async move { if is_down { Err(HandlerError::permanent("down")) } else { Ok(()) } };
        let booking = world.act(&steps, "book", 300);
        let joined = tokio::try_join!(booking, steps.run("a", flaky), steps.run("b", flaky), nap(&steps, "nap", 2));
        world.act(&steps, "report", 0).await?;
        joined.map(drop)
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert_eq!(rig.client.replay(id, "mended").await.unwrap_err().code(), "unsafe_replay");
    rig.client.replay(id, "mended").force().await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(world.effects(), ["book", "report"]);
}

#[tokio::test]
async fn a_timeout_is_a_failed_try_and_spares_a_shielded_body_for_the_grace() {
    let (log, (rig, world, worker)) = (Log::start(), World::start().await);
    let handler = |world: Data<World>, steps: Steps| async move {
        let act = |name, ms| world.act(&steps, name, ms).timeout(Duration::from_millis(200));
        let plain = act("plain", 700).retries(1).await.unwrap_err();
        act("late", 700).undo(undo).await?;
        act("hung", 9000).retries(0).undo(undo).await.unwrap_err();
        Err::<(), _>(plain)
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.outcome(id).await;
    rig.pass(Duration::from_millis(200)).await;
    assert_eq!(world.effects(), ["late", "undo"]);
    assert_eq!(entries(&rig, id, EntryKind::Error).await.len(), 3);
    assert_eq!(rig.failures(id).await, [Some("step_timeout".to_owned())]);
    let reason = rig.attempts(id).await.remove(0).failure_reason.unwrap();
    assert!(reason.contains("after 2 tries; the task's retries do not apply to steps"), "{reason}");
    log.has(1, &["this try will not be undone", "hung"]);
}

#[tokio::test]
async fn each_body_that_ends_after_a_cancel_is_undone_once_all_have_ended() {
    // The worker learns of the cancel by a write, or by a renewal.
    for lease_ms in [30_000, 600] {
        let (rig, world, worker) = World::start().await;
        let handler = |world: Data<World>, steps: Steps| async move {
            tokio::try_join!(world.act(&steps, "a", 500).undo(undo), world.act(&steps, "b", 1500).undo(undo))?;
            world.act(&steps, "never", 0).await
        };
        let worker = worker.lease_ttl(Duration::from_millis(lease_ms)).cancel_grace(Duration::from_secs(2));
        worker.on("job", handler).start().await.unwrap();
        rig.client.cancel(begin(&rig, "job").await, "unwanted").await.unwrap();
        rig.pass(Duration::from_secs(2)).await;
        assert_eq!(world.effects(), ["a", "b", "undo", "undo"], "{lease_ms}");
    }
}

#[tokio::test]
async fn branches_after_a_straight_start_share_a_queue_alike_on_each_run() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        world.act(&steps, "start", 0).await?;
        let items = Mutex::new(0..3);
        let next = || items.lock().unwrap().next();
        let (world, steps) = (&world, &steps);
        let pack = |packer: char, ms| async move {
            while let Some(item) = next() {
                world.act(steps, &format!("{packer}{item}"), ms).await.unwrap();
            }
        };
        futures::join!(pack('a', 200), pack('b', 900));
        nap(steps, "first", 1).await?;
        nap(steps, "second", 1).await
    };
    worker.on("job", handler).start().await.unwrap();
    assert!(rig.outcome(begin(&rig, "job").await).await.is_success());
    assert_eq!(world.effects(), ["start", "a0", "a2", "b1"]);
}

#[tokio::test]
async fn a_worker_that_has_lost_its_lease_unknowingly_takes_no_other_path() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, task: TaskInfo, steps: Steps| async move {
        let ms = if task.claimed.attempt_index.0 == 0 { 9000 } else { 0 };
        let path = tokio::select! {
            _ = world.act(&steps, "pay", ms) => "ship",
            _ = nap(&steps, "limit", 3) => "cancel",
        };
        world.act(&steps, path, 0).await?;
        nap(&steps, "nap", 60).await
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    let revoke =
        RevokeLease { execution_id: id, expected_lease_id: None, worker_instance_id: None, reason: "test".into() };
    rig.engine.revoke_lease(revoke).await.unwrap();
    rig.pass(Duration::from_millis(200)).await;
    // This ends the limit too, before the first worker would write.
    rig.client.promote(id).await.unwrap();
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(world.effects(), ["pay", "ship"]);
}

#[tokio::test]
async fn a_body_that_was_cut_off_beside_a_stored_failure_runs_again_and_is_undone() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, task: TaskInfo, steps: Steps| async move {
        let ms = if task.claimed.attempt_index.0 == 0 { 3_600_000 } else { 0 };
        let hotel = steps.call::<()>("hotel", Child::json("hotel", &()));
        futures::try_join!(world.act(&steps, "flight", ms).undo(undo), hotel).map(drop)
    };
    let hotel = || async { Err::<(), _>(HandlerError::permanent("full")) };
    worker.on("job", handler).on("hotel", hotel).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_millis(200)).await;
    let revoke =
        RevokeLease { execution_id: id, expected_lease_id: None, worker_instance_id: None, reason: "test".into() };
    rig.engine.revoke_lease(revoke).await.unwrap();
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(world.effects(), ["flight", "undo"]);
}

#[tokio::test]
async fn a_step_that_an_error_has_dropped_goes_on_unless_a_fallback_ran() {
    // `book` is dropped with a stored result, or during its body.
    for (book_ms, falls_back) in [(200, true), (200, false), (900, false)] {
        let (rig, world, worker) = World::start().await;
        let handler = move |world: Data<World>, steps: Steps| async move {
            let is_down = world.effects().is_empty();
            let check = async {
                world.act(&steps, "check", 200).await?;
                if is_down { Err(HandlerError::permanent("down")) } else { Ok(()) }
            };
            let book = async { Ok(world.act(&steps, "book", book_ms).await?) };
            let unrelated = async {
                world.act(&steps, "render", 400).await?;
                steps.close::<u8>("close", "notes").await
            };
            let (joined, _) = futures::join!(async { futures::try_join!(check, book) }, unrelated);
            if joined.is_err() && falls_back {
                world.act(&steps, "fallback", 0).await?;
            }
            joined.map(drop)
        };
        worker.on("job", handler).start().await.unwrap();
        let id = begin(&rig, "job").await;
        rig.client.send(id, "notes", &7).await.unwrap();
        assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
        assert_eq!(entries(&rig, id, EntryKind::GaveUp).await.len(), 1);
        rig.client.replay(id, "mended").await.unwrap();
        rig.pass(Duration::from_millis(100)).await;
        if falls_back {
            assert!(misuse(&rig, id).await.contains("an earlier run abandoned"));
        } else {
            assert_eq!(entries(&rig, id, EntryKind::Error).await, []);
            assert!(rig.outcome(id).await.is_success());
            assert_eq!(world.effects().iter().filter(|effect| *effect == "book").count(), 1);
        }
    }
}
