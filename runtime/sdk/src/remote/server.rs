//! Connects a worker's fleet to a server over HTTP, by implementing [`Host`], and polls that server for tasks.
//!
//! The fleet grants a [credit](super::polls) for each task that it can accept. A background task, the *intake*, sends
//! the polls, each an HTTP request for as many tasks as it has credits, and passes their tasks to the fleet.
//!
//! A poll that used all its credits indicates a backlog. The next poll then does not wait for work, so the client can
//! send it in one request with the outcomes that freed its slots.
//!
//! With a backlog, a large worker has two polls open, each for half of its credits. It reads one answer while the
//! server works on the other.
//!
//! A poll that fails is repeated with the same credits and the same [`PollId`]. If only the response was lost, the
//! server then returns the tasks that it had already claimed for that poll.

use super::error::{RemoteError, SERVER_TOO_OLD};
use super::outage::OutageLog;
use super::polls::{Asked, Expected, Polls};
use futures::future::BoxFuture;
use leasehold_backend::background::Background;
use leasehold_backend::{Clock, Entropy, SystemClock, SystemEntropy};
use leasehold_client::{Cause, HttpEngine};
use leasehold_contract::{
    ClaimedExecution, CommandSource, Engine, EngineError, Handle, Maintenance, PollTasks, Task, Work,
};
use leasehold_core::error::{BackendErrorKind, ValidationKind};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::PollId;
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Fault, FleetOptions, HandlerContext, HandlerOutcome, Host, Intake, RunsHandlers, is_breakdown};
use leasehold_macros::async_impl;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{SetOnce, mpsc};
use tokio_util::sync::CancellationToken;

/// The time that one poll waits for work.
const POLL_WAIT: Duration = Duration::from_millis(leasehold_fleet::POLL_WAIT_MS);

/// The time that a closed intake waits for the answer to its last poll.
const LAST_POLL_WAIT: Duration = Duration::from_secs(3);

/// The pause after a poll that was not answered.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The longest pause between polls, whatever retry delay the server suggests.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(2);

/// The least time that one address has for a renewal.
const RENEWAL_DEADLINE_MIN: Duration = Duration::from_secs(1);

/// One of the two loops that send polls.
#[derive(PartialEq)]
enum PollLoop {
    /// Always runs, and waits on the server if there is no work.
    Main,
    /// Runs only while a large worker has a backlog.
    Backlog,
}

/// The server of one worker. Clones share their state.
#[derive(Clone)]
pub(super) struct Server {
    engine: HttpEngine,
    pub shared: Arc<Shared>,
}

/// The state that all clones of a [`Server`] share.
#[derive(Default)]
pub(super) struct Shared {
    /// The runtime of the worker's own thread, which sends its requests.
    background: Background,
    clock: SystemClock,
    entropy: SystemEntropy,
    /// True once a poll has succeeded, which proves that the address is right.
    proven: AtomicBool,
    /// The reason why the current poll or version check has failed, in the terms of HTTP.
    poll_failure: Mutex<Option<RemoteError>>,
    outage: OutageLog,
    /// Set when polls are refused for good.
    pub refused: SetOnce<RemoteError>,
    /// Cancelled when the worker has ended, or the future that runs it is dropped.
    pub dropped: CancellationToken,
}

impl Shared {
    /// Records the cause of a failed poll. Also turns a proxy's refusal of a request body into `invalid_input`, so that
    /// the fleet does not retry it as an outage.
    fn explain(&self, operation: &str, cause: Cause<'_>, error: EngineError) -> EngineError {
        if matches!(operation, "poll_tasks" | "capabilities") {
            let failure = RemoteError::of_poll(cause, self.proven.load(Ordering::Relaxed));
            *self.poll_failure.lock() = Some(failure);
        }
        let Cause::Refused(status, _) = cause else { return error };
        // These five statuses concern the credentials, the route, the time or the load, and not the body.
        let is_about_content = status.is_client_error() && !matches!(status.as_u16(), 401 | 404 | 407 | 408 | 429);
        if is_about_content && matches!(error.code(), "transport" | "unauthorized") {
            return EngineError::invalid_input(format!("the server returned {status}: {error}"));
        }
        error
    }
}

