//! Defines [`Shared`], the state of one run of a workflow, and [`Site`], through which one call of a step uses it.
//!
//! All kinds of steps work alike. A step reserves its name, and looks for its outcome in the journal. If there is none,
//! it blocks with a `Need`, which says what it waits for. The [driver](super::driver), the loop that polls the handler
//! and talks to the engine, wakes the step when the journal has changed. The step then waits for its
//! [turn](super::order), because steps return one at a time in the order of their outcomes.

use super::Name;
use super::failed::StepFailed;
use super::journal::{Failure, Journal, Stored};
use super::keys::KeySeed;
use super::options::{OnBug, StepDefaults};
use super::order::{Order, OutcomePosition, Turn, TurnKind};
use super::stale_output::StaleOutput;
use super::state::{RunState, Stop};
use super::waiters::{Need, Ticket};
use crate::worker::Coded;
use crate::worker::category;
use bytes::Bytes;
use leasehold_contract::Task;
use leasehold_core::command::fitted;
use leasehold_core::steps::NAME_BYTES_MAX;
use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll};
use std::time::Duration;

tokio::task_local! {
    /// Set while a handler with steps is polled. It holds the number of the body that is polled, if any.
    pub(super) static BODY: Option<u64>;
}

/// One run of a handler with steps. The driver and all calls of steps share it.
pub(crate) struct Shared {
    pub(super) context: Coded,
    pub(super) task: Task,
    /// The input of the steps' idempotency keys. An execution that was created before format 7 has none.
    pub(super) key_seed: Option<Arc<KeySeed>>,
    pub(super) defaults: StepDefaults,
    pub(super) on_bug: OnBug,
    /// The monotonic time at which half of the attempt timeout is used. After that, the run parks for short waits too,
    /// so that they cannot make the attempt time out.
    pub(super) half_time: Duration,
    /// True if an earlier run has dropped a step, as the loser of a `select!` is dropped.
    pub(super) has_given_up: bool,
    /// True once the handler has extracted its `Steps` argument. An actor's method can have a run without one.
    pub(super) is_taken: AtomicBool,
    /// True if a test wants the handler to start again after each step.
    pub(super) reruns: AtomicBool,
    state: Mutex<RunState>,
}

impl Shared {
    pub(super) fn new(context: Coded, task: Task, journal: Journal, defaults: StepDefaults, on_bug: OnBug) -> Self {
        let half_time = super::reads::half_time(&context, &task);
        let has_given_up = !journal.given_up.is_empty();

        let mut state = RunState::new(journal);
        if context.actor().is_some() {
            // The task is a message in a mailbox, so a step's failure can be a rejection (see `deliver`).
            state.actor.note_mailbox();
        }

        // A later attempt has two things to take over from the earlier ones:
        // * A retry or a replay may have discarded some steps' outcomes. Readers must be told to discard the output
        //   that those steps streamed.
        // * The last worker may have died in the middle of a body with an undo, which must then run again before the
        //   stored outcomes are returned.
        if task.claimed.attempt_index.0 > 0 {
            state.stale_output = StaleOutput::new(state.journal.void_labels());
            state.order = Order::inheriting(context.steps().map_or(0, |steps| steps.length));
        }

        let key_seed = context.steps().and_then(|steps| KeySeed::of(steps, &task.payload));
        Self {
            context,
            task,
            key_seed,
            defaults,
            on_bug,
            half_time,
            has_given_up,
            is_taken: false.into(),
            reruns: false.into(),
            state: Mutex::new(state),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, RunState> {
        self.state.lock()
    }

    /// Ends the run for a mistake in the handler's code.
    pub fn misuse(&self, reason: String) {
        self.state().stop(Stop::Misuse(reason));
    }
}

/// The reason why a step does not return a value now.
pub(super) enum Blocked {
    /// The step must wait.
    Need(Need),
    /// The step has a final error.
    Failed(Box<StepFailed>),
    /// The handler has a mistake. The text gives the cause and the remedy.
    Misuse(String),
}

impl Blocked {
    pub fn failed(name: &str, failure: &Failure) -> Self {
        Self::Failed(Box::new(StepFailed::new(name, &failure.reason, &failure.category)))
    }

    /// Answers a call that finds an entry of another kind. A final error fits every call.
    pub fn other(name: &str, stored: &Stored) -> Self {
        let kind = match stored {
            Stored::Failed(failure) => return Self::failed(name, failure),
            Stored::Result { .. } => "the result of another kind of step",
            Stored::Backoff(_) => "a failed try",
            Stored::Sleep(_) => "a sleep",
            Stored::Closed => "a call of Steps::close",
            Stored::Child { .. } => "a child",
        };
        Self::Misuse(format!("an earlier run stored {kind} under {name:?}; give the changed step a new name"))
    }
}

/// The call site of a step: one call in one run, with its full name and its source line.
///
/// Every kind of step uses it to wait for the journal ([`Self::until`]) and to return in order ([`Self::deliver`]).
#[derive(Clone)]
pub(super) struct Site {
    pub run: Arc<Shared>,
    pub name: Name,
    pub line: &'static Location<'static>,
}

/// Withdraws the need of a branch that is dropped.
struct Waiting<'a>(&'a Shared, Option<Ticket>);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.1.take() {
            self.0.state().waiters.unblock(&ticket);
        }
    }
}

