//! Runs the calls of one [`Instance`](crate::apps::live::Instance): its messages, timers and stream items, one at a
//! time.
//!
//! [`Running::serve`] alternates between the mailbox and the `Inputs`, which hold the timers and streams. It runs the
//! calls in batches, between which other tasks get the thread. Every message passes through this file, so it avoids
//! locks, timers and clock reads where it can.
//!
//! A call starts only while the [ownership term](crate::apps::ownership_term) holds. An actor stops when it has been
//! idle for a while, unless it has a subscription, a reply that is still being computed, a stream or a timer that fires
//! once.

use super::HookError;
use super::delivery::{METHOD_FAILED, Upstream};
use super::envelope::{Delivery, Envelope, MessagePermit, Receipt};
use super::inputs::Input;
use super::instance::{Instance, Reply, describe};
use super::mailbox::{Mailbox, Popped, Status};
use super::payload::{Message, Payload};
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::{Clock, Sleep};
use leasehold_contract::EngineError;
use leasehold_core::error::{BackendErrorKind, BugKind};
use leasehold_fleet::panic_message;
use std::borrow::Cow;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;
use tracing::{Instrument, Span};

/// An actor lets other tasks run after this many calls in a row, or after this time. A sender pauses after 128 tells,
/// and yielding within such a burst would wake another thread.
const BATCH_CALLS: u32 = 256;
const BATCH_TIME: Duration = Duration::from_micros(200);

/// The reason why an instance has stopped taking calls.
pub(super) enum Served {
    /// It is idle, it has asked to stop, or its ownership term or its node is ending.
    Stop,
    /// It has panicked with this text, in this message.
    Panicked(String, Option<Receipt>),
}

/// The next thing for an instance to do.
enum Work {
    Call(Message, Span, Option<Receipt>),
    End(Served),
}

/// The calls that an actor runs without a pause.
struct Batch {
    began: Duration,
    calls: u32,
    /// True if the ownership term held when the batch began. Checking the node's lease in the store reads the clock. A
    /// batch is shorter than that lease's precision, so one check is enough.
    has_lease: bool,
}

/// A started instance.
pub(super) struct Running {
    pub instance: Box<dyn Instance>,
    /// The end of the last activity, or `None` while one is in progress.
    active_at: Option<Duration>,
    /// True after a message, so that a timer or a stream goes next.
    is_inputs_turn: bool,
    batch: Option<Batch>,
    /// One sleep for the next timer and the idle stop. It is replaced only by an earlier one, so it can end too soon.
    alarm: Option<(Duration, Sleep)>,
}

impl Running {
    pub fn new(mut instance: Box<dyn Instance>, now: Duration) -> Self {
        instance.inputs().begin(now);
        Self { instance, active_at: None, is_inputs_turn: false, batch: None, alarm: None }
    }

    /// Runs calls until the instance must stop. Dropping the future cancels the running call, and keeps the instance.
    ///
    /// The caller must wake the task when the ownership term ends, and in each phase of a shutdown.
    pub async fn serve(&mut self, engine: &Arc<EngineHandle>, mailbox: &Arc<Mailbox>) -> Served {
        loop {
            let (message, span, receipt) = match poll_fn(|context| self.poll_work(context, engine, mailbox)).await {
                Work::Call(message, span, receipt) => (message, span, receipt),
                Work::End(served) => return served,
            };

            let method = message.method();
            let reply = match message {
                Message::Subscribe(topic) => {
                    let upstream = Upstream::Local(self.instance.inputs().topics.subscribe(topic), mailbox.keep());
                    Ok(Reply::Now(Ok(Box::new(upstream))))
                }
                message @ Message::Call { .. } => {
                    guarded(span.clone(), async { self.instance.call(message).await }).await
                }
            };
            match reply {
                Ok(Reply::Now(result)) => respond(mailbox, &method, result, receipt),
                Ok(Reply::Later(result)) => {
                    reply_later(engine, mailbox, method, result.instrument(span).boxed(), receipt);
                }
                Err(panic) => return Served::Panicked(panic, receipt),
            }

            if self.instance.inputs().wants_stop {
                return Served::Stop;
            }
        }
    }

