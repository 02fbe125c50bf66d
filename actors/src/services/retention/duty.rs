//! The retention duty, which decides when to run the [sweep](super) and when to trim the event logs.
//!
//! Each *round* runs what is due: one [turn](super::sweep) of the sweep, and a trim. In between, the duty sleeps until
//! more is due, or until a *report* says that work has finished or a rule has changed. Nothing reaches the store while
//! nothing is due.
//!
//! Deletion slows down or stops in these cases:
//!
//! * With a large backlog, it pauses for 90 % of the time while executions are finishing, so that it does not slow them
//!   down. Otherwise it runs continuously. `trim_retention` never pauses.
//! * If the store's clock jumps ahead by more than an hour, deletion waits for an hour, in case the clock is wrong. It
//!   also waits if a node starts on a store that has been unused for over a day. To skip the wait, run
//!   `leasehold retention trim` or restart the node.
//! * If an execution, frame, signal or attempt is corrupt, the server logs it and keeps that execution. Executions in
//!   the same batch may be kept too.
//! * While an event is corrupt, that partition's events are not deleted, and do not count toward the limits.
//! * If the store fails, or its disk is too full even to delete, deletion is retried later.
//!
//! `leasehold retention show` reports the last two cases under `trouble`.
//!
//! Deletion starts a minute after the node does, unless the store is new, so a process that exits sooner must call
//! `trim_retention`. At full load, the store can exceed `max_count`.

use super::removal::Work;
use super::sweep::{self, PAGE};
use crate::engine::{EngineHandle, LogTrimmed};
use crate::env::Env;
use futures::future::{BoxFuture, OptionFuture, join};
use leasehold_contract::EngineResult;
use leasehold_core::error::EngineError;
use leasehold_core::retention::Keep;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// A forward jump of the clock by more than this pauses deletion for as long, so that a wrong clock can be corrected.
const CLOCK_JUMP: Duration = Duration::from_secs(3600);

/// If the store has been unused for longer than this, a start pauses deletion as a clock jump does.
const UNUSED_MAX_MS: u64 = 86_400_000;

/// A trim that removes so many entries is repeated soon.
const BUSY_LOG: u64 = 1000;

/// While executions are finishing, a turn on a backlog is followed by a pause this many times as long.
const BACKLOG_PAUSE: u32 = 9;

struct Duty {
    engine: EngineHandle,
    /// Counts what the sweep has done since it last caught up.
    work: Work,
    /// The monotonic time at which the log is trimmed next.
    log_at: Duration,
    /// Why the last trim of the event logs failed, if it did.
    log_trouble: Option<String>,
    /// The monotonic time of the last round that followed a commit.
    busy_at: Duration,
    /// The store's time minus the monotonic time, as of the last round. A change means that the clock has jumped.
    lead_ms: i64,
}

pub(crate) fn run(engine: EngineHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let env = engine.env.clone();
        if !env.options.automatic || env.keeps_all {
            return;
        }
        let now = env.clock.monotonic();
        let mut duty = Duty {
            lead_ms: lead_ms(&engine),
            engine,
            work: Work::default(),
            log_at: now,
            log_trouble: None,
            busy_at: now,
        };
        pause_after_long_gap(&env).await;
        loop {
            // After a restart or takeover, leave the first minute to the waiting work.
            let settling = (now + MINUTE).saturating_sub(env.clock.monotonic());
            // `inherited` means that this node has taken partitions that had an owner before.
            if env.retention.reports.lock().inherited {
                wait(&env, Wait::Pause(settling)).await;
            }
            wait(&env, duty.round().await).await;
        }
    })
}

/// The wait between two rounds.
#[derive(Clone, Copy)]
enum Wait {
    /// Ends at a monotonic time, or with any report.
    Until(Duration),
    /// Ends early only for new rules.
    Pause(Duration),
    /// Never ends early.
    Stop(Duration),
}

async fn wait(env: &Env, wait: Wait) {
    let mut over = match wait {
        Wait::Until(at) => env.clock.sleep_until(at),
        Wait::Pause(time) => env.clock.sleep(time),
        Wait::Stop(time) => return env.clock.sleep(time).await,
    };
    while !env.retention.reports.lock().rules_changed {
        tokio::select! {
            biased;
            () = &mut over => return,
            () = env.retention.wake.notified() => {}
        }
        if let Wait::Until(_) = wait {
            return;
        }
    }
}

