//! Runs the calls of one [`Instance`](crate::apps::live::Instance): its messages, timers and stream items, one at a
//! time.
//!
//! [`Running::serve`] alternates between the mailbox and the `Inputs`, which hold the timers and streams. It runs the
//! calls in turns, between which other tasks get the thread. Every message passes through this file, so it avoids
//! locks, timers and clock reads where it can.
//!
//! A call starts only while the [ownership term](crate::apps::ownership_term) holds. An actor stops when it has been
//! idle for a while, unless it has a subscription, a reply that is still being computed, a stream or a timer that fires
//! once.

use super::StopReason;
use super::commits::{Effect, Readiness};
use super::envelope::{MessagePermit, MessageSpan, Queued, Receipt};
use super::errors::for_caller;
use super::inputs::Inputs;
use super::instance::Instance;
use super::mailbox::{CallName, Mailbox, Popped, Status};
use super::payload::{Message, Payload};
use super::preload::preload;
use super::reply::Reply;
use super::response::{Response, log_unawaited, respond};
use super::sources::Input;
use super::ticks::Timeout;
use crate::shared::meters::table::Metric;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::{Clock, Sleep};
use leasehold_fleet::panic_message;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::task::coop::unconstrained;

/// An actor lets other tasks run after this many calls in a row, or after `TURN_TIME`.
///
/// It is more than a full mailbox, because yielding in the middle of a burst would wake another thread.
const TURN_CALLS: u32 = 2048;
const TURN_TIME: Duration = Duration::from_micros(200);
/// A turn reads the exact time only after so many calls. Slow calls end it too, when the coarse clock moves.
const CALLS_PER_CLOCK_READ: u32 = 16;

/// An alarm that is this far ahead of the coarse time has certainly not rung.
const FAR: Duration = Duration::from_secs(1);

/// The part of an instance that is preloaded. A call may not need the rest of a large state.
const INSTANCE_BYTES: usize = 256;

/// The reason why an instance has stopped taking calls.
pub(super) enum Served {
    Stop(StopReason),
    /// It has panicked or timed out. The fields are the error's text and the receipt of the message, if any.
    Panicked(String, Option<Receipt>),
}

/// The next thing for an instance to do. It is small, because copying a message out of each function costs
/// more than a simple method.
enum Work {
    /// The message in [`Running::taken`].
    Message,
    /// The call of a timer or a stream.
    Input(Box<(Message, Receipt)>),
    End(Box<Served>),
}

impl Work {
    fn stop(reason: StopReason) -> Self {
        Self::End(Box::new(Served::Stop(reason)))
    }
}

/// The calls that an actor runs without a pause.
struct Turn {
    /// The coarse time after which it is over.
    ends_at: Duration,
    /// The exact time when it was first read.
    timed_from: Option<Duration>,
    /// The number of times that the actor has looked for work.
    polls: u32,
}

/// A started instance.
pub(super) struct Running {
    /// `None` while it is offered to askers (`pure.rs`).
    instance: Option<Box<dyn Instance>>,
    /// The next message, for the moment between its mailbox and its call.
    taken: Option<Queued>,
    /// True if the instance is offered to askers whenever it is idle.
    is_lent: bool,
    /// The end of the last activity, or `None` while one is in progress.
    active_at: Option<Duration>,
    /// True after a message, so that a timer or a stream goes next.
    is_inputs_turn: bool,
    turn: Option<Turn>,
    /// One sleep for the next timer and the idle stop. It is replaced only by an earlier one, so it can end too soon.
    alarm: Option<(Duration, Sleep)>,
    /// The wait for a paused ownership term to hold again.
    resumed: Option<BoxFuture<'static, ()>>,
    /// True once a call has returned.
    pub has_worked: bool,
}

impl Running {
    pub fn new(mut instance: Box<dyn Instance>, mailbox: &Mailbox, now: Duration) -> Self {
        instance.inputs().begin(now);
        Self {
            is_lent: mailbox.kind.methods.iter().any(|method| method.is_pure) && !instance.inputs().has_state(),
            instance: Some(instance),
            taken: None,
            active_at: None,
            is_inputs_turn: false,
            turn: None,
            alarm: None,
            resumed: None,
            has_worked: false,
        }
    }

