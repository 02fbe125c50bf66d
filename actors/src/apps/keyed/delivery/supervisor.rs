//! Feeds the mailbox of one key to its actor, starts and stops that actor, and replaces it after a panic.

use super::Target;
use crate::apps::keyed::activity::{Activity, Registration};
use crate::apps::keyed::handover::{self, STOP_HOOK_MAX, Until};
use crate::apps::keyed::kind::Kind;
use crate::apps::keyed::letter::{Delivery, Head, Letter, Receipt};
use crate::apps::keyed::shell::{Running, Turned};
use crate::apps::keyed::{ActorContext, HookError};
use crate::apps::tenure::LOOK_EVERY;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use futures::future::join;
use leasehold_backend::Clock;
use leasehold_contract::EngineError;
use leasehold_core::error::{BackendErrorKind, BugKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedSemaphorePermit, mpsc};
use tokio_util::sync::CancellationToken;

/// The time that a running message or start hook gets after the grace period of a shutdown.
const AFTER_GRACE: Duration = Duration::from_secs(2);
/// The longest pause before a failed start hook is retried.
const START_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The supervisor of one key in one epoch.
struct Supervisor {
    engine: EngineHandle,
    kind: Arc<Kind>,
    target: Target,
    context: ActorContext,
    head: Head,
    /// The messages behind the head.
    queue: Mutex<mpsc::Receiver<Letter>>,
    registration: Registration,
}

/// Starts the supervisor of a new mailbox. Returns false if the tenure has ended.
pub(super) fn start(
    engine: &EngineHandle,
    kind: &Arc<Kind>,
    context: ActorContext,
    seat: OwnedSemaphorePermit,
    queue: mpsc::Receiver<Letter>,
) -> bool {
    let name = (kind.name.clone(), context.key.clone());
    let Some(registration) = engine.node.kinds.activity.register(&context.tenure, name) else { return false };
    let supervisor = Supervisor {
        engine: engine.clone(),
        kind: kind.clone(),
        target: Target { kind: kind.name.clone(), key: context.key.clone() },
        context,
        head: Head::default(),
        queue: Mutex::new(queue),
        registration,
    };
    engine.env.tasks.spawn(Role::KeyedActor, supervisor.run(seat));
    true
}

impl Drop for Supervisor {
    /// The caller of an ask may find the next owner. A tell ends with this node.
    fn drop(&mut self) {
        let first = self.head.lock().take();
        let queue = self.queue.get_mut();
        queue.close();
        for letter in first.into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())) {
            drop(letter.return_ask());
        }
    }
}

impl Supervisor {
    fn activity(&self) -> &Activity {
        &self.engine.node.kinds.activity
    }

    fn clock(&self) -> &dyn Clock {
        &*self.engine.env.clock
    }

    /// Runs until the key is idle, the epoch ends or the node stops.
    async fn run(mut self, seat: OwnedSemaphorePermit) {
        let stopped = self.engine.node.stopped.clone();
        let run = async {
            let mut kept = self.run_tenure(Some(seat)).await;
            while !kept.is_empty() {
                kept = Box::pin(self.run_kept(kept)).await;
            }
        };
        tokio::select! {
            biased;
            () = stopped.cancelled() => {}
            () = run => {}
        }
    }

    /// Serves the mailbox, and then hands it over. Returns the tells if the next owner cannot run them.
    async fn run_tenure(&self, seat: Option<OwnedSemaphorePermit>) -> Vec<Letter> {
        let progress = &self.registration.progress;
        let served = CancellationToken::new();
        let serve = async {
            self.serve().await;
            // The forwarded messages may need this seat, if the next actor is on this node too.
            drop(seat);
            served.cancel();
        };

        // Forwarding does not wait for the running message, which may itself be sending to the next owner.
        let hand_over = async {
            self.while_open(served.cancelled()).await;
            let mut tells = self.close_queue().await;
            if Box::pin(self.must_keep(&mut tells)).await {
                progress.forwarded.cancel();
                return tells;
            }

            let forward = async {
                self.target.forward(&self.engine, tells, self.context.fence()).await;
                progress.forwarded.cancel();
            };
            let stop = async {
                served.cancelled().await;
                progress.stopped.cancel();
            };
            join(forward, stop).await;
            Vec::new()
        };
        join(serve, hand_over).await.1
    }

