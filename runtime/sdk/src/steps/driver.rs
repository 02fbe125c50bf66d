//! Drives one run of a handler with steps: sends its writes one at a time, parks it, and reports its outcome.

use super::cache::{Cache, Handover, Key};
use super::link::{self, News};
use super::plan::{Move, Write};
use super::site::{BODY, Shared};
use super::state::{State, Stop};
use super::turns::Turns;
use crate::worker::{HandlerError, IntoOutcome, category, with_raised};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult, Task};
use leasehold_core::error::ValidationKind;
use leasehold_core::steps::{EntryKind, NewEntry, StepsWritten, WriteOutcome};
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Fault, HandlerContext, HandlerOutcome};
use std::ops::ControlFlow::{self, Break, Continue};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// The time for which a task is given back if this worker cannot run its steps.
const GIVE_BACK_MS: u64 = 5_000;

/// The pause before a write is sent again to a full or broken store.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// Calls the handler of a run.
type Start = Box<dyn FnOnce(Arc<Shared>) -> BoxFuture<'static, HandlerOutcome> + Send>;

/// Runs a handler that takes steps, once its journal is known.
pub(crate) async fn drive(context: HandlerContext, task: Task, cache: Arc<Cache>, start: Start) -> HandlerOutcome {
    let key = (task.claimed.execution_id, task.created_at);
    let journal = match link::load(&context, &cache, key).await {
        Ok(journal) => journal,
        Err(error) => return unreadable(&context, &task, &error),
    };
    let run = Arc::new(Shared::new(context.clone(), task, journal));
    let turns = Turns::new(BODY.scope(None, handle(run.clone(), start)).boxed());
    let stop = Driver { run, turns, cache: &cache, key, handover: None }.finish().await;
    match stop {
        Stop::Report(outcome) => outcome,
        Stop::Panic(panic) => std::panic::resume_unwind(panic),
        Stop::Leave | Stop::Misuse(_) | Stop::Restart(_) => match context.leave().await {},
    }
}

/// Gives a task back if a worker has written to its journal. A handler without steps would repeat their effects.
pub(crate) async fn give_back_if_begun(context: &HandlerContext, task: &Task, cache: &Cache) -> Option<HandlerOutcome> {
    let key = (task.claimed.execution_id, task.created_at);
    match link::load(context, cache, key).await {
        Ok(journal) if journal.is_begun => {
            cache.put(key, journal);
            let kind = &task.execution_kind;
            let reason = format!("it has steps, but this worker has no handler for {kind:?} that takes Steps");
            Some(give_back(context, task, &reason))
        }
        Ok(_) => None,
        Err(error) => Some(unreadable(context, task, &error)),
    }
}

fn unreadable(context: &HandlerContext, task: &Task, error: &EngineError) -> HandlerOutcome {
    if context.steps().is_none() {
        return give_back(context, task, "the engine serves no steps; upgrade all nodes, and run `leasehold migrate`");
    }
    give_back(context, task, &format!("its journal cannot be read: {error}"))
}

/// Gives a task back for 5 s. That uses no retry.
pub(crate) fn give_back(context: &HandlerContext, task: &Task, reason: &str) -> HandlerOutcome {
    HandlerOutcome::Delay(give_back_until(context, task, reason))
}

/// Logs that a task is given back, and returns the end of that delay.
pub(super) fn give_back_until(context: &HandlerContext, task: &Task, reason: &str) -> TimestampMs {
    tracing::warn!(execution = %context.execution_id(), reason, "a task is given back for 5 s");
    engine_time(context, task).plus(GIVE_BACK_MS)
}

/// Returns the engine's time of the claim or the last renewal. A remote worker's own clock may differ by any amount.
pub(crate) fn engine_time(context: &HandlerContext, task: &Task) -> TimestampMs {
    context.lease_expires_at().minus(task.claimed.lease_ttl_ms)
}

/// Awaits the handler, and makes its end the end of the run.
async fn handle(run: Arc<Shared>, start: Start) {
    let (ended, raised) = with_raised(AssertUnwindSafe(async { start(run.clone()).await }).catch_unwind()).await;
    let mut state = run.state();
    if state.stop.is_some() {
        return;
    }
    if matches!(ended, Err(_) | Ok(HandlerOutcome::Fail { .. })) {
        let failed = std::mem::take(&mut state.failed);
        state.forget([failed, raised].concat());
    }
    let stop = match ended {
        Ok(HandlerOutcome::Fail { reason, category, .. }) if is_bad_deployment(&state, &category) => {
            Stop::Misuse(format!("the handler's arguments no longer fit: {reason}"))
        }
        Ok(HandlerOutcome::Suspend(_)) => Stop::Misuse("a handler with steps suspends by Steps::wait".to_owned()),
        Ok(outcome) => Stop::Report(outcome),
        Err(panic) => Stop::Panic(panic),
    };
    state.stop(stop);
}

/// Returns true if an extractor refuses a task on which an earlier run has worked.
fn is_bad_deployment(state: &State, failure: &str) -> bool {
    let rejections = [category::EXTRACTOR_PAYLOAD_DECODE, category::EXTRACTOR_MISSING_STATE];
    state.journal.is_begun && state.named.is_empty() && rejections.contains(&failure)
}

struct Driver<'a> {
    run: Arc<Shared>,
    turns: Turns,
    cache: &'a Cache,
    key: Key,
    handover: Option<Handover<'a>>,
}