    /// Returns the next call or the reason to stop. If there is neither, it arranges for the task to be woken.
    #[inline]
    fn poll_work(&mut self, context: &mut Context<'_>, engine: &EngineHandle, mailbox: &Mailbox) -> Poll<Work> {
        let clock = &*engine.env.clock;
        let phases = &mailbox.kind.activity.phases;
        let now = clock.monotonic();
        let mut active_at = *self.active_at.get_or_insert(now);
        if mailbox.term.ended.is_set() || phases.expired.is_set() {
            return Poll::Ready(Work::End(Served::Stop));
        }
        // The batch is over. Yield to other tasks, and continue right afterwards.
        let Some(may_start) = self.continue_batch(mailbox, now) else {
            context.waker().wake_by_ref();
            return Poll::Pending;
        };

        // Inputs take turns with messages. They end early in a shutdown, which they must not prolong.
        let has_sources = self.instance.inputs().has_sources();
        let takes_inputs = has_sources && may_start && !phases.closed.is_set();
        let is_inputs_turn = std::mem::take(&mut self.is_inputs_turn);
        if takes_inputs
            && is_inputs_turn
            && let Some(work) = self.poll_input(context, mailbox, now)
        {
            return Poll::Ready(work);
        }

        let (is_blocked, is_kept) = match self.pop(context, mailbox, may_start) {
            Popped::Envelope(Envelope { message, span, receipt }) => {
                self.active_at = None;
                self.is_inputs_turn = true;
                return Poll::Ready(Work::Call(message, span, Some(receipt)));
            }
            Popped::Empty { is_closed, .. } if is_closed || phases.stopping.is_set() => {
                return Poll::Ready(Work::End(Served::Stop));
            }
            Popped::Empty { is_kept, was_released, .. } => {
                if was_released {
                    active_at = *self.active_at.insert(now);
                }
                (false, is_kept)
            }
            // A message is waiting for the ownership term to hold again, so the actor is not idle.
            Popped::Blocked => (true, true),
        };

        // The idle check comes before the inputs, because a slow periodic call is always due.
        let idle_at = active_at + mailbox.kind.options.idle;
        if idle_at <= now && !is_kept && !self.is_kept_by_inputs() {
            return Poll::Ready(Work::End(Served::Stop));
        }
        if takes_inputs && let Some(work) = self.poll_input(context, mailbox, now) {
            return Poll::Ready(work);
        }

        let idle_at = (!is_kept && !self.is_kept_by_inputs()).then_some(idle_at);
        let timer = if takes_inputs { self.instance.inputs().next_timer() } else { None };
        // Nothing announces that a paused ownership term holds again.
        let retry_at = (!may_start && (is_blocked || has_sources)).then(|| now + LOOK_EVERY);
        let wake_at = [idle_at, timer, retry_at].into_iter().flatten().min();
        // A test clock needs to know until when the actor has nothing to do.
        if clock.skips() {
            mailbox.set_status(Status::Waiting(wake_at));
        }
        self.sleep(context, clock, wake_at);
        Poll::Pending
    }

    /// Counts a poll, and returns whether it may start a call. Returns `None` if other tasks must run first.
    fn continue_batch(&mut self, mailbox: &Mailbox, now: Duration) -> Option<bool> {
        let batch = self.batch.get_or_insert_with(|| Batch { began: now, calls: 0, has_lease: mailbox.term.holds() });
        batch.calls += 1;
        if batch.calls > BATCH_CALLS || now > batch.began + BATCH_TIME {
            self.batch = None;
            return None;
        }
        Some(batch.has_lease && mailbox.term.seems_to_hold())
    }

    fn is_kept_by_inputs(&mut self) -> bool {
        self.instance.inputs().prevents_idle_stop()
    }

    /// Takes the next envelope that somebody still wants.
    #[inline]
    fn pop(&self, context: &Context<'_>, mailbox: &Mailbox, may_start: bool) -> Popped {
        loop {
            match mailbox.pop(context, may_start) {
                Popped::Envelope(envelope) if envelope.receipt.is_abandoned() => envelope.receipt.permit.settle(),
                popped => return popped,
            }
        }
    }

    /// Returns the call of a due timer or of a stream item, if there is one.
    fn poll_input(&mut self, context: &mut Context<'_>, mailbox: &Mailbox, now: Duration) -> Option<Work> {
        let inputs = self.instance.inputs();
        let Input { mut message, is_activity } = match catch_unwind(AssertUnwindSafe(|| inputs.poll(context, now))) {
            Ok(input) => input?,
            Err(panic) => return Some(Work::End(Served::Panicked(panic_message(&*panic), None))),
        };
        if is_activity {
            self.active_at = None;
        }

        if let Err(error) = mailbox.kind.prepare(&mut message) {
            respond(mailbox, &message.method(), Err(error.into()), None);
            // The other inputs have not been polled yet.
            context.waker().wake_by_ref();
            return None;
        }
        mailbox.set_status(Status::running(message.method()));
        Some(Work::Call(message, mailbox.target.span(None), None))
    }

