//! Drives one run of a handler with steps: sends its writes one at a time, parks it, and reports its outcome.
//!
//! A step never calls the engine to store its outcome. It queues a journal entry and blocks. The driver polls the
//! handler, sends the queued entries, and wakes the steps when the journal has them.
//!
//! The run parks once it can only wait, and further polls of the handler move nothing. After a mistake in the handler's
//! use of steps (a misuse), it parks until a fix is deployed. The [`steps` module](super) outlines a whole run.
//!
//! A run is *idle* if its steps can only wait, and *quiet* if polling the handler again has also moved nothing. While
//! it waits and cannot park, it polls the engine for [news](super::reads), such as a message.

use super::cache::{Cache, Handover, Key};
use super::current::RUN;
use super::ending::{Start, handle, unless_effect_is_left, warn_of_unread_messages};
use super::holds::Hold;
use super::linger::linger;
use super::options::{OnBug, StepDefaults};
use super::plan::{Activity, Move, Write};
use super::poller::{OtherAwaits, Poller};
use super::reads::{self, Event};
use super::site::{BODY, Shared};
use super::state::Stop;
use super::suspend::unread_wait;
use super::unreadable::{HandlerKind, give_back, unreadable};
use crate::worker::Coded;
use crate::worker::{HandlerError, IntoOutcome, category};
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use leasehold_contract::{DeclineOutcome, EngineError, EngineResult, Task};
use leasehold_core::steps::{EntryKind, NewEntry, StepEntry, StepsWritten, WriteOutcome};
use leasehold_fleet::{Fault, HandlerOutcome, is_breakdown};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

/// The pause before a write is sent again to a full or broken store.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// A warning is logged if a run spends this long neither in a body nor in a wait, because it may be deadlocked.
const SILENCE: Duration = Duration::from_mins(1);

/// Runs a handler that takes steps, once its journal is known.
pub(crate) async fn drive(
    context: Coded,
    task: Task,
    cache: Arc<Cache>,
    defaults: StepDefaults,
    on_bug: OnBug,
    start: Start,
) -> HandlerOutcome {
    let key = (task.claimed.execution_id, task.created_at);
    let journal = match reads::load(&context, &cache, key).await {
        Ok(journal) => journal,
        Err(error) => return Box::pin(unreadable(&context, &task, &error, HandlerKind::WithSteps)).await,
    };

    let run = Arc::new(Shared::new(context.clone(), task, journal, defaults, on_bug));
    let handler = RUN.scope(run.clone(), handle(run.clone(), start));
    let poller = Poller::new(run.clone(), BODY.scope(None, handler).boxed());
    let driver = Driver {
        run,
        poller,
        cache: &cache,
        key,
        handover: None,
        stalled: None,
        was_cancelled: false,
        was_silent: false,
    };

    let stop = driver.finish().await;
    match stop {
        Stop::Report(outcome) => outcome,
        Stop::Panic(panic) => std::panic::resume_unwind(panic),
        // The run has parked, restarted or lost its lease, so there is no outcome to report. `leave` never returns.
        Stop::Leave | Stop::Misuse(_) | Stop::StepBug { .. } | Stop::Unstored(_) | Stop::Restart(_) => {
            match context.leave().await {}
        }
    }
}

/// Gives a task back if a worker has written to its journal. A handler without steps would repeat their effects.
pub(crate) async fn give_back_if_begun(context: &Coded, task: &Task, cache: &Cache) -> Option<HandlerOutcome> {
    let key = (task.claimed.execution_id, task.created_at);
    match reads::load(context, cache, key).await {
        Ok(journal) if journal.is_begun => {
            cache.put(key, journal);
            let kind = &task.execution_kind;
            let reason =
                format!("the execution has steps, but this worker has no handler for {kind:?} that takes Steps");
            Some(give_back(context, task, &reason))
        }
        Ok(_) => None,
        Err(error) => Some(Box::pin(unreadable(context, task, &error, HandlerKind::Plain)).await),
    }
}

/// Leaves a task for which this worker has no handler to other workers. The engine fails it after `patience`.
///
/// Returns only if the engine has not taken the task back.
pub(crate) async fn decline(context: &Coded, task: &Task, patience: Option<Duration>) -> HandlerOutcome {
    match context.decline(patience).await {
        Ok(declined) => {
            if declined.is_first || declined.outcome == DeclineOutcome::Failed {
                let execution = context.execution_id();
                tracing::warn!(%execution, reason = declined.reason, "a task has no handler in this worker");
            }
            match context.leave().await {}
        }
        Err(error) => give_back(context, task, &format!("could not decline a task without a handler: {error}")),
    }
}

