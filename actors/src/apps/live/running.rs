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

use super::StopReason;
use super::activity::Calls;
use super::commits::{Effect, Readiness};
use super::envelope::{Envelope, MessagePermit, Receipt};
use super::errors::for_caller;
use super::instance::Instance;
use super::mailbox::{Mailbox, Popped, Status};
use super::payload::Message;
use super::reply::Reply;
use super::response::{Response, guarded, respond};
use super::sources::Input;
use crate::engine::EngineHandle;
use crate::shared::meters::CALL;
use crate::shared::meters::table::Metric;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::{Clock, Sleep};
use leasehold_fleet::panic_message;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tracing::Span;

/// An actor lets other tasks run after this many calls in a row, or after `BATCH_TIME`.
///
/// A sender yields after 128 tells. The limit is higher, because yielding in the middle of those would wake another
/// thread.
const BATCH_CALLS: u32 = 256;
const BATCH_TIME: Duration = Duration::from_micros(200);

/// The reason why an instance has stopped taking calls.
pub(super) enum Served {
    Stop(StopReason),
    /// It has panicked or timed out. The fields are the error's text and the receipt of the message, if any.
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
    /// The number of times that the actor has looked for work.
    polls: u32,
    has_calls: bool,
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
    /// The wait for a paused ownership term to hold again.
    resumed: Option<BoxFuture<'static, ()>>,
    /// The time at which the last call began, until its duration is recorded.
    call_began: Option<Duration>,
    /// The calls of this batch. Adding each to the kind's metrics would make all its actors share a lock.
    calls: Calls,
    /// True once a call has returned.
    pub has_worked: bool,
}