    /// The borrow is mutable only because a message need not be `Sync`.
    async fn must_keep(&self, tells: &mut [Letter]) -> bool {
        if tells.is_empty() || self.engine.env.cluster.is_none() {
            return false;
        }
        let messages: Option<Vec<_>> = tells.iter().map(|tell| tell.message.encode().ok()).collect();
        self.target.must_keep(&self.engine, &self.context.tenure, messages.as_deref()).await
    }

    /// Runs tells after their key has moved, for as long as no later actor can start.
    async fn run_kept(&mut self, tells: Vec<Letter>) -> Vec<Letter> {
        let Target { kind, key } = &self.target;
        tracing::info!(%kind, %key, count = tells.len(), "an actor's next owner cannot read its messages, so they run here");
        let (sender, queue) = mpsc::channel(tells.len());
        for tell in tells {
            sender.try_reserve().expect("the queue has room for all").send(tell);
        }
        drop(sender);
        self.queue = Mutex::new(queue);
        self.context.tenure = self.context.tenure.extended();

        let tenure = &self.context.tenure;
        let mut run = std::pin::pin!(self.run_tenure(None));
        tokio::select! {
            biased;
            kept = &mut run => {
                tenure.ended.cancel();
                kept
            }
            () = self.target.overlapped(&self.engine, tenure) => {
                tenure.ended.cancel();
                run.await
            }
        }
    }