    #[inline]
    pub fn instance(&mut self) -> &mut dyn Instance {
        &mut **self.instance.as_mut().expect("the task has taken the instance back")
    }

    /// Runs calls until the instance must stop. Dropping the future cancels the running call, and keeps the instance.
    /// The caller must then wait for [`Self::poll_take_back`].
    ///
    /// The caller must wake the task when the ownership term ends, and in each phase of a shutdown.
    pub async fn serve(&mut self, mailbox: &Arc<Mailbox>) -> Served {
        let clock = &*mailbox.engine.env.clock;
        // The coarse time. The end of one call is also the beginning of the next, which saves reading the clock.
        let (mut now, mut is_current) = (Duration::ZERO, false);
        let mut receipt = Receipt::blank(mailbox);
        loop {
            let next = poll_fn(|context| {
                if self.instance.is_none()
                    && let Some(served) = ready!(self.poll_take_back(mailbox))
                {
                    return Poll::Ready(Work::End(Box::new(served)));
                }
                if !std::mem::take(&mut is_current) {
                    preload(self.instance(), INSTANCE_BYTES);
                    now = clock.coarse();
                }
                self.poll_work(context, clock, mailbox, now)
            });
            let (method, argument, span) = match next.await {
                Work::Message => {
                    let Queued { method, argument, span, reply_to, .. } = self.taken.take().expect("`pop` has set it");
                    receipt.take_over(method, reply_to);
                    (method, argument, span)
                }
                Work::Input(input) => {
                    let (message, own) = *input;
                    receipt = own;
                    (message.index, message.argument, MessageSpan::new(mailbox.target.span(None)))
                }
                Work::End(served) => return *served,
            };

            let reply = match run(self.instance(), mailbox, method, argument, &span, now).await {
                Ok(reply) => reply,
                Err(panic) => return panicked(mailbox, panic, receipt),
            };

            let began = std::mem::replace(&mut now, clock.coarse());
            is_current = true;
            self.has_worked = true;
            let inputs = self.instance().inputs();
            match end_call(inputs, mailbox, reply, now.saturating_sub(began)) {
                Reply::Now(result) if !inputs.has_state() => respond(mailbox, method, result, &mut receipt),
                reply => {
                    let receipt = std::mem::replace(&mut receipt, Receipt::blank(mailbox));
                    inputs.emit(Effect::Response(Response::new(mailbox, method, reply, span, receipt)));
                }
            }
            if inputs.wants_stop {
                return Served::Stop(StopReason::Requested);
            }
        }
    }

    /// Waits until the task has the instance. Returns the reason to stop if an asker's call has left one.
    #[inline]
    pub fn poll_take_back(&mut self, mailbox: &Mailbox) -> Poll<Option<Served>> {
        if self.instance.is_some() {
            return Poll::Ready(None);
        }
        let Some(loan) = mailbox.take_back() else { return Poll::Pending };

        let wants_stop = self.instance.insert(loan.instance).inputs().wants_stop;
        self.active_at = loan.called_at.or(self.active_at);
        self.has_worked |= loan.called_at.is_some();
        Poll::Ready(match loan.panic {
            Some(panic) => Some(panicked(mailbox, panic.0, panic.1)),
            None => (wants_stop && self.has_worked).then_some(Served::Stop(StopReason::Requested)),
        })
    }