    /// Ends the batch, and wakes the task at the latest at this time.
    fn sleep(&mut self, context: &mut Context<'_>, clock: &dyn Clock, wake_at: Option<Duration>) {
        self.batch = None;
        let Some(wake_at) = wake_at else { return };

        self.alarm.take_if(|(at, _)| *at > wake_at);
        let (_, sleep) = self.alarm.get_or_insert_with(|| (wake_at, clock.sleep_until(wake_at)));
        if sleep.as_mut().poll(context).is_ready() {
            self.alarm = None;
            context.waker().wake_by_ref();
        }
    }
}

/// Runs the application's code in a span, and returns the text of a panic.
pub(super) fn guarded<T>(span: Span, work: impl Future<Output = T>) -> impl Future<Output = Result<T, String>> {
    let caught = AssertUnwindSafe(work).catch_unwind().instrument(span);
    caught.map(|ended| ended.map_err(|panic| panic_message(&*panic)))
}

/// Passes a method's result to its asker. Without an asker, an error is logged.
#[inline]
fn respond(mailbox: &Mailbox, method: &str, result: Result<Payload, HookError>, receipt: Option<Receipt>) {
    let outcome = result.map(|reply| Delivery::Done(Some(reply))).map_err(|error| {
        let message = describe(&error);
        if receipt.as_ref().is_none_or(|receipt| receipt.reply_to.is_none() || receipt.is_abandoned()) {
            let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
            tracing::error!(kind, key, method, error = message, "a live actor's method failed, and nobody awaits it");
        }
        EngineError::Transport { backend: METHOD_FAILED, kind: BackendErrorKind::Other, message }
    });
    if let Some(receipt) = receipt {
        receipt.respond(outcome);
    }
}

/// Computes a reply in a task of its own, which ends early if its asker leaves.
fn reply_later(
    engine: &Arc<EngineHandle>,
    mailbox: &Arc<Mailbox>,
    method: Cow<'static, str>,
    result: BoxFuture<'static, Result<Payload, HookError>>,
    mut receipt: Option<Receipt>,
) {
    // A tick or a stream item has no permit yet. At the limit, its task runs without one.
    receipt = receipt.or_else(|| Some(Receipt { reply_to: None, permit: MessagePermit::take(mailbox.clone()).ok()? }));
    if let Some(receipt) = &mut receipt {
        receipt.permit.make_late();
    }

    let (owner, mailbox, keeper) = (engine.clone(), mailbox.clone(), mailbox.keep());
    let reply = async move {
        let _keeper = keeper;
        let reply_to = receipt.as_mut().and_then(|receipt| receipt.reply_to.as_mut());
        let asker_left = futures::future::OptionFuture::from(reply_to.map(tokio::sync::oneshot::Sender::closed));
        let result = tokio::select! {
            biased;
            () = owner.env.terms.node_ended.wait() => return,
            Some(()) = asker_left => None,
            result = guarded(Span::none(), result) => Some(result),
        };
        match result {
            Some(Ok(result)) => respond(&mailbox, &method, result, receipt),
            Some(Err(panic)) => report_panic(&owner, &mailbox, &panic, receipt),
            None => drop(receipt.map(|receipt| receipt.permit.settle())),
        }
    };
    engine.env.tasks.spawn_application(reply.boxed());
}

/// Logs and counts a panic, and passes its text to the asker.
pub(super) fn report_panic(engine: &EngineHandle, mailbox: &Mailbox, panic: &str, receipt: Option<Receipt>) {
    let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
    tracing::error!(kind, key, panic, "a live actor panicked");
    mailbox.kind.counters.panics.fetch_add(1, Ordering::Relaxed);

    let cause = format!("the actor {kind:?} with the key {key:?} panicked: {panic}");
    engine.env.tree.fail(Role::LiveActor, Some(mailbox.term.partition), &cause);
    if let Some(receipt) = receipt {
        receipt.respond(Err(EngineError::bug(BugKind::Panic, cause)));
    }
}
