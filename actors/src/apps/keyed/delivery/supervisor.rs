//! Starts and stops the actor of one key, replaces it after a panic, and hands its mailbox over after a move.

use super::Target;
use super::successor::{is_alone, overlapped};
use crate::apps::keyed::ActorContext;
use crate::apps::keyed::activity::{Activity, Registration};
use crate::apps::keyed::adapter::{Running, Served, StartFailure};
use crate::apps::keyed::envelope::{Envelope, Receipt};
use crate::apps::keyed::handover::{self, STOP_HOOK_MAX, Until};
use crate::apps::keyed::inbox::Inbox;
use crate::apps::keyed::kind::Kind;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use futures::future::join;
use leasehold_backend::Clock;
use leasehold_contract::EngineError;
use leasehold_core::error::{BackendErrorKind, BugKind};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_util::sync::CancellationToken;

/// The time that a running message or start hook gets after the grace period of a shutdown.
const AFTER_GRACE: Duration = Duration::from_secs(2);
/// The longest pause before a failed start hook is retried.
const START_PAUSE_MAX: Duration = Duration::from_secs(5);
/// The longest pause before rejected tells are offered again.
const OFFER_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The supervisor of one key in one epoch.
struct Supervisor {
    engine: EngineHandle,
    kind: Arc<Kind>,
    target: Target,
    context: ActorContext,
    inbox: Arc<Inbox>,
    registration: Registration,
    /// True once the key has moved and this node runs the tells that it kept.
    is_extended: bool,
}

/// Starts the supervisor of a new mailbox. Returns false if the ownership term has ended.
pub(super) fn start(
    engine: &EngineHandle,
    kind: &Arc<Kind>,
    context: ActorContext,
    actor_permit: OwnedSemaphorePermit,
    queue: mpsc::Receiver<Envelope>,
) -> bool {
    let name = (kind.name.clone(), context.key.clone());
    let Some(registration) = engine.node.kinds.activity.register(&context.term, name) else { return false };
    let supervisor = Supervisor {
        engine: engine.clone(),
        kind: kind.clone(),
        target: Target { kind: kind.name.clone(), key: context.key.clone() },
        context,
        inbox: Inbox::new(queue, engine.env.clock.clone(), kind.options.idle),
        registration,
        is_extended: false,
    };
    engine.env.tasks.spawn(Role::KeyedActor, supervisor.run(actor_permit));
    true
}

impl Supervisor {
    fn activity(&self) -> &Activity {
        &self.engine.node.kinds.activity
    }

    fn clock(&self) -> &dyn Clock {
        &*self.engine.env.clock
    }

    /// Runs until the key is idle, the epoch ends or the node stops.
    async fn run(mut self, actor_permit: OwnedSemaphorePermit) {
        let stopped = self.engine.node.stopped.clone();
        let run = async {
            let kept = self.run_term(Some(actor_permit)).await;
            if !kept.is_empty() {
                Box::pin(self.run_kept(kept)).await;
            }
        };
        tokio::select! {
            biased;
            () = stopped.cancelled() => {}
            () = run => {}
        }
    }