impl Server {
    pub fn new(engine: HttpEngine, lease_ttl: Duration, background: Background) -> Self {
        let shared = Arc::new(Shared { background, ..Shared::default() });
        let noting = shared.clone();
        // The fleet repeats calls itself.
        let engine = engine.patience(Duration::ZERO).renewal_deadline((lease_ttl / 6).max(RENEWAL_DEADLINE_MIN));
        let engine = engine.map_errors(move |operation, cause, error| noting.explain(operation, cause, error));
        Self { engine: engine.batching(), shared }
    }

    /// Fails if the server is of an earlier release than this SDK, or refuses the worker. Retries during an outage.
    pub async fn check_version(&self) -> Result<(), (RemoteError, EngineError)> {
        while let Err(error) = self.engine.connect().await {
            let (failure, pause) = self.failure(error.clone());
            if !failure.is_retryable() {
                return Err((failure, error));
            }
            self.shared.outage.failed(self.clock().monotonic(), &failure);
            self.clock().sleep(pause).await;
        }
        Ok(())
    }

    /// Returns the tasks, or the failure with the pause before a repeat.
    async fn poll(&self, poll: PollTasks, prefetch: u32) -> Result<Vec<Task>, (RemoteError, Duration)> {
        let tasks =
            self.engine.poll_tasks(PollTasks { prefetch, ..poll }).await.map_err(|error| self.failure(error))?;
        self.shared.proven.store(true, Ordering::Relaxed);
        self.shared.poll_failure.lock().take();
        Ok(tasks)
    }

    /// Returns the cause of a failed poll or version check, and the pause before a repeat.
    fn failure(&self, error: EngineError) -> (RemoteError, Duration) {
        let advice = Duration::from_millis(error.retry_after_ms().unwrap_or(0));
        let cause = self.shared.poll_failure.lock().take();
        let failure = match (cause, error) {
            (_, error) if error.code() == SERVER_TOO_OLD => RemoteError::ServerTooOld(error.to_string()),
            (Some(cause), _) => cause,
            (None, EngineError::Transport { backend: "http", kind: BackendErrorKind::Protocol, message }) => {
                RemoteError::Garbled(message)
            }
            // The poll failed inside a batched request, whose HTTP cause is not known. The next poll is sent alone, and
            // shows whether the failure is permanent.
            (None, error) => RemoteError::Unreachable(error.to_string()),
        };
        (failure, advice.clamp(RETRY_PAUSE, RETRY_AFTER_MAX))
    }

    /// Repeats a poll during an outage, until the intake is closed.
    async fn poll_until_answered(
        &self,
        polls: &Polls,
        mut poll: PollTasks,
        prefetch: u32,
    ) -> Result<Vec<Task>, RemoteError> {
        let id = PollId(self.entropy().next_u64());
        poll.request_id = Some(id.first());
        // True once a proxy has refused this poll with its own error page, which has no Leasehold error code.
        let mut has_met_page = false;
        loop {
            let due = self.clock().monotonic() + poll.max_wait;
            let pause = match self.poll(poll.clone(), prefetch).await {
                Err((error, pause)) if error.is_retryable() => {
                    self.shared.outage.failed(self.clock().monotonic(), &error);
                    pause
                }
                // One error page of a proxy must not stop the worker, unless it rejects the credentials.
                Err((RemoteError::Refused { status, code, .. }, pause))
                    if code.is_empty() && status != 401 && !has_met_page =>
                {
                    has_met_page = true;
                    pause
                }
                Err((error, _)) => return Err(error),
                Ok(mut tasks) => {
                    let now = self.clock().monotonic();
                    self.shared.outage.succeeded(now);
                    // The server has answered by `due` at the latest, so any time since then was spent in transit.
                    for task in &mut tasks {
                        task.transit = now.saturating_sub(due);
                    }
                    return Ok(tasks);
                }
            };

            if polls.closed.run_until_cancelled(self.clock().sleep(pause)).await.is_none() {
                return Ok(Vec::new());
            }
            poll.request_id = Some(id.repeat());

            // A repeat needs all its credits to recover its tasks, and only a poll that does not wait can carry
            // prefetch credits.
            poll.max_wait = if prefetch > 0 { Duration::ZERO } else { POLL_WAIT };
        }
    }