impl Driver<'_> {
    /// Drives the run to its end. The result is a report, a panic or `Leave`.
    async fn finish(mut self) -> Stop {
        let write = match self.advance().await {
            Stop::Misuse(reason) => {
                tracing::error!(execution = %self.key.0, reason, "steps are misused; the execution waits for new code");
                self.run.state().misuse_write(&reason)
            }
            Stop::Restart(carried) => self.run.state().restart_write(carried),
            stop @ Stop::Report(HandlerOutcome::Complete(_)) => {
                // No run follows, so the cache gets nothing.
                std::mem::take(&mut self.run.state().journal);
                return stop;
            }
            stop => return stop,
        };
        self.write(write, true).await.break_value().unwrap_or(Stop::Leave)
    }

    async fn advance(&mut self) -> Stop {
        let context = self.run.context.clone();
        // Outlives the turns of the handler, so that a busy body cannot put the news off.
        let mut news: Option<BoxFuture<'_, EngineResult<News>>> = None;
        loop {
            self.turns.beside(std::future::ready(())).await;
            let is_idle = self.run.state().is_idle();
            let is_quiet = is_idle && self.turns.settle().await;
            let next = self.run.state().plan(is_quiet);
            let flow = match next {
                Move::End(stop) => Break(stop),
                Move::Write(write) => {
                    news = None;
                    let parks = write.park.is_some();
                    self.write(write, parks).await
                }
                // The handler may have come to rest with its last turn.
                Move::Rest if is_idle && !is_quiet => continue,
                Move::Rest => {
                    if news.is_none() {
                        let state = self.run.state();
                        let look = || link::news(&context, state.journal.length, state.wake_at()).boxed();
                        news = (state.is_waiting() && !state.is_idle()).then(look);
                    }
                    let Some(heard) = self.turns.rest(news.as_mut()).await else { continue };
                    news = None;
                    self.hear(heard)
                }
            };
            if let Break(stop) = flow {
                return stop;
            }
        }
    }

    fn hear(&self, news: EngineResult<News>) -> ControlFlow<Stop> {
        match news {
            Ok(News::Entries(entries)) => self.run.state().learn(&entries),
            Ok(News::Due) => self.run.state().queue.push_back(NewEntry::new(EntryKind::Woke)),
            Err(error) => return Break(self.leave(&error)),
        }
        Continue(())
    }

    /// Sends a write and learns its answer. If it may end the lease, the handler stands still meanwhile.
    async fn write(&mut self, write: Write, may_park: bool) -> ControlFlow<Stop> {
        let run = self.run.clone();
        let answer = if may_park {
            self.handover = Some(self.cache.announce(self.key));
            send(&run, &write).await
        } else {
            self.turns.beside(send(&run, &write)).await
        };
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                self.handover = None;
                return self.refused(write, &error);
            }
        };
        link::restore_values(&mut answer.items, write.entries);
        run.state().learn(&answer.items);
        if answer.outcome != WriteOutcome::Written {
            return Break(Stop::Leave);
        }
        self.handover = None;
        loop {
            let known = run.state().journal.length;
            if known >= answer.length {
                return Continue(());
            }
            match self.turns.beside(link::next_page(&run.context, known)).await {
                Ok(entries) => run.state().learn(&entries),
                Err(error) => return Break(self.leave(&error)),
            }
        }
    }

    fn refused(&self, write: Write, error: &EngineError) -> ControlFlow<Stop> {
        let context = &self.run.context;
        if context.is_lease_lost()
            || is_breakdown(error)
            || matches!(context.engine().fault(error), Fault::Outage | Fault::Caller)
        {
            return Break(self.leave(error));
        }
        let failure = match error.code() {
            "resource_exhausted" => return Break(self.leave(error)),
            "unavailable" => return Break(Stop::Report(give_back(context, &self.run.task, &error.to_string()))),
            "retention_limit_exceeded" => {
                HandlerError::permanent(format!("the journal is full; shorten it with Steps::restart: {error}"))
            }
            _ if self.run.state().refuse(write.entries, &error.to_string()) => return Continue(()),
            _ => HandlerError::transient(format!("a write to the journal is refused: {error}")),
        };
        Break(Stop::Report(failure.with_category(category::STEP_REFUSED).into_outcome()))
    }

    fn leave(&self, error: &EngineError) -> Stop {
        if !self.run.context.is_lease_lost() {
            tracing::warn!(execution = %self.key.0, %error, "the journal cannot be reached; the task is given back");
        }
        Stop::Leave
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        let mut state = self.run.state();
        state.stop(Stop::Leave);
        self.cache.put(self.key, std::mem::take(&mut state.journal));
    }
}

/// Returns true for a lasting fault of the store or the engine. It says nothing about a step, so it must not fail one.
fn is_breakdown(error: &EngineError) -> bool {
    match error.root() {
        EngineError::Transport { .. } => !error.is_retryable(),
        EngineError::Bug { .. } | EngineError::Validation { kind: ValidationKind::Corruption, .. } => true,
        _ => false,
    }
}

/// Sends a write, and again while the store is full or broken. The fleet renews the lease meanwhile.
async fn send(run: &Shared, write: &Write) -> EngineResult<StepsWritten> {
    let (context, seen) = (&run.context, run.state().journal.length);
    loop {
        match context.write_steps(seen, write.entries.clone(), write.park.clone()).await {
            Err(EngineError::ResourceExhausted { pool: "store", .. }) if !context.token().is_cancelled() => {
                context.engine().clock().sleep(STORE_PAUSE).await;
            }
            Err(error) if is_breakdown(&error) && !context.token().is_cancelled() && !context.is_lease_lost() => {
                tracing::warn!(execution = %context.execution_id(), %error, "a write to the journal is repeated");
                context.engine().clock().sleep(STORE_PAUSE).await;
            }
            answer => return answer,
        }
    }
}