    /// Returns the next call or the reason to stop. If there is neither, it arranges for the task to be woken.
    #[inline]
    fn poll_work(
        &mut self,
        context: &mut Context<'_>,
        clock: &dyn Clock,
        mailbox: &Arc<Mailbox>,
        coarse: Duration,
    ) -> Poll<Work> {
        let phases = &mailbox.kind.activity.phases;
        let inputs = self.instance().inputs();
        let readiness = inputs.commits.as_ref().map_or(Readiness::Ready, |commits| commits.readiness());
        let has_sources = inputs.sources().is_some();

        // Stop after a failed write, a move, the end of a shutdown's grace period or an operator's request.
        let fault = (readiness == Readiness::Faulted).then_some(StopReason::WriteRefused);
        if let Some(reason) = fault.or_else(|| mailbox.interruption()) {
            return Poll::Ready(Work::stop(reason));
        }
        if self.ends_turn(clock, coarse) {
            mailbox.return_room();
            // Its first poll schedules this task again, after the other tasks, the sockets and the timers.
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }

        let is_owner = mailbox.term.holds_at(coarse);
        let may_start = is_owner && readiness == Readiness::Ready;

        // Timers and streams alternate with messages. They are no longer polled once a shutdown rejects new messages,
        // so that they cannot prolong it.
        let takes_inputs = has_sources && may_start && !phases.closed.is_set();
        let is_inputs_turn = std::mem::take(&mut self.is_inputs_turn);
        if takes_inputs
            && is_inputs_turn
            && let Some(work) = self.poll_input(context, mailbox, clock.monotonic())
        {
            return Poll::Ready(work);
        }

        // Take the next message. If there is none, `is_kept` says whether something prevents an idle stop.
        let (is_blocked, is_kept) = match mailbox.pop(may_start, &mut self.taken) {
            Popped::Message => {
                self.active_at = None;
                self.is_inputs_turn = true;
                return Poll::Ready(Work::Message);
            }
            Popped::Empty { is_closed, .. } if is_closed || phases.stopping.is_set() => {
                let reason = if is_closed { StopReason::Moved } else { StopReason::Shutdown };
                return Poll::Ready(Work::stop(reason));
            }
            Popped::Empty { is_kept, was_released, .. } => {
                self.active_at.take_if(|_| was_released);
                (false, is_kept)
            }
            // A message is waiting for a write or for the ownership term, so the actor is not idle.
            Popped::Blocked => (true, true),
        };

        // Only timers, and an alarm that may have rung, need the exact time.
        let is_alarm_far = self.alarm.as_ref().is_none_or(|(at, _)| coarse + FAR < *at);
        let now = if is_alarm_far && !has_sources { coarse } else { clock.monotonic() };

        // The idle check comes before the inputs, because a slow periodic call is always due.
        let idle_at = *self.active_at.get_or_insert(now) + mailbox.kind.options.idle;
        if idle_at <= now && !is_kept && !self.is_kept_by_inputs() {
            return Poll::Ready(Work::stop(StopReason::Idle));
        }
        if takes_inputs && let Some(work) = self.poll_input(context, mailbox, now) {
            return Poll::Ready(work);
        }

        // There is nothing to do. Sleep until the next timer or the idle stop, whichever comes first.
        let mut wake_at = (!(is_kept || has_sources && self.is_kept_by_inputs())).then_some(idle_at);
        if takes_inputs && let Some(timer) = self.instance().inputs().sources().and_then(|sources| sources.next_timer())
        {
            wake_at = Some(wake_at.map_or(timer, |idle_at| idle_at.min(timer)));
        }
        if !is_owner && (is_blocked || has_sources) {
            self.wait_for_term(context, mailbox);
        }
        // A test clock needs to know until when the actor has nothing to do.
        if clock.skips() {
            mailbox.set_status(Status::Waiting(wake_at));
        }
        self.turn = None;
        self.sleep(context, clock, now, wake_at, has_sources);
        if self.is_lent
            && !is_blocked
            && let Some(instance) = self.instance.take()
        {
            mailbox.offer(instance);
        }
        Poll::Pending
    }

    /// Counts a poll, and returns true if the actor's turn is over.
    #[inline]
    fn ends_turn(&mut self, clock: &dyn Clock, coarse: Duration) -> bool {
        let turn = self.turn.get_or_insert_with(|| Turn { ends_at: coarse + TURN_TIME, timed_from: None, polls: 0 });
        turn.polls += 1;
        let mut is_over = coarse > turn.ends_at;
        if turn.polls.is_multiple_of(CALLS_PER_CLOCK_READ) {
            let now = clock.monotonic();
            is_over |= turn.polls >= TURN_CALLS || now > *turn.timed_from.get_or_insert(now) + TURN_TIME;
        }
        self.turn.take_if(|_| is_over).is_some()
    }