    /// Serves the mailbox, and then hands it over. Returns the tells if this node must run them, at most once.
    async fn run_term(&self, actor_permit: Option<OwnedSemaphorePermit>) -> Vec<Envelope> {
        let progress = &self.registration.progress;
        let served = CancellationToken::new();
        let serve = async {
            self.serve().await;
            // The forwarded messages may need this permit, if the next actor is on this node too.
            drop(actor_permit);
            served.cancel();
        };

        // Forwarding does not wait for the running message, which may itself be sending to the next owner.
        let hand_over = async {
            self.while_open(served.cancelled()).await;
            let mut tells = self.close_queue().await;
            if !self.is_extended && Box::pin(self.must_keep(&mut tells)).await {
                progress.forwarded.cancel();
                return tells;
            }

            let forward = async {
                let rejected = self.target.forward(&self.engine, tells, &self.context.term).await;
                progress.forwarded.cancel();
                Box::pin(self.offer_again(rejected)).await;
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

    /// Retries rejected tells until an owner accepts them. At the end of a shutdown, the rest counts as dropped.
    ///
    /// They cannot run here: the next actor may have started, and the hooks of a second one would overwrite its state.
    async fn offer_again(&self, mut tells: Vec<Envelope>) {
        if tells.is_empty() {
            return;
        }
        let Target { kind, key } = &self.target;
        tracing::warn!(
            %kind,
            %key,
            count = tells.len(),
            "a keyed actor moved to a node that cannot read some messages; this node will keep trying to deliver \
             them"
        );

        let expired = &self.activity().phases.expired;
        let mut pause = LOOK_EVERY;
        while !tells.is_empty() && expired.run_until_cancelled(self.clock().sleep(pause)).await.is_some() {
            tells = self.target.forward(&self.engine, tells, &self.context.term).await;
            pause = (pause * 2).min(OFFER_PAUSE_MAX);
        }
    }

    /// The borrow is mutable only because a message need not be `Sync`.
    async fn must_keep(&self, tells: &mut [Envelope]) -> bool {
        if tells.is_empty() || self.engine.env.cluster.is_none() {
            return false;
        }
        let messages: Option<Vec<_>> = tells.iter().map(|tell| tell.message.encode().ok()).collect();
        self.target.must_keep(&self.engine, &self.context.term, messages.as_deref()).await
    }

    /// Runs tells after their key has moved. If a later actor may be running, the rest is soon offered to it again.
    async fn run_kept(&mut self, tells: Vec<Envelope>) {
        let Target { kind, key } = &self.target;
        tracing::info!(
            %kind,
            %key,
            count = tells.len(),
            "a keyed actor is moving to a node that cannot read its messages, so this node will handle the queued \
             messages"
        );
        let (sender, queue) = mpsc::channel(tells.len());
        for tell in tells {
            sender.try_reserve().expect("the queue has room for all").send(tell);
        }
        drop(sender);
        self.inbox = Inbox::new(queue, self.engine.env.clock.clone(), self.kind.options.idle);
        self.context.term = self.context.term.extended();
        self.is_extended = true;

        let term = &self.context.term;
        let mut run = std::pin::pin!(self.run_term(None));
        tokio::select! {
            biased;
            _ = &mut run => term.ended.cancel(),
            () = overlapped(&self.engine, term) => {
                term.ended.cancel();
                run.await;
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
            Box::pin(overlapped(&self.engine, &self.context.term)).await;
        };
        if phases.expired.run_until_cancelled(after_move).await.is_none() {
            self.clock().sleep(AFTER_GRACE).await;
        }
    }

    async fn serve(&self) {
        let Target { kind, key } = &self.target;
        self.while_open(handover::wait(&self.engine, &self.context.term, Some((kind, key)), Until::Stopped)).await;

        while let Some(has_message) = self.while_open(self.next_message()).await {
            if has_message {
                // The mailbox stays open during the stop hook, so a new message waits for it.
                self.run_actor().await;
            }
            if self.while_open(self.retire()).await != Some(false) {
                return;
            }
            // A shutdown has no idle time, and the sender needs a turn to queue its message.
            tokio::task::yield_now().await;
        }
    }

    /// Starts the actor, lets it run messages until it is idle or must stop, and stops it.
    async fn run_actor(&self) {
        let Target { kind, key } = &self.target;
        let is_awaited = !self.activity().phases.stopping.is_cancelled();
        let mut actor = None;
        let mut failing_since = None;
        while self.while_open(self.next_message()).await == Some(true) {
            tokio::select! {
                biased;
                flow = self.advance(&mut actor, &mut failing_since) => if flow.is_break() {
                    break;
                },
                () = self.out_of_time() => {
                    tracing::warn!(%kind, %key, "a keyed actor had to stop, so its running call was cancelled");
                }
            }
        }

        if let Some(actor) = actor {
            self.activity().lock().awaited_stop_hooks += u64::from(is_awaited);
            self.stop(actor).await;
            self.activity().lock().awaited_stop_hooks -= u64::from(is_awaited);
        }
    }

    /// Waits until the head holds a message that may start. Returns false if the actor is idle.
    async fn next_message(&self) -> bool {
        while self.inbox.fill_head(self.activity().phases.stopping.cancelled()).await {
            let abandoned = self.inbox.head().take_if(|envelope| envelope.receipt.is_abandoned());
            match abandoned {
                Some(envelope) => envelope.receipt.accepted.settle(),
                None if self.context.is_current() => return true,
                // A late heartbeat may still extend the lease.
                None => self.clock().sleep(LOOK_EVERY).await,
            }
        }
        false
    }

    /// Removes an idle mailbox. Returns false if it has a message, or if one is on its way.
    async fn retire(&self) -> bool {
        let queue = self.inbox.queue().await;
        // A sender queues its envelope before it is dropped, so the count is read first.
        let is_needed = || queue.sender_strong_count() > 1 || !queue.is_empty() || self.inbox.head().is_some();
        self.kind.retire(&self.context.key, &self.context.term, is_needed)
    }

    /// Starts the actor if there is none, and otherwise runs messages.
    async fn advance(&self, actor: &mut Option<Running>, failing_since: &mut Option<Duration>) -> ControlFlow<()> {
        let Some(running) = actor else {
            if self.while_open(Box::pin(self.wait_until_alone())).await.is_some() {
                *actor = Box::pin(self.start_actor(failing_since)).await;
            }
            return ControlFlow::Continue(());
        };
        match running.serve(&self.inbox, self.while_open(self.activity().phases.stopping.cancelled())).await {
            Served::Idle => return ControlFlow::Break(()),
            Served::Interrupted => {}
            Served::Panicked(receipt) => {
                self.activity().lock().started -= 1;
                if let Some(actor) = actor.take() {
                    actor.kill().await;
                }
                self.panicked(receipt);
            }
        }
        ControlFlow::Continue(())
    }

    /// Delays a start after a move while the next owner may be running an actor of this key.
    async fn wait_until_alone(&self) {
        while self.is_extended && !is_alone(&self.engine, &self.context.term) {
            self.clock().sleep(LOOK_EVERY).await;
        }
    }

    /// A failed start hook fails an ask. A tell has no caller who could retry it, so it waits for another start.
    async fn start_actor(&self, failing_since: &mut Option<Duration>) -> Option<Running> {
        let started = Running::start(&self.kind.construct, &self.context, self.target.span(None)).await;
        let is_tell = self.inbox.head().as_ref().is_some_and(|envelope| envelope.receipt.port.is_none());
        let take_receipt = || self.inbox.head().take().map(|envelope| envelope.receipt);
        let error = match started {
            Ok(actor) => {
                *failing_since = None;
                self.activity().lock().started += 1;
                return Some(actor);
            }
            Err(StartFailure::Hook(error)) => error,
            Err(StartFailure::HookPanicked) if is_tell => "it panicked".into(),
            Err(StartFailure::HookPanicked | StartFailure::ConstructorPanicked) => {
                self.panicked(take_receipt());
                return None;
            }
        };

        let Target { kind, key } = &self.target;
        let message = format!("the start hook of the actor {kind:?} with the key {key:?} failed: {error:#}");
        if failing_since.is_none() {
            tracing::error!(
                %kind,
                %key,
                error = &*error,
                "the start hook of a keyed actor failed; the actor handles no messages until a later start succeeds"
            );
            self.engine.env.tree.fail(Role::KeyedActor, Some(self.context.term.partition), &message);
        }

        let now = self.clock().monotonic();
        let pause = now.saturating_sub(*failing_since.get_or_insert(now)).clamp(LOOK_EVERY, START_PAUSE_MAX);
        if is_tell {
            self.while_open(self.clock().sleep(pause)).await;
        } else if let Some(receipt) = take_receipt() {
            receipt.respond(Err(EngineError::Transport { backend: "actor", kind: BackendErrorKind::Other, message }));
        }
        None
    }

    fn panicked(&self, receipt: Option<Receipt>) {
        let kind = &*self.target.kind;
        let key = &*self.target.key;
        tracing::error!(kind, key, "a keyed actor panicked; its next message starts a new instance");
        let cause = format!("the actor {kind:?} with the key {key:?} panicked");
        self.engine.env.tree.fail(Role::KeyedActor, Some(self.context.term.partition), &cause);
        if let Some(receipt) = receipt {
            receipt.respond(Err(EngineError::bug(BugKind::Panic, cause)));
        }
    }

    /// Runs the stop hook, and waits until the application's value is dropped.
    async fn stop(&self, actor: Running) {
        let result = tokio::select! {
            biased;
            result = actor.run_stop_hook(self.target.span(None)) => result,
            () = self.activity().phases.time_limit(self.clock(), STOP_HOOK_MAX) => Err("it timed out".into()),
        };
        actor.kill().await;

        if let Err(error) = &result {
            let Target { kind, key } = &self.target;
            tracing::error!(
                %kind,
                %key,
                error = &**error,
                "the stop hook of a keyed actor failed; the actor has stopped, and the hook is not retried"
            );
        }
        let mut state = self.activity().lock();
        state.started -= 1;
        state.failed_stop_hooks += u64::from(result.is_err());
    }

    /// Closes the mailbox, and returns the tells for the next epoch.
    async fn close_queue(&self) -> Vec<Envelope> {
        let has_moved = self.context.term.ended.is_cancelled();
        if has_moved {
            self.kind.retire(&self.context.key, &self.context.term, || false);
        }

        let tells = self.inbox.close().await;
        // Without a next owner the tells are dropped, and the shutdown logs their number.
        if has_moved { tells } else { Vec::new() }
    }
}