    /// Runs `work`, unless the epoch or the grace period of a shutdown ends first.
    async fn while_open<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.context.superseded() => None,
            () = self.activity().phases.expired.cancelled() => None,
            done = work => Some(done),
        }
    }

    /// Waits until the running message or start hook must be cancelled.
    async fn out_of_time(&self) {
        let phases = &self.activity().phases;
        let after_move = async {
            self.context.superseded().await;
            Box::pin(self.target.overlapped(&self.engine, &self.context.tenure)).await;
        };
        if phases.expired.run_until_cancelled(after_move).await.is_none() {
            self.clock().sleep(AFTER_GRACE).await;
        }
    }

    async fn serve(&self) {
        let Target { kind, key } = &self.target;
        self.while_open(handover::wait(&self.engine, &self.context.tenure, Some((kind, key)), Until::Stopped)).await;

        let departure = &self.context.tenure.departure;
        let mut actor = None;
        let mut failing_since = None;
        let mut alive = None;
        loop {
            let next_turn = async { (self.next_message().await, departure.turn(kind, key).await) };
            let next = tokio::select! {
                biased;
                next = self.while_open(next_turn) => next,
                () = departure.stop.cancelled(), if alive.is_some() => {
                    self.stop(actor.take()).await;
                    alive = None;
                    continue;
                }
            };
            let Some((has_message, _turn)) = next else { break };
            if alive.is_none() {
                alive = Some(departure.actors.subscribe());
            }

            if has_message {
                tokio::select! {
                    biased;
                    () = self.advance(&mut actor, &mut failing_since) => {}
                    () = self.out_of_time() => {
                        tracing::warn!(%kind, %key, "a keyed actor had to stop, so its running call was cancelled");
                    }
                }
            } else {
                // The mailbox stays open meanwhile, so a new message waits for the stop hook.
                self.stop(actor.take()).await;
                if self.retire().await {
                    return;
                }
                // A shutdown has no idle time, and the sender needs a turn to queue its message.
                tokio::task::yield_now().await;
            }
        }
        self.stop(actor).await;
    }

    /// Waits until the head holds a message that may start. Returns false if the actor is idle.
    async fn next_message(&self) -> bool {
        loop {
            if self.head.lock().is_none() {
                let mut queue = self.queue.lock().await;
                tokio::select! {
                    biased;
                    letter = queue.recv() => match letter {
                        None => return false,
                        letter => *self.head.lock() = letter,
                    },
                    () = self.activity().phases.stopping.cancelled() => return false,
                    () = async { self.clock().sleep(self.kind.options.idle).await } => return false,
                }
            }

            let abandoned = self.head.lock().take_if(|letter| letter.receipt.is_abandoned());
            match abandoned {
                Some(letter) => letter.receipt.accepted.settle(),
                None if self.context.is_current() => return true,
                // A late heartbeat may still extend the lease.
                None => self.clock().sleep(LOOK_EVERY).await,
            }
        }
    }

    /// Removes an idle mailbox. Returns false if a message is on its way.
    async fn retire(&self) -> bool {
        let queue = self.queue.lock().await;
        // A sender queues its letter before it is dropped, so the count is read first.
        let is_needed = || queue.sender_strong_count() > 1 || !queue.is_empty();
        self.kind.retire(&self.context.key, &self.context.tenure, is_needed)
    }

    /// Starts the actor if there is none, and otherwise runs one message.
    async fn advance(&self, actor: &mut Option<Running>, failing_since: &mut Option<Duration>) {
        let Some(running) = actor else {
            *actor = Box::pin(self.start_actor(failing_since)).await;
            return;
        };
        match running.turn(&self.head).await {
            Turned::Replied(receipt, reply) => receipt.respond(Ok(Delivery::Done(Some(reply)))),
            Turned::Unstarted => {}
            Turned::Panicked(receipt) => {
                self.activity().lock().started -= 1;
                if let Some(actor) = actor.take() {
                    actor.kill().await;
                }
                self.panicked(receipt);
            }
        }
    }

    async fn start_actor(&self, failing_since: &mut Option<Duration>) -> Option<Running> {
        match Running::start(&self.kind.construct, &self.context, self.target.span(None)).await {
            Some(Ok(actor)) => {
                *failing_since = None;
                self.activity().lock().started += 1;
                return Some(actor);
            }
            Some(Err(error)) => self.start_failed(&error, failing_since).await,
            None => {
                let letter = self.head.lock().take();
                self.panicked(letter.map(|letter| letter.receipt));
            }
        }
        None
    }

    /// Fails an ask. A tell has no caller who could retry it, so it waits for another start.
    async fn start_failed(&self, error: &HookError, failing_since: &mut Option<Duration>) {
        let Target { kind, key } = &self.target;
        let message = format!("the start hook of the actor {kind:?} with the key {key:?} failed: {error:#}");
        if failing_since.is_none() {
            tracing::error!(%kind, %key, error = &**error, "the start hook of a keyed actor failed");
            self.engine.env.tree.fail(Role::KeyedActor, Some(self.context.tenure.partition), &message);
        }

        let now = self.clock().monotonic();
        let failing_for = now.saturating_sub(*failing_since.get_or_insert(now));
        let gives_up = failing_for >= self.kind.options.idle;
        let failed = self.head.lock().take_if(|letter| letter.receipt.port.is_some() || gives_up);
        match failed {
            Some(Letter { receipt, .. }) if receipt.port.is_some() => {
                receipt.respond(Err(EngineError::Transport {
                    backend: "actor",
                    kind: BackendErrorKind::Other,
                    message,
                }));
            }
            Some(_) => tracing::warn!(%kind, %key, %error, "a message was dropped because its actor cannot start"),
            None => {
                self.while_open(self.clock().sleep(failing_for.clamp(LOOK_EVERY, START_PAUSE_MAX))).await;
            }
        }
    }

    fn panicked(&self, receipt: Option<Receipt>) {
        let kind = &*self.target.kind;
        let key = &*self.target.key;
        tracing::error!(kind, key, "a keyed actor has panicked; its next message starts a new one");
        let cause = format!("the application's actor {kind:?} of the key {key:?} has panicked");
        self.engine.env.tree.fail(Role::KeyedActor, Some(self.context.tenure.partition), &cause);
        if let Some(receipt) = receipt {
            receipt.respond(Err(EngineError::bug(BugKind::Panic, cause)));
        }
    }

    /// Runs the stop hook, and waits until the application's value is dropped.
    async fn stop(&self, actor: Option<Running>) {
        let Some(actor) = actor else { return };
        let result = tokio::select! {
            biased;
            result = actor.run_stop_hook(self.target.span(None)) => result,
            () = self.activity().phases.time_limit(self.clock(), STOP_HOOK_MAX) => Err("it took too long".into()),
        };
        actor.kill().await;

        if let Err(error) = &result {
            let Target { kind, key } = &self.target;
            tracing::error!(%kind, %key, error = &**error, "the stop hook of a keyed actor failed");
        }
        let mut state = self.activity().lock();
        state.started -= 1;
        state.failed_stop_hooks += u64::from(result.is_err());
    }

    /// Closes the mailbox. Returns asks to their callers, and collects the tells for the next epoch in their order.
    async fn close_queue(&self) -> Vec<Letter> {
        let has_moved = self.context.tenure.ended.is_cancelled();
        if has_moved {
            self.kind.retire(&self.context.key, &self.context.tenure, || false);
        }

        let mut queue = self.queue.lock().await;
        queue.close();
        let mut tells = Vec::from_iter(self.head.lock().take().and_then(Letter::return_ask));
        while let Some(letter) = queue.recv().await {
            tells.extend(letter.return_ask());
        }
        drop(queue);

        // Without a next owner the tells are dropped, and the shutdown logs their number.
        if has_moved { tells } else { Vec::new() }
    }
}
