//! The retry rules that the Rust clients and the command line share. This module is not a stable API.
//!
//! `tests/sdks/vectors/overload.json` ties the rule for overload to those of the Python and TypeScript SDKs.
//!
//! # Retrying HTTP 429
//!
//! Before each retry, the client waits as long as the response asks, in its `retry_after_ms` field or else its
//! `Retry-After` header (seconds or a date). If the response has neither, the client waits up to one second. The client
//! gives up 30 s after the first 429, or as soon as the server asks it to wait beyond that time. A call that waits for
//! a result uses your timeout instead of the 30 s.
//!
//! The command line retries a 429 in the same way, except in `leasehold doctor`.
//!
//! Some causes of a 429 last until an operator acts or a long operation finishes. The response names them in
//! `facts.subject`:
//!
//! * `store`: the store is full.
//! * `mailbox`: an actor or an ordered key has 100,000 unfinished messages.
//! * `bulk_jobs`, `backups` and `key changes`: too many bulk changes, backups or changes of the waitpoint signing key
//!   are in progress.
//! * `missing_node`: a lane's backlog cannot be counted, because a node is not responding.
//!
//! Rust, Python and the command line report these causes immediately. TypeScript reports a full store immediately, and
//! retries the others for 10 s.
//!
//! # Queued submits
//!
//! A client has at most eight batches of submits in flight, or four in Python. Further submits queue in memory, and do
//! not time out as long as the server keeps accepting earlier ones. If a busy node rejects part of a batch, the client
//! resends that part. The 30 s retry period restarts whenever the node accepts one of those submits. If the client
//! gives up on a batch, and no other batch has succeeded meanwhile, the queued submits fail without being sent.
//!
//! Messages to actors queue in memory once 32 requests are in flight. Python and TypeScript allow 32 requests for each
//! actor type. TypeScript allows 32 each for asks, for tells, and for messages that it resends to a single actor.

use crate::{Bulk, CancelGroup, EngineError, EngineResult};
use std::pin::Pin;
use std::time::Duration;

/// The time for which a client retries a call that is refused for overload.
pub const OVERLOAD_MAX: Duration = Duration::from_secs(30);

/// The time for which the cancellation of a group waits for a server to come back.
const OUTAGE_MAX: Duration = Duration::from_secs(90);

const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// These refusals last until an operator acts or a long job ends, so the caller gets them immediately.
const LASTING_LIMITS: [&str; 6] = ["store", "mailbox", "bulk_jobs", "backups", "key changes", "missing_node"];

/// The clock of a retry loop.
pub trait Timer: Sync {
    /// Returns the monotonic time.
    fn now(&self) -> Duration;

    /// Waits for this long.
    fn sleep(&self, time: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;
}

/// Returns true if a node or a proxy was too busy for a call, and a retry is likely to succeed soon.
pub fn is_overload(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::ResourceExhausted { pool, .. } if !LASTING_LIMITS.contains(pool))
}

/// The pauses between the tries of one call.
#[derive(Debug)]
pub struct Backoff {
    limit: Duration,
    first_failure: Option<Duration>,
    pause: Duration,
}

impl Backoff {
    /// Allows retries for `limit`, counted from the first failure.
    pub const fn new(limit: Duration) -> Self {
        Self { limit, first_failure: None, pause: PAUSE_MIN }
    }

    /// Waits for the next try, for at least the server's `advice_ms`, and returns true. Returns false immediately if
    /// that wait would pass the limit.
    pub async fn wait(&mut self, timer: &dyn Timer, advice_ms: Option<u64>) -> bool {
        let now = timer.now();
        let elapsed = now.saturating_sub(*self.first_failure.get_or_insert(now));
        let pause = self.pause.max(Duration::from_millis(advice_ms.unwrap_or(0)));
        if pause > self.limit.saturating_sub(elapsed) {
            return false;
        }

        self.pause = (self.pause * 2).min(PAUSE_MAX);
        timer.sleep(pause).await;
        true
    }
}

/// Resends the items of a batch whose error `is_retried`, together and in order, and updates their `results`.
///
/// `send` returns one result for each item. The `limit` starts again whenever an item gets through.
pub async fn resend_refused<I: Clone, T, F: Future<Output = EngineResult<Vec<EngineResult<T>>>>>(
    timer: &dyn Timer,
    limit: Duration,
    items: &[I],
    results: &mut [EngineResult<T>],
    is_retried: fn(&EngineError) -> bool,
    send: impl Fn(Vec<I>) -> F,
) {
    let mut backoff = Backoff::new(limit);
    let mut sent = items.len();
    loop {
        let refused: Vec<_> = (0..results.len()).filter(|at| results[*at].as_ref().is_err_and(is_retried)).collect();
        if refused.len() < sent {
            backoff = Backoff::new(limit);
        }
        let advice_ms = refused.iter().filter_map(|at| results[*at].as_ref().err()?.retry_after_ms()).max();
        if refused.is_empty() || !backoff.wait(timer, advice_ms).await {
            return;
        }

        sent = refused.len();
        let batch = refused.iter().map(|at| items[*at].clone()).collect();
        match send(batch).await {
            Ok(later) => refused.into_iter().zip(later).for_each(|(at, result)| results[at] = result),
            Err(error) => {
                for at in refused {
                    results[at] = Err(error.clone());
                }
                return;
            }
        }
    }
}

/// Cancels a group until no member is open, also through an outage. Returns the number of cancelled members.
///
/// `progress` gets the number so far before each further request.
pub async fn cancel_all<E: Bulk + ?Sized>(
    engine: &E,
    timer: &dyn Timer,
    mut args: CancelGroup,
    progress: impl Fn(u64),
) -> EngineResult<u64> {
    let mut cancelled = 0;
    let mut backoff = Backoff::new(OUTAGE_MAX);
    // Wait through an outage only once a request may have reached the server. A wrong address or a stopped engine must
    // fail immediately.
    let mut has_started = false;
    loop {
        match engine.cancel_group(args.clone()).await {
            Ok(response) => {
                cancelled += response.cancelled;
                // Only executions that joined the group up to a cut-off time are cancelled. The cursor carries that
                // time, so a retry cannot move it.
                let Some(next) = args.following(response) else { return Ok(cancelled) };
                args = next;
                has_started = true;
                backoff = Backoff::new(OUTAGE_MAX);
                progress(cancelled);
            }
            Err(error) => {
                let may_have_run =
                    matches!(error.root(), EngineError::OutcomeUnknown { .. } | EngineError::Timeout { .. });
                has_started |= may_have_run;
                let is_temporary = may_have_run || is_overload(&error) || (has_started && error.is_retryable());
                if !is_temporary || !backoff.wait(timer, error.retry_after_ms()).await {
                    return Err(error);
                }
            }
        }
    }
}