fn lead_ms(engine: &EngineHandle) -> i64 {
    engine.env.time.now().0 - engine.env.clock.monotonic().as_millis() as i64
}

/// Trims the logs for one turn, and continues while the sweep runs. Each execution logs several entries, so the logs
/// would otherwise fall behind.
async fn trim(engine: &EngineHandle, keep: Keep, sweeping: &AtomicBool) -> EngineResult<LogTrimmed> {
    let mut removed = 0;
    loop {
        let mut trimmed = engine.trim_log(keep.max_age_ms, keep.max_count).await?;
        removed += trimmed.removed;
        // A turn that removes nothing may never have yielded, so repeating it could starve the sweep.
        if !(trimmed.more && trimmed.removed > 0 && sweeping.load(Ordering::Acquire)) {
            trimmed.removed = removed;
            return Ok(trimmed);
        }
    }
}

/// Pauses deletion if the store's clock is far ahead of its last use. Only a person can tell a wrong clock from a long
/// shutdown.
async fn pause_after_long_gap(env: &Env) {
    let Some(gap_ms) = env.retention.unused_ms.get().filter(|ms| **ms > UNUSED_MAX_MS) else { return };
    let cause = format!(
        "the store's clock is {} hours past the store's last use; retention pauses for an hour in case the \
         clock is wrong",
        gap_ms / 3_600_000
    );
    tracing::warn!("{cause}");
    env.retention.reports.lock().trouble = Some(cause);
    wait(env, Wait::Stop(CLOCK_JUMP)).await;
}

impl Duty {
    /// Does what is due unless the clock has jumped, and publishes any trouble for `retention show`.
    async fn round(&mut self) -> Wait {
        let lead_ms = lead_ms(&self.engine);
        let by_ms = lead_ms - std::mem::replace(&mut self.lead_ms, lead_ms);
        let (wait, trouble) = if by_ms > CLOCK_JUMP.as_millis() as i64 {
            (
                Wait::Stop(CLOCK_JUMP),
                Some(format!(
                    "the store's clock jumped {by_ms} ms ahead; retention pauses for an hour in case the clock is wrong"
                )),
            )
        } else {
            match self.act().await {
                Ok(wait) => (wait, self.log_trouble.clone()),
                // This is normal while a node drains or waits for its partitions.
                Err(EngineError::PartitionUnavailable { .. }) => (Wait::Stop(10 * SECOND), None),
                Err(error) => (Wait::Stop(10 * SECOND), Some(error.to_string())),
            }
        };

        let mut reports = self.engine.env.retention.reports.lock();
        if let (None, Some(cause)) = (&reports.trouble, &trouble) {
            tracing::warn!(?cause, "retention is paused and will be retried; old data may pile up until it resumes");
        }
        reports.trouble = trouble;
        wait
    }

    /// Returns the interval between trims of the logs, and true if one is due. A limit by count is checked every
    /// second, and any other at least once a minute.
    fn log_turn(&mut self, log: Keep, began: Duration) -> (Duration, bool) {
        let every =
            log.max_count.map(|_| SECOND).or(log.max_age_ms.map(Duration::from_millis)).unwrap_or(MINUTE).min(MINUTE);
        // A commit may have added events, so it brings the next trim forward. `fetch_and` reads the `committed` flag,
        // and clears it only if a trim is due now.
        if self.engine.env.retention.committed.fetch_and(began < self.log_at, Ordering::AcqRel) {
            self.busy_at = began;
            self.log_at = self.log_at.min(began + every);
        }
        (every, self.log_at <= began)
    }

