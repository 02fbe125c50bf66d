//! Admits new work at the rate of a slow store, and leaves capacity for the work that is running.
//! See `docs/design/storage.md#slow-stores`.
//!
//! Without it, a flood of submits would fill a slow store's commits, and running tasks could not renew or finish.
//!
//! The throttle is a leaky bucket. It acts only while the size limit of commits, the [allowance](super::allowance), is
//! reduced because the store is slow. New work adds its size in bytes, and the bucket drains at the store's commit
//! rate. Callers queue in order, and the first one waits until the bucket is nearly empty.
//!
//! A claimed task will need commits too. To leave room for those, each claim adds a debt (`owed`), and new work counts
//! twice in the bucket until that debt is paid.

use super::Env;
use super::allowance::CHANGE;
use leasehold_core::command::flow::FlowCommand;
use leasehold_core::command::{Command, CreateExecution};
use leasehold_core::error::EngineError;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// New work may be this far ahead of the rate, so that several callers share a commit.
const BURST: Duration = Duration::from_millis(50);

/// Once the queue has lasted longer than `permit_wait`, a caller is rejected at once if its wait would exceed this.
const QUEUE_MAX: Duration = Duration::from_secs(2);

/// Each claim makes this much new work count twice. Busy workers thus keep half of the store's capacity.
const CLAIM_SHARE: usize = 8 * CHANGE;

#[derive(Default)]
pub(crate) struct Throttle {
    bucket: Mutex<Bucket>,
    /// Locked by the first caller in the queue.
    turn: tokio::sync::Mutex<()>,
    /// The size of the work in the queue.
    queued: AtomicUsize,
    /// Notified after each commit, which may have changed the rate.
    committed: Notify,
}

#[derive(Default)]
struct Bucket {
    /// The admitted size that had not drained at the monotonic time `at`.
    level: f64,
    at: Duration,
    /// The size of the coming new work that counts twice, because of earlier claims.
    owed: usize,
    /// The time at which the first caller in the queue came.
    first_came: Duration,
}

/// Counts a caller's work as queued until it is dropped.
struct Queued<'t> {
    total: &'t AtomicUsize,
    size: usize,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.size, Ordering::Relaxed);
    }
}

/// Estimates the size of the new work in a caller's command.
pub(crate) fn new_work(command: &Command) -> usize {
    let size = |create: &CreateExecution| CHANGE + create.input_payload.len();
    match command {
        Command::CreateExecution(create) => size(create),
        Command::SendMessages(send) => send.creates.iter().map(size).sum(),
        Command::Flow(FlowCommand::BuildFlow(build)) => build.nodes.iter().map(|node| size(&node.create)).sum(),
        Command::Flow(_) if command.grows() => CHANGE,
        _ => 0,
    }
}

impl Env {
    /// Returns the number of executions whose changes fit into one commit of each committer. Committers beyond
    /// `committers()` would share one disk, and do not count.
    pub(crate) fn changes_max(&self) -> usize {
        (self.commit_allowance.size() * self.backend.committers() / CHANGE).max(1)
    }

    /// Returns the bytes that all committers together can write in a second.
    fn commit_rate(&self) -> f64 {
        self.commit_allowance.per_second() * self.backend.committers().max(1) as f64
    }

    /// Sets a part of the rate aside for claimed work.
    pub(crate) fn note_claims(&self, count: usize) {
        if self.commit_allowance.is_reduced() {
            let owed = &mut self.throttle.bucket.lock().owed;
            *owed = (*owed + count * CLAIM_SHARE).min(self.changes_max() * CLAIM_SHARE);
        }
    }

    /// Wakes the queue, because a commit has changed the rate. An idle store has nothing left to drain.
    pub(crate) fn note_commit(&self) {
        if self.stalls.oldest().is_none() {
            self.throttle.bucket.lock().level = 0.0;
        }
        self.throttle.committed.notify_waiters();
    }

    /// Waits until the store has room for new work of this size.
    ///
    /// A short burst only waits. A caller is rejected if the queue is long and its first caller came more than
    /// `permit_wait` ago, or after waiting for half of the command deadline.
    pub(crate) async fn admit_new_work(&self, size: usize) -> Result<(), EngineError> {
        let Throttle { bucket, queued, .. } = &self.throttle;
        let came = self.clock.monotonic();
        let ahead = queued.fetch_add(size, Ordering::Relaxed);
        let _queued = Queued { total: queued, size };

        let is_persistent = came > bucket.lock().first_came + self.options.permit_wait;
        if !is_persistent || ahead as f64 <= self.commit_rate() * QUEUE_MAX.as_secs_f64() {
            tokio::select! {
                biased;
                () = self.take_turn(size, came) => return Ok(()),
                () = self.clock.sleep(self.options.command_deadline / 2) => {}
            }
        }

        let retry_after_ms = Some(QUEUE_MAX.as_millis() as u64);
        Err(EngineError::ResourceExhausted { pool: "write queue", max: self.changes_max() as u64, retry_after_ms })
    }

    /// Waits until the caller is first in the queue, and then until the bucket takes its work.
    async fn take_turn(&self, size: usize, came: Duration) {
        let Throttle { bucket, turn, committed, .. } = &self.throttle;
        let _turn = turn.lock().await;
        bucket.lock().first_came = came;
        while self.commit_allowance.is_reduced() {
            let committed = committed.notified();
            let Some(wait) = bucket.lock().add(size, self.commit_rate(), self.clock.monotonic()) else { return };
            // A caller has to wait, so the reduced allowance is still needed and must not be reset.
            self.commit_allowance.confirm();
            tokio::select! {
                biased;
                () = committed => {}
                () = self.clock.sleep(wait) => {}
            }
        }
    }
}

impl Bucket {
    /// Adds new work and returns `None`. If the bucket is too full, returns the time until it is empty instead.
    fn add(&mut self, size: usize, rate: f64, now: Duration) -> Option<Duration> {
        self.level = (self.level - rate * now.saturating_sub(self.at).as_secs_f64()).max(0.0);
        self.at = now;
        let wait = Duration::from_secs_f64(self.level / rate);
        if wait > BURST {
            return Some(wait);
        }

        let paid = self.owed.min(size);
        self.owed -= paid;
        self.level += (size + paid) as f64;
        None
    }
}