/// The state of the loop that drives one run.
struct Driver<'a> {
    run: Arc<Shared>,
    poller: Poller,
    cache: &'a Cache,
    key: Key,
    /// Set during a write that may end the lease, so that the next run waits for this run's journal.
    handover: Option<Handover<'a>>,
    /// Delays the park briefly while a body is *stalled*, which means that the handler keeps it without polling it.
    /// After a short wait, the handler may poll that body again.
    stalled: Option<Hold>,
    /// True once the cancellation has woken `rest`. The token stays cancelled, and must not wake it again and again.
    was_cancelled: bool,
    /// True once the warning about [`SILENCE`] has been logged.
    was_silent: bool,
}

impl Driver<'_> {
    /// Drives the run to its end, and sends the last write if it ends with a park for a fix or with a restart. Returns
    /// `Stop::Report`, `Stop::Panic` or `Stop::Leave`.
    async fn finish(mut self) -> Stop {
        let stop = self.advance().await;
        let stop = unless_effect_is_left(&self.run.state(), stop);

        let write = match stop {
            Stop::Leave if self.run.context.is_lingering() => {
                // The attempt was cancelled or has timed out. Let its running bodies finish, and store their results.
                linger(&self.run, &mut self.poller).await;
                return Stop::Leave;
            }
            Stop::Misuse(reason) => {
                tracing::error!(
                    execution = %self.key.0,
                    reason,
                    "a workflow has a bug; the execution is parked until you deploy a fix"
                );
                Write::misuse(&reason, self.run.state().journal.misuses as usize)
            }
            Stop::StepBug { reason, failed } => {
                tracing::error!(
                    execution = %self.key.0,
                    reason,
                    "a step failed; the execution is parked until you deploy a fix"
                );
                let state = self.run.state();
                let Write { entries, park } = Write::misuse(&reason, state.journal.misuses as usize);
                Write { entries: [state.forget_bugs(failed), entries].concat(), park }
            }
            Stop::Unstored(reason) => {
                tracing::error!(execution = %self.key.0, reason, "the execution is parked until you promote it");
                Write::park_for_fix(&reason, None)
            }
            Stop::Restart(carried) => self.run.state().restart_write(carried),
            stop @ Stop::Report(HandlerOutcome::Complete(_)) => {
                warn_of_unread_messages(&self.run);
                // No run follows, so the cache gets nothing.
                std::mem::take(&mut self.run.state().journal);
                return stop;
            }
            stop => return stop,
        };

        self.write(write).await.break_value().unwrap_or(Stop::Leave)
    }

    /// Polls the handler, and writes or waits as the [plan](super::plan) says, until the run has a reason to stop.
    async fn advance(&mut self) -> Stop {
        let run = self.run.clone();
        let context = run.context.clone();
        // The pending read for news. It outlives each round of the loop, because a body that wakes often would
        // otherwise restart its pause, and so postpone it for ever.
        let mut event: Option<BoxFuture<'_, EngineResult<Event>>> = None;
        // The time at which to log the warning about `SILENCE`.
        let mut warn_at = None;
        // True once the last suspension has been read after a failure of the handler.
        let mut has_read_wait = false;

        loop {
            // This polls the handler once.
            self.poller.beside(std::future::ready(())).await;
            if context.is_lingering() && (!run.state().bodies.is_empty() || run.state().is_waiting()) {
                return Stop::Leave;
            }

            // A park drops the handler, so first give its branches the chance to move, and then check again.
            let is_idle = self.is_idle();
            let is_quiet = is_idle && self.poller.settle().await && self.is_idle() && !self.poller.is_woken();

            // A step that an earlier run dropped stays pending, because the handler is expected to drop it again. If
            // the handler has no timer that could still do so, let the step continue.
            if is_quiet && run.has_given_up && (self.poller.other_awaits() == OtherAwaits::No || !run.expects_timer()) {
                run.state().lift_unreplaced();
            }

            // The handler has failed, so the next write discards its failed steps, to let a retry run them again. After
            // that the engine may no longer return the last suspension, so read its outcome first and save it with the
            // same write.
            if !has_read_wait && run.state().failures.must_forget() {
                has_read_wait = true;
                let entry = self.poller.beside(unread_wait(&run).boxed()).await;
                run.state().saved_waits.set_unread(entry);
            }

            let next = run.state().plan(if is_quiet { Activity::Quiet } else { Activity::Busy });
            let flow = match next {
                Move::End(stop) => Break(stop),
                Move::Write(write) => {
                    event = None;
                    warn_at = None;
                    self.write(write).await
                }
                // The handler may have become quiet with its last poll.
                Move::Rest if is_idle && !is_quiet => continue,
                Move::Rest => {
                    let is_silent = {
                        let state = run.state();
                        if event.is_none() && state.is_waiting() && !is_idle {
                            event = Some(reads::event(&context, state.journal.length, state.wake_at()).boxed());
                        }
                        state.bodies.is_empty() && !state.is_waiting() && state.holds.is_empty()
                    };
                    // Keep the time of the warning while the silence lasts, and clear it when the silence ends.
                    warn_at = is_silent.then(|| warn_at.unwrap_or_else(|| run.now() + SILENCE));
                    let Some(heard) = self.rest(event.as_mut(), warn_at).await else { continue };
                    event = None;
                    self.apply_news(heard)
                }
            };
            if let Break(stop) = flow {
                return stop;
            }
        }
    }

    /// Waits for a move of the handler, for news, or for the end of the lease.
    async fn rest<T>(&mut self, event: Option<&mut BoxFuture<'_, T>>, warn_at: Option<Duration>) -> Option<T> {
        let context = &self.run.context;
        let silence = warn_at.filter(|_| !self.was_silent).map(|at| context.engine().clock().sleep_until(at));
        tokio::select! {
            biased;
            heard = self.poller.rest(event) => return heard,
            () = context.token().cancelled(), if !self.was_cancelled => self.was_cancelled = true,
            Some(()) = OptionFuture::from(silence) => {
                self.was_silent = true;
                let remedy = "check for a deadlock, and move slow work into a step";
                tracing::warn!(
                    execution = %self.key.0,
                    remedy,
                    "a workflow has spent a minute outside any step or wait"
                );
            }
        }
        None
    }

    /// Returns true if the run can only wait, and nothing delays its park, such as `Steps::busy` or a short backoff.
    fn is_idle(&mut self) -> bool {
        if !self.run.state().is_idle() {
            self.stalled = None;
            return false;
        }
        let has_stalled = self.run.state().bodies.has_stalled();
        // The delay counts from the first time that a body was seen stalled.
        self.stalled = has_stalled.then(|| self.stalled.unwrap_or_else(|| Hold::Until(self.run.patience())));
        !self.run.is_held(self.stalled, self.poller.other_awaits())
    }

    /// Warns, once for each source line, that the park drops a future that is not a step.
    fn warn_of_cut_branch(&self) {
        let line = self.run.state().waiters.last_line();
        if let Some(line) = line.filter(|line| self.cache.is_new(line)) {
            let remedy =
                "wrap the future in Steps::busy to let it finish; to time out a wait, race it with Steps::sleep";
            tracing::warn!(
                execution = %self.key.0,
                %line,
                remedy,
                "parking a workflow cancelled a future that is not a step"
            );
        }
    }

    /// Applies the result of a read for news. If a sleep is due, it queues a `woke` entry, whose timestamp shows later
    /// runs that the sleep is over.
    fn apply_news(&self, event: EngineResult<Event>) -> ControlFlow<Stop> {
        match event {
            // A read does not check the lease. A step that this run has not written shows that another worker has the
            // lease.
            Ok(Event::Entries(entries)) if entries.iter().any(|entry| !entry.kind.is_news()) => {
                return Break(Stop::Leave);
            }
            Ok(Event::Entries(entries)) => self.run.state().learn(&entries),
            Ok(Event::Due) => self.run.state().writes.push(NewEntry::new(EntryKind::Woke)),
            Err(error) => return Break(self.leave(&error)),
        }
        Continue(())
    }

    /// Sends a write, and adds the entries of its response to the run's journal. If it may end the lease, the handler
    /// is not polled meanwhile, because a body that started then could run without a lease.
    async fn write(&mut self, write: Write) -> ControlFlow<Stop> {
        let run = self.run.clone();
        let answer = if write.may_end_lease() {
            self.handover = Some(self.cache.announce(self.key));
            let awaits_more = run.state().is_waiting() && self.poller.other_awaits() == OtherAwaits::Yes;
            let answer = send(&run, &write).await;
            // `other_awaits` counts copies of the handler's waker. Another thread may have held the copy of a finished
            // wait for a moment, so warn only if a second look agrees.
            if awaits_more && (self.poller.is_woken() || self.poller.other_awaits() == OtherAwaits::Yes) {
                self.warn_of_cut_branch();
            }
            answer
        } else {
            self.poller.beside(send(&run, &write)).await
        };

        let mut answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                self.handover = None;
                return self.refused(write, &error);
            }
        };

        // The response omits the values that the write has sent, so put them back.
        reads::restore_values(&mut answer.items, write.entries);
        self.learn_own(&answer.items);
        // The write has parked or restarted the execution, so the lease has ended.
        if answer.outcome != WriteOutcome::Written {
            return Break(Stop::Leave);
        }
        self.handover = None;

        // The answer holds only one page of new entries.
        loop {
            let known = run.state().journal.length;
            if known >= answer.length {
                run.state().writes.note_accepted();
                return Continue(());
            }
            match self.poller.beside(reads::next_page(&run.context, known)).await {
                Ok(entries) => self.learn_own(&entries[..entries.partition_point(|entry| entry.seq <= answer.length)]),
                Err(error) => return Break(self.leave(&error)),
            }
        }
    }

    /// Adds the entries of a response to the run's journal. Logs each spawn for which the engine could not reuse the
    /// child of an earlier run.
    fn learn_own(&self, entries: &[StepEntry]) {
        for StepEntry { name, reason, .. } in entries.iter().filter(|entry| entry.kind == EntryKind::Spawn) {
            if let Some(reason) = reason {
                tracing::warn!(
                    execution = %self.key.0,
                    step = name,
                    reason,
                    "could not reuse an earlier child; started a new one with new idempotency keys"
                );
            }
        }
        self.run.state().learn(entries);
    }

    /// Decides how the run goes on after a write has failed.
    fn refused(&self, write: Write, error: &EngineError) -> ControlFlow<Stop> {
        let context = &self.run.context;
        // The attempt was cancelled or has timed out. `linger` sends the results among these entries again.
        if context.is_lingering() {
            self.run.state().writes.requeue(write.entries);
            return Break(Stop::Leave);
        }
        // These errors say nothing about the entries, so they must fail neither a step nor the execution.
        if context.is_lease_lost()
            || is_breakdown(error)
            || matches!(context.engine().fault(error), Fault::Outage | Fault::Caller)
        {
            return Break(self.leave(error));
        }

        let failure = match error.code() {
            "resource_exhausted" => return Break(self.leave(error)),
            "retention_limit_exceeded" => {
                HandlerError::permanent(format!("the journal is full; shorten it with Steps::restart: {error}"))
            }
            // `refuse` sends the entries again one by one, or fails or parks their step. It returns false for an entry
            // that belongs to no step.
            _ if self.run.state().refuse(write.entries, &error.to_string()) => return Continue(()),
            _ => HandlerError::transient(format!("the engine rejected a write to the journal: {error}")),
        };
        Break(Stop::Report(failure.with_category(category::STEP_REFUSED).into_outcome()))
    }

    /// Ends the run without an outcome after an error, which is logged unless the lease was lost anyway.
    fn leave(&self, error: &EngineError) -> Stop {
        if !self.run.context.is_lease_lost() {
            tracing::warn!(execution = %self.key.0, %error, "could not access the journal; the task will be requeued");
        }
        Stop::Leave
    }
}