/// Withdraws the turn of a branch that is dropped.
struct Queueing<'a>(&'a Shared, Option<Turn>);

impl Drop for Queueing<'_> {
    fn drop(&mut self) {
        if let Some(turn) = self.1 {
            self.0.state().order.leave(turn);
        }
    }
}

impl Site {
    /// Reserves a name for this call, and stops the run as a misuse if the name is invalid or already used.
    ///
    /// Every new step passes through here, so this also queues the entries that must precede it.
    pub fn claim(&self, name: &Name) {
        let mut state = self.run.state();
        self.check_caller(&mut state);

        // The handler has moved on to a new step, so record the steps that it has dropped meanwhile.
        state.record_abandoned();
        state.names.note_created(self.name.clone());

        // The first step stores the generated defaults of the input or the actor's state, such as a random id.
        if let Some(defaults) = state.actor.take_defaults() {
            state.writes.push_before_bodies(defaults);
        }

        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            let reason = format!("the step name must be 1 to {NAME_BYTES_MAX} bytes long, got {}", name.len());
            self.misuse(&mut state, &reason);
        } else if !state.names.reserve(name.clone()) {
            let reason = format!("the name {name:?} is used twice in one run; add an id, as in (\"page\", id)");
            self.misuse(&mut state, &reason);
        }
    }

    /// Stops the run for a mistake in this call, and adds the step's name and source line to the reason.
    pub fn misuse(&self, state: &mut RunState, reason: &str) {
        let name = fitted(&self.name, NAME_BYTES_MAX);
        state.stop(Stop::Misuse(format!("step {name:?} at {}: {reason}", self.line)));
    }

    /// Calls `check` until it returns a value or a final error. After `Blocked::Need`, it waits until that need may be
    /// met. Never returns once the run is stopping.
    pub async fn until<T>(&self, mut check: impl FnMut(&mut RunState) -> Result<T, Blocked>) -> Result<T, StepFailed> {
        let mut waiting = Waiting(&self.run, None);
        let mut value = None;
        std::future::poll_fn(|cx| {
            // The value leaves through a variable, so that `Self::poll` is compiled once and not for each `T`.
            let mut erased = |state: &mut RunState| check(state).map(|checked| value = Some(checked));
            let failed = std::task::ready!(self.poll(&mut waiting, cx, &mut erased)).err();
            failed.map(Err).or_else(|| value.take().map(Ok)).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Acts as [`Self::until`], and then waits for the turn of this step's outcome.
    pub async fn outcome<T>(&self, check: impl FnMut(&mut RunState) -> Result<T, Blocked>) -> Result<T, StepFailed> {
        let outcome = self.until(check).await;
        self.deliver(self.place(), outcome).await
    }

    /// Returns the position of this step's outcome in the order in which steps return. Only a misused step has no
    /// outcome, and it comes last.
    pub fn place(&self) -> OutcomePosition {
        self.run.state().journal.place(&self.name).unwrap_or(OutcomePosition::START)
    }

    /// Returns an outcome in its turn. A failure is also noted as seen by the handler.
    pub async fn deliver<T>(&self, place: OutcomePosition, outcome: Result<T, StepFailed>) -> Result<T, StepFailed> {
        self.turn(place, if outcome.is_ok() { TurnKind::Normal } else { TurnKind::Failure }).await?;
        outcome.map_err(|mut failed| {
            let mut state = self.run.state();
            state.failures.note_seen(failed.names());
            // A rejection is a permanent error that fails one message without pausing its mailbox. It is stored as a
            // prefix of the category, which the handler must not see.
            if state.actor.can_see_rejections() {
                failed.read_rejection();
            }
            failed
        })
    }

    /// Waits for a [turn](super::order): until no branch of the handler can move, and the handler has received all
    /// awaited outcomes before `place`.
    pub fn turn(&self, place: OutcomePosition, kind: TurnKind) -> impl Future<Output = Result<(), StepFailed>> {
        let mut queueing = Queueing(&self.run, None);
        std::future::poll_fn(move |cx| {
            let mut state = queueing.0.state();
            std::task::ready!(self.enter(&mut state))?;
            let turn = *queueing.1.get_or_insert_with(|| state.order.new_turn(place, kind));
            if !state.order.take(turn, cx.waker()) {
                return Poll::Pending;
            }

            queueing.1 = None;
            // The handler goes on now, and may stop polling a body that is still running. Such a body would never end,
            // so the run must check for one.
            state.bodies.suspect_stall();
            Poll::Ready(Ok(()))
        })
    }

    pub fn warn(&self, message: &str) {
        let execution = self.run.context.execution_id();
        tracing::warn!(%execution, step = &*self.name, line = %self.line, "{message}");
    }

    /// Ends the run, and blocks until the handler is dropped. It returns only if it is called from a spawned task.
    pub async fn end<T>(&self, stop: Stop) -> Result<T, StepFailed> {
        self.run.state().stop(stop);
        // The run is stopping, so `until` stays pending without calling this check. The need is only a placeholder.
        self.until(|_| Err(Blocked::Need(Need::Write(self.name.clone())))).await
    }

    /// Decodes a stored value, where none counts as `null`. A value that does not fit is misuse.
    pub async fn decode<T: DeserializeOwned>(&self, value: Option<Bytes>, remedy: &str) -> Result<T, StepFailed> {
        self.decode_with(crate::results::decode_value, value, remedy).await
    }

    /// Acts as [`Self::decode`] for the result of a child.
    pub async fn decode_result<T: DeserializeOwned>(
        &self,
        value: Option<Bytes>,
        remedy: &str,
    ) -> Result<T, StepFailed> {
        self.decode_with(crate::results::decode, value, remedy).await
    }

    async fn decode_with<T>(
        &self,
        read: fn(Option<&[u8]>) -> serde_json::Result<T>,
        value: Option<Bytes>,
        remedy: &str,
    ) -> Result<T, StepFailed> {
        let error = match read(value.as_deref()) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        Err(self.misfit(format!("the stored value is not a {}: {error}; {remedy}", std::any::type_name::<T>())).await)
    }

    /// Stops the run for a stored value that does not decode. It returns only if it is called from a spawned task.
    async fn misfit(&self, reason: String) -> StepFailed {
        let Err(failed) = self.until::<std::convert::Infallible>(|_| Err(Blocked::Misuse(reason.clone()))).await;
        failed
    }

    /// Runs one check of [`Self::until`], and registers the branch as blocked if its need is not met.
    fn poll(
        &self,
        waiting: &mut Waiting<'_>,
        cx: &Context<'_>,
        check: &mut dyn FnMut(&mut RunState) -> Result<(), Blocked>,
    ) -> Poll<Result<(), StepFailed>> {
        let mut state = self.run.state();
        // Withdraw the need of the last poll. If there is none, the handler has just reached this wait, and may have
        // stopped polling a running body.
        if let Some(ticket) = waiting.1.take() {
            state.waiters.unblock(&ticket);
        } else {
            state.bodies.suspect_stall();
        }
        std::task::ready!(self.enter(&mut state))?;

        let need = match check(&mut state) {
            Ok(()) => return Poll::Ready(Ok(())),
            Err(Blocked::Failed(failed)) => return Poll::Ready(Err(*failed)),
            Err(Blocked::Need(need)) => need,
            Err(Blocked::Misuse(reason)) => {
                self.misuse(&mut state, &reason);
                return Poll::Pending;
            }
        };
        waiting.1 = Some(state.waiters.block(need, cx.waker().clone(), self.line));
        Poll::Pending
    }

    /// Returns `Ready(Ok)` if the step may go on, `Pending` if the run is stopping, and an error in a spawned task.
    pub fn enter(&self, state: &mut RunState) -> Poll<Result<(), StepFailed>> {
        if !self.check_caller(state) {
            // A park cannot drop that task, so it must end by itself.
            return Poll::Ready(Err(StepFailed::new(&self.name, "called in a spawned task", category::STEP_MISUSED)));
        }
        if state.is_stopping() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Stops the run if the call is in a body or outside the handler's task. Returns false for the latter.
    fn check_caller(&self, state: &mut RunState) -> bool {
        match BODY.try_with(|body| *body) {
            Ok(None) => true,
            Ok(Some(body)) => {
                self.misuse(state, "a step cannot be called in the body of another step; move it out of that body");
                // That body never ends.
                state.bodies.end(body);
                true
            }
            Err(_) => {
                self.misuse(state, "a step cannot be called in a spawned task; run branches with join! or join_all");
                false
            }
        }
    }
}