    /// Moves the tasks' `start_by` deadlines earlier by the time that the response to a poll was under way.
    ///
    /// The fleet counts from the arrival, but a response may sit unread while the whole process is paused.
    /// The server's clock is read only if a deadline could have passed since the poll was sent.
    async fn deduct_transit(&self, tasks: &mut [Task], sent: TimestampMs) {
        let transit_ms_max = self.steady_now().since(sent);
        // The deadlines that may have passed, each with the time of its task's claim.
        let mut doubtful = Vec::new();
        for task in tasks {
            let claimed_at = task.claimed.lease_expires_at.minus(task.claimed.lease_ttl_ms);
            if let Some(terms) = task.terms.as_mut().filter(|terms| terms.first_start)
                && let Some(start_by) = terms.start_by.as_mut().filter(|at| **at < claimed_at.plus(transit_ms_max))
            {
                doubtful.push((claimed_at, start_by));
            }
        }
        if doubtful.is_empty() {
            return;
        }

        // Without the server's time these tasks go back, and the server decides whether they are late.
        let now = tokio::select! {
            biased;
            now = self.engine.server_time_ms() => now.ok(),
            () = self.clock().sleep(RETRY_PAUSE) => None,
        };
        for (claimed_at, start_by) in doubtful {
            *start_by = start_by.minus(now.map_or(transit_ms_max, |now| now.since(claimed_at)));
        }
    }

    /// Polls until the intake is closed or the server refuses for good.
    async fn take_in(self, polls: Arc<Polls>, options: FleetOptions, sink: mpsc::Sender<Vec<Task>>) {
        let _ended = polls.ended.drop_guard_ref();
        tokio::join!(
            self.poll_on(&polls, &options, &sink, PollLoop::Main),
            self.poll_on(&polls, &options, &sink, PollLoop::Backlog)
        );
    }

    /// Sends one poll after another, until the intake is closed or the server refuses for good.
    async fn poll_on(&self, polls: &Polls, options: &FleetOptions, sink: &mpsc::Sender<Vec<Task>>, role: PollLoop) {
        let mut expected = Expected::Nothing;
        loop {
            if role == PollLoop::Backlog && expected != Expected::Backlog {
                let Some(()) = polls.closed.run_until_cancelled(polls.backlog.notified()).await else { return };
                expected = Expected::Backlog;
            }

            // Take the credits, and send the poll.
            let Some(asked) = polls.closed.run_until_cancelled(polls.take(expected)).await else { return };
            let Asked { credits, prefetch } = asked;
            let poll = options.poll(credits, if expected == Expected::Nothing { POLL_WAIT } else { Duration::ZERO });
            let hang_up = async {
                polls.closed.cancelled().await;
                // If the poll were simply dropped, a proxy or a shared request could hide that from the server, which
                // would still claim tasks for it. So let the poll finish, and the fleet gives its tasks back.
                tokio::select! {
                    biased;
                    () = sink.closed() => {}
                    () = self.clock().sleep(LAST_POLL_WAIT) => {}
                }
            };
            let sent = self.steady_now();
            let answer = tokio::select! {
                biased;
                answer = self.poll_until_answered(polls, poll, prefetch) => answer,
                () = hang_up => return,
            };

            // Return the unused credits, and work out what the next poll can expect.
            let tasks = answer.as_deref().unwrap_or_default();
            if tasks.iter().any(leasehold_fleet::is_suspect) {
                // A task that keeps losing its workers cannot start while a poll is open, so stop polling now.
                polls.close();
            }
            let count = credits.min(tasks.len() as u32);
            polls.grant(credits - count);
            expected = asked.next_expected(count);
            if expected == Expected::Backlog && role == PollLoop::Main && polls.splits() {
                polls.backlog.notify_one();
            }
            if expected == Expected::Nothing && tasks.iter().any(has_next_message) {
                expected = Expected::ForSlots;
            }

            match answer {
                Ok(mut tasks) => {
                    self.deduct_transit(&mut tasks, sent).await;
                    if count > 0 && sink.send(tasks).await.is_err() {
                        return;
                    }
                }
                // The first refusal counts.
                Err(error) => return self.shared.refused.set(error).unwrap_or_default(),
            }
        }
    }
}