    fn is_kept_by_inputs(&mut self) -> bool {
        self.instance().inputs().sources().is_some_and(|sources| sources.prevents_idle_stop())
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

    /// Returns the call of a due timer or of a stream item, if there is one.
    fn poll_input(&mut self, context: &mut Context<'_>, mailbox: &Arc<Mailbox>, now: Duration) -> Option<Work> {
        self.active_at.get_or_insert(now);
        let sources = self.instance().inputs().sources()?;
        let polled = catch_unwind(AssertUnwindSafe(|| sources.poll(context, mailbox, now)));
        let Input { mut message, later, is_activity } = match polled {
            Ok(input) => input?,
            Err(panic) => return Some(Work::End(Box::new(Served::Panicked(panic_message(&*panic), None)))),
        };
        if is_activity {
            self.active_at = None;
        }

        if let Err(error) = mailbox.kind.prepare(&mut message) {
            log_unawaited(mailbox, &message.method, &for_caller(error).into());
            // The other inputs have not been polled yet.
            context.waker().wake_by_ref();
            return None;
        }

        mailbox.begin_call(CallName::Method(message.index));
        // A shutdown waits for a late reply through its permit.
        let take_permit = if later.is_some() { MessagePermit::unbounded } else { MessagePermit::uncounted };
        let receipt = Receipt { reply_to: None, permit: take_permit(mailbox.clone()), later };
        Some(Work::Input(Box::new((message, receipt))))
    }

    /// Wakes the task at the latest at `wake_at`.
    #[inline]
    fn sleep(
        &mut self,
        context: &mut Context<'_>,
        clock: &dyn Clock,
        now: Duration,
        wake_at: Option<Duration>,
        has_sources: bool,
    ) {
        let Some(wake_at) = wake_at else { return };
        let is_kept = self.alarm.as_ref().is_some_and(|(at, _)| now < *at && *at <= wake_at);
        // The task's waker never changes, so the real timer of an idle stop needs only one poll.
        if is_kept && !has_sources && clock.is_real() {
            return;
        }

        // Without its Tokio budget, the sleep would not register the waker.
        self.alarm.take_if(|_| !is_kept);
        let (_, sleep) = self.alarm.get_or_insert_with(|| (wake_at, clock.sleep_until(wake_at)));
        if unconstrained(sleep).poll_unpin(context).is_ready() {
            self.alarm = None;
            context.waker().wake_by_ref();
        }
    }
}

/// Commits and counts a call that has returned. If its changes were rolled back, it fails whatever it has returned.
#[inline]
fn end_call(inputs: &Inputs, mailbox: &Mailbox, mut reply: Reply, duration: Duration) -> Reply {
    if let Some(commits) = &inputs.commits
        && let Err(error) = commits.end_method()
        && !matches!(reply, Reply::Now(Err(_)))
    {
        reply = Reply::Now(Err(error.into()));
    }

    let is_ok = if let Reply::Now(result) = &reply { Some(result.is_ok()) } else { None };
    mailbox.kind.counters.note_call(is_ok, duration);
    reply
}

/// Runs a method in its span, and returns the text of a panic. A method that exceeds its timeout fails in the same way.
#[inline]
fn run<'a>(
    instance: &'a mut dyn Instance,
    mailbox: &'a Mailbox,
    method: usize,
    argument: Payload,
    span: &'a MessageSpan,
    began: Duration,
) -> impl Future<Output = Result<Reply, String>> + 'a {
    let mut call = span.in_scope(|| catch_unwind(AssertUnwindSafe(move || { instance }.call(method, argument))));
    let mut timeout = None;
    poll_fn(move |context| {
        let call = call.as_mut().map_err(|panic| panic_message(&**panic))?;
        let poll = || call.poll_unpin(context);
        let polled = span.in_scope(|| catch_unwind(AssertUnwindSafe(poll))).map_err(|panic| panic_message(&*panic))?;
        if polled.is_ready() {
            return polled.map(Ok);
        }

        mailbox.return_room();
        let (engine, kind) = (&mailbox.engine, &mailbox.kind);
        // A test clock jumps ahead while methods run, so it must not enforce the timeout.
        let Some(limit) = kind.options.method_timeout.filter(|_| !engine.env.clock.skips()) else {
            return Poll::Pending;
        };
        let timeout = timeout.get_or_insert_with(|| Box::new(Timeout::new(began, limit)));
        ready!(timeout.poll(&engine.node.kinds.ticks, &*engine.env.clock, context));
        let method = &kind.methods[method].name;
        Poll::Ready(Err(format!("the method {method:?} ran for longer than its `method_timeout` of {limit:?}")))
    })
}

fn panicked(mailbox: &Mailbox, panic: String, receipt: Receipt) -> Served {
    mailbox.kind.count(Metric::LiveCalls, "panic");
    Served::Panicked(panic, Some(receipt))
}