    /// Plans the next trim. Returns true if the log has more to remove.
    fn log_trimmed(&mut self, trimmed: EngineResult<LogTrimmed>, every: Duration, began: Duration) -> bool {
        let has_more = trimmed.as_ref().is_ok_and(|trimmed| trimmed.more);
        if !has_more {
            let is_busy = trimmed.as_ref().is_ok_and(|trimmed| trimmed.removed >= BUSY_LOG);
            // The interval grows with the idle time, so an idle node wakes less and less often.
            let idle = every.max(began.saturating_sub(self.busy_at) / 8);
            self.log_at = self.engine.env.clock.monotonic() + if is_busy { SECOND / 10 } else { idle };
        }
        // A log that cannot be trimmed must not stop the sweep.
        self.log_trouble = match trimmed {
            Ok(trimmed) => trimmed.damaged.map(|partition| format!("the event log of {partition} has a corrupt entry")),
            Err(error) => Some(format!("could not trim the event log: {error}")),
        };
        has_more
    }

    /// Runs a round on a node that does not sweep: reports to the one that does, and trims this node's logs.
    async fn assist(&mut self) -> EngineResult<Wait> {
        let engine = self.engine.clone();
        let log = super::reports::send(&engine).await?;
        let clock = &engine.env.clock;
        let began = engine.env.clock.monotonic();
        let (every, trims) = self.log_turn(log, began);
        if trims && self.log_trimmed(engine.trim_log(log.max_age_ms, log.max_count).await, every, began) {
            return Ok(Wait::Pause(clock.monotonic().saturating_sub(began).min(SECOND)));
        }
        // Pause, so that the next report covers more changes.
        clock.sleep(SECOND.min(self.log_at.saturating_sub(began))).await;
        Ok(Wait::Until(self.log_at))
    }

    /// Runs a turn of the sweep and a trim of the logs, as far as they are due. Returns the wait before the next round.
    async fn act(&mut self) -> EngineResult<Wait> {
        if self.engine.env.cluster.is_some() && !self.engine.owns_system_partition() {
            return self.assist().await;
        }

        // Find out what is due. `ended` is the earliest newly reported finish of an execution, if there is one.
        let engine = &self.engine.clone();
        let env = &engine.env;
        let mut plan = env.retention.plan.lock().await;
        let rules = sweep::rules(engine, &mut plan).await?;
        let began = env.clock.monotonic();
        let ended = env.retention.first_end(false);
        let mut pause = Duration::ZERO;
        let log = rules.events;
        let (every, trims) = self.log_turn(log, began);
        let sweeps = plan.due_at(&rules, ended).is_some_and(|at| at <= env.time.now());

        // The sweep and the trim run concurrently.
        let sweeping = AtomicBool::new(sweeps);
        let sweep = async {
            let more = if sweeps { sweep::turn(engine, &mut plan, &rules, &mut self.work).await } else { Ok(false) };
            sweeping.store(false, Ordering::Release);
            more
        };
        let (sweep_has_more, trimmed) =
            join(sweep, OptionFuture::from(trims.then(|| trim(engine, log, &sweeping)))).await;
        let log_has_more = trimmed.is_some_and(|trimmed| self.log_trimmed(trimmed, every, began));
        let more = sweep_has_more? || log_has_more;

        // Choose a pause, which new reports do not cut short.
        if sweeps && !more {
            let Work { entries, executions, flows, .. } = std::mem::take(&mut self.work);
            tracing::debug!(entries, executions, flows, "retention has caught up");
            // Let more executions become due, so that the next pass deletes them together.
            pause = if entries < PAGE { SECOND } else { SECOND / 10 };
        }
        let took = env.clock.monotonic().saturating_sub(began);
        if more && plan.backlog && ended.is_some() {
            // There is a backlog while executions are finishing, so leave most of the store's time to them.
            pause = (took * BACKLOG_PAUSE).min(5 * SECOND);
        } else if log_has_more && plan.pass.is_none() && !plan.counting {
            // Only the logs have more to remove. Trim them at most about half of the time.
            pause = took.min(SECOND);
        }

        // Without a pause, sleep until the sweep or the next trim is due.
        let until = match plan.due_at(&rules, env.retention.first_end(false)) {
            Some(at) if at <= env.time.now() => Duration::ZERO,
            Some(at) => env.time.reaches(at).min(self.log_at),
            None => self.log_at,
        };
        Ok(if pause.is_zero() { Wait::Until(until) } else { Wait::Pause(pause) })
    }
}