/// Returns true if finishing this task frees another message of its actor. The next poll then shares the request that
/// finishes it.
fn has_next_message(task: &Task) -> bool {
    task.actor.as_ref().is_some_and(|actor| actor.has_next)
}

impl RunsHandlers for Server {
    type Handler = dyn Fn(Task, HandlerContext<Self>) -> BoxFuture<'static, HandlerOutcome> + Send + Sync;

    fn run(handler: &Self::Handler, task: Task, context: HandlerContext<Self>) -> BoxFuture<'static, HandlerOutcome> {
        handler(task, context)
    }
}

#[async_impl]
impl Host for Server {
    fn engine(&self) -> &dyn Engine {
        &self.engine
    }

    fn clock(&self) -> &dyn Clock {
        &self.shared.clock
    }

    fn entropy(&self) -> &dyn Entropy {
        &self.shared.entropy
    }

    fn now(&self) -> TimestampMs {
        self.clock().now()
    }

    fn steady_now(&self) -> TimestampMs {
        TimestampMs(self.clock().monotonic().as_millis() as i64)
    }

    /// Returns `None`, because a time on the server's clock cannot be converted to this worker's monotonic clock.
    fn steady(&self, _: TimestampMs) -> Option<TimestampMs> {
        None
    }

    /// Returns how often the fleet looks for due renewals within one lease. The number is high, because frequent tries
    /// let a lease survive an outage that ends just before it would expire.
    fn renewal_rounds(&self) -> u64 {
        20
    }

    fn cancel_source(&self) -> CommandSource {
        CommandSource::Custom("worker".to_owned())
    }

    fn handle(&self, claimed: &ClaimedExecution) -> Handle {
        claimed.handle(BackendTag::parse(self.engine.backend_label()).expect("the task has named its store"))
    }

    /// Classifies an error for the fleet, which retries an outage but not a refusal.
    fn fault(&self, error: &EngineError) -> Fault {
        match error.root() {
            EngineError::Validation { kind: ValidationKind::Unauthorized, .. } => Fault::Caller,
            // The server was rolled back, which is no fault of the task.
            _ if error.code() == SERVER_TOO_OLD => Fault::Caller,
            // A restart of the server or of its proxy may cure these.
            EngineError::Unavailable { .. } => Fault::Outage,
            other if is_breakdown(other) => Fault::Outage,
            other => Fault::of(other),
        }
    }

    fn background(&self) -> Background {
        self.shared.background.clone()
    }

    /// Returns true while an outage is already being logged here, so that the fleet need not log each failure.
    fn logs_outage(&self) -> bool {
        self.shared.outage.is_open()
    }

    /// A worker whose slots are all busy does not poll, so only its renewals notice an outage.
    fn note_renewal(&self, outage: Option<&EngineError>) {
        let now = self.clock().monotonic();
        match outage {
            Some(error) => self.shared.outage.failed(now, error),
            None => self.shared.outage.succeeded(now),
        }
    }

    fn open(&self, options: &FleetOptions, credits: u32, sink: mpsc::Sender<Vec<Task>>) -> Arc<dyn Intake> {
        let polls = Arc::new(Polls::default());
        polls.grant(credits);
        tokio::spawn(self.clone().take_in(polls.clone(), options.clone(), sink));
        polls
    }

    async fn stopped(&self) {
        self.shared.dropped.cancelled().await;
    }
}