// However the run ends, no step may go on, and the next run on this worker gets the journal.
impl Drop for Driver<'_> {
    fn drop(&mut self) {
        let mut state = self.run.state();
        state.stop(Stop::Leave);
        self.cache.put(self.key, std::mem::take(&mut state.journal));
    }
}

/// Sends a write, and again while the store is full or broken. The fleet renews the lease meanwhile.
async fn send(run: &Shared, write: &Write) -> EngineResult<StepsWritten> {
    let context = &run.context;
    let seen = run.state().journal.length;
    // Stop retrying once the handler is cancelled, unless the lease is only presumed lost.
    let may_retry = || !context.token().is_cancelled() || context.is_lease_presumed_lost();
    let mut entries = write.entries.as_slice().into();
    loop {
        let answer = match reads::date_delays(context, &mut entries).await {
            Ok(()) => context.write_steps(seen, &entries, write.park.clone()).await,
            Err(error) => Err(error),
        };
        match answer {
            Err(EngineError::ResourceExhausted { pool: "store", .. }) if may_retry() => {
                context.engine().clock().sleep(STORE_PAUSE).await;
            }
            Err(error) if is_breakdown(&error) && may_retry() => {
                tracing::warn!(execution = %context.execution_id(), %error, "retrying a write to the journal");
                context.engine().clock().sleep(STORE_PAUSE).await;
            }
            answer => return answer,
        }
    }
}