impl Running {
    pub fn new(mut instance: Box<dyn Instance>, now: Duration) -> Self {
        instance.inputs().begin(now);
        Self {
            instance,
            active_at: None,
            is_inputs_turn: false,
            batch: None,
            alarm: None,
            resumed: None,
            call_began: None,
            calls: Calls::default(),
            has_worked: false,
        }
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

            let method = message.method.clone();
            let call = guarded(span.clone(), async { self.instance.call(message).await });
            // A test clock jumps ahead while methods run, so it must not enforce the timeout.
            let returned = match mailbox.kind.options.method_timeout.filter(|_| !engine.env.clock.skips()) {
                None => call.await,
                Some(timeout) => Box::pin(within(engine, &method, timeout, call)).await,
            };
            let reply = match returned {
                Ok(reply) => self.end_call(reply),
                Err(panic) => {
                    mailbox.kind.count(Metric::LiveCalls, "panic");
                    return Served::Panicked(panic, receipt);
                }
            };

            let inputs = self.instance.inputs();
            inputs.emit(Effect::Response(Response::new(mailbox, method, reply, span, receipt)));
            if inputs.wants_stop {
                return Served::Stop(StopReason::Requested);
            }
        }
    }

    /// Commits and counts a call that has returned. If its changes were rolled back, it fails whatever it has returned.
    #[inline]
    fn end_call(&mut self, mut reply: Reply) -> Reply {
        if let Some(commits) = &self.instance.inputs().commits
            && let Err(error) = commits.end_method()
            && !matches!(reply, Reply::Now(Err(_)))
        {
            reply = Reply::Now(Err(error.into()));
        }

        self.has_worked = true;
        self.calls.ok += u64::from(matches!(reply, Reply::Now(Ok(_))));
        self.calls.failed += u64::from(matches!(reply, Reply::Now(Err(_))));
        reply
    }

    /// Ends the batch, and adds its calls to the metrics.
    pub fn end_batch(&mut self, engine: &EngineHandle, mailbox: &Mailbox) {
        if self.call_began.is_some() {
            self.time_last_call(engine.env.clock.monotonic());
        }
        if self.batch.take().is_some_and(|batch| batch.has_calls) {
            mailbox.kind.counters.calls.lock().merge(&std::mem::take(&mut self.calls));
        }
    }

    #[inline]
    fn time_last_call(&mut self, now: Duration) {
        if let Some(began) = self.call_began.take() {
            self.calls.durations.observe(&CALL, now.saturating_sub(began).as_micros() as u64);
        }
    }

    /// Records that a call begins.
    #[inline]
    fn begin_call(&mut self, now: Duration, message: Message, span: Span, receipt: Option<Receipt>) -> Work {
        self.call_began = Some(now);
        if let Some(batch) = &mut self.batch {
            batch.has_calls = true;
        }
        Work::Call(message, span, receipt)
    }

    /// Returns the next call or the reason to stop. If there is neither, it arranges for the task to be woken.
    #[inline]
    fn poll_work(&mut self, context: &mut Context<'_>, engine: &EngineHandle, mailbox: &Arc<Mailbox>) -> Poll<Work> {
        let clock = &*engine.env.clock;
        let phases = &mailbox.kind.activity.phases;
        let now = clock.monotonic();
        let mut active_at = *self.active_at.get_or_insert(now);
        self.time_last_call(now);

        // Stop after a failed write, a move, the end of a shutdown's grace period or an operator's request.
        let readiness = self.instance.inputs().commits.as_ref().map_or(Readiness::Ready, |commits| commits.readiness());
        let fault = (readiness == Readiness::Faulted).then_some(StopReason::WriteRefused);
        if let Some(reason) = fault.or_else(|| mailbox.interruption()) {
            return Poll::Ready(Work::End(Served::Stop(reason)));
        }
        // The batch is over. Yield to other tasks, and continue right afterwards.
        let Some(is_owner) = self.continue_batch(mailbox, now) else {
            self.end_batch(engine, mailbox);
            context.waker().wake_by_ref();
            return Poll::Pending;
        };

        let may_start = is_owner && readiness == Readiness::Ready;

        // Timers and streams alternate with messages. They are no longer polled once a shutdown rejects new messages,
        // so that they cannot prolong it.
        let has_sources = self.instance.inputs().sources().is_some();
        let takes_inputs = has_sources && may_start && !phases.closed.is_set();
        let is_inputs_turn = std::mem::take(&mut self.is_inputs_turn);
        if takes_inputs
            && is_inputs_turn
            && let Some(work) = self.poll_input(context, mailbox, now)
        {
            return Poll::Ready(work);
        }

        // Take the next message. If there is none, `is_kept` says whether something prevents an idle stop.
        let (is_blocked, is_kept) = match self.pop(context, mailbox, may_start) {
            Popped::Envelope(Envelope { message, span, receipt }) => {
                self.active_at = None;
                self.is_inputs_turn = true;
                return Poll::Ready(self.begin_call(now, message, span, Some(receipt)));
            }
            Popped::Empty { is_closed, .. } if is_closed || phases.stopping.is_set() => {
                let reason = if is_closed { StopReason::Moved } else { StopReason::Shutdown };
                return Poll::Ready(Work::End(Served::Stop(reason)));
            }
            Popped::Empty { is_kept, was_released, .. } => {
                if was_released {
                    active_at = *self.active_at.insert(now);
                }
                (false, is_kept)
            }
            // A message is waiting for a write or for the ownership term, so the actor is not idle.
            Popped::Blocked => (true, true),
        };

        // The idle check comes before the inputs, because a slow periodic call is always due.
        let idle_at = active_at + mailbox.kind.options.idle;
        if idle_at <= now && !is_kept && !self.is_kept_by_inputs() {
            return Poll::Ready(Work::End(Served::Stop(StopReason::Idle)));
        }
        if takes_inputs && let Some(work) = self.poll_input(context, mailbox, now) {
            return Poll::Ready(work);
        }

        // There is nothing to do. Sleep until the next timer or the idle stop, whichever comes first.
        let idle_at = (!is_kept && !self.is_kept_by_inputs()).then_some(idle_at);
        let timer = self.instance.inputs().sources().and_then(|sources| sources.next_timer()).filter(|_| takes_inputs);
        let wake_at = idle_at.into_iter().chain(timer).min();
        if !is_owner && (is_blocked || has_sources) {
            self.wait_for_term(context, mailbox);
        }
        // A test clock needs to know until when the actor has nothing to do.
        if clock.skips() {
            mailbox.set_status(Status::Waiting(wake_at));
        }
        self.end_batch(engine, mailbox);
        self.sleep(context, clock, wake_at);
        Poll::Pending
    }

    /// Counts a poll, and returns whether this node still owns the key. Returns `None` if the batch is over.
    fn continue_batch(&mut self, mailbox: &Mailbox, now: Duration) -> Option<bool> {
        let batch = self.batch.get_or_insert_with(|| Batch {
            began: now,
            polls: 0,
            has_calls: false,
            has_lease: mailbox.term.holds(),
        });
        batch.polls += 1;
        if batch.polls > BATCH_CALLS || now > batch.began + BATCH_TIME {
            return None;
        }
        Some(batch.has_lease && mailbox.term.seems_to_hold())
    }

    fn is_kept_by_inputs(&mut self) -> bool {
        self.instance.inputs().sources().is_some_and(|sources| sources.prevents_idle_stop())
    }

    /// Wakes the task once its ownership term holds again.
    fn wait_for_term(&mut self, context: &mut Context<'_>, mailbox: &Mailbox) {
        let resumed = self.resumed.get_or_insert_with(|| {
            let term = mailbox.term.clone();
            async move { term.until_holds().await }.boxed()
        });
        if resumed.as_mut().poll(context).is_ready() {
            self.resumed = None;
            context.waker().wake_by_ref();
        }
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
    fn poll_input(&mut self, context: &mut Context<'_>, mailbox: &Arc<Mailbox>, now: Duration) -> Option<Work> {
        let sources = self.instance.inputs().sources()?;
        let polled = catch_unwind(AssertUnwindSafe(|| sources.poll(context, mailbox, now)));
        let Input { mut message, later, is_activity } = match polled {
            Ok(input) => input?,
            Err(panic) => return Some(Work::End(Served::Panicked(panic_message(&*panic), None))),
        };
        if is_activity {
            self.active_at = None;
        }

        if let Err(error) = mailbox.kind.definition.prepare(&mut message) {
            respond(mailbox, &message.method, Err(for_caller(error).into()), None);
            // The other inputs have not been polled yet.
            context.waker().wake_by_ref();
            return None;
        }

        mailbox.begin_call(message.method.clone());
        // A shutdown waits for a late reply through its permit.
        let receipt = later.map(|slot| Receipt {
            reply_to: None,
            permit: MessagePermit::unbounded(mailbox.clone()),
            later: Some(slot),
        });
        Some(self.begin_call(now, message, mailbox.target.span(None), receipt))
    }

    /// Wakes the task at the latest at this time.
    fn sleep(&mut self, context: &mut Context<'_>, clock: &dyn Clock, wake_at: Option<Duration>) {
        let Some(wake_at) = wake_at else { return };

        self.alarm.take_if(|(at, _)| *at > wake_at);
        let (_, sleep) = self.alarm.get_or_insert_with(|| (wake_at, clock.sleep_until(wake_at)));
        if sleep.as_mut().poll(context).is_ready() {
            self.alarm = None;
            context.waker().wake_by_ref();
        }
    }
}

/// Runs a call, and fails like a panic if it takes longer than `timeout`.
async fn within(
    engine: &EngineHandle,
    method: &str,
    timeout: Duration,
    call: impl Future<Output = Result<Reply, String>>,
) -> Result<Reply, String> {
    let clock = &*engine.env.clock;
    let began = clock.monotonic();
    tokio::select! {
        biased;
        returned = call => returned,
        () = engine.node.kinds.ticks.sleep(clock, began, timeout) => {
            Err(format!("the method {method:?} ran for longer than its `method_timeout` of {timeout:?}"))
        }
    }
}
