//! Starts, resizes and gracefully stops a fleet.
//!
//! It also restarts the fleet's background loops, which receive claimed tasks, renew leases and watch time limits. The
//! `Pool` is the state that they share.

use crate::capacity::FleetStatus;
use crate::context::{HandlerContext, RunsHandlers};
use crate::failure_window::FailureWindow;
use crate::options::{self, FleetOptions, FleetProfile};
use crate::pool::Pool;
use crate::{catalogue, intake, registration, renewals, run, starts, timeouts};
use futures::FutureExt;
use leasehold_contract::{EngineResult, RegisterWorker};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;

/// Maximum failures of one of the fleet's loops within [`LOOP_WINDOW`].
const LOOP_FAILURES_MAX: usize = 10;

/// See [`LOOP_FAILURES_MAX`].
const LOOP_WINDOW: Duration = Duration::from_mins(1);

/// The pause before a loop that failed is started again.
const LOOP_PAUSE: Duration = Duration::from_millis(100);

/// Time that a drain waits for the engine's answers after dropping the last futures.
const ANSWER_GRACE: Duration = Duration::from_secs(5);

/// The result of a drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainReport {
    /// Leases given back, of handlers that did not end in time and of tasks that had not started.
    pub given_back: u64,
    /// Handlers that could not be stopped because they block their thread. Their leases are left to expire.
    pub stuck: u32,
}

/// Stops the fleet when dropped, which includes the shutdown of the runtime that holds it.
struct Running(Arc<Pool>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// Runs the loops until the fleet or its host stops.
async fn supervise(running: Running) {
    let pool = &running.0;
    let mut loops = JoinSet::new();
    // After a panic, close the intake that the loop left open, so that a drain does not wait for its tasks.
    loops.spawn(restarting(pool.clone(), "intake", intake::run, |pool| {
        pool.close();
        pool.closed();
    }));
    loops.spawn(restarting(pool.clone(), "renewals", renewals::run, |_| {}));
    loops.spawn(restarting(pool.clone(), "timeouts", timeouts::run, |_| {}));
    if pool.profile.earns_prefetch {
        loops.spawn(restarting(pool.clone(), "prefetch", run::bound_waits, |_| {}));
    }
    loops.spawn(catalogue::run(pool.clone()));

    // This task is outside `loops`, because it must outlive the fleet to deregister it.
    tokio::spawn(registration::run(pool.clone()));
    pool.over.run_until_cancelled(pool.host.stopped()).await;
}

/// Runs a loop, and runs it again after each panic. `which` names the loop in logs, and `clean_up` runs after a panic.
async fn restarting<F: Future<Output = ()>>(
    pool: Arc<Pool>,
    which: &str,
    run: fn(Arc<Pool>) -> F,
    clean_up: fn(&Pool),
) {
    let mut failures = FailureWindow::new(LOOP_FAILURES_MAX, LOOP_WINDOW);
    while let Err(panic) = AssertUnwindSafe(run(pool.clone())).catch_unwind().await {
        pool.host.fleet_failed(&pool.options, &format!("{which}: {}", crate::run::panic_message(&*panic)));
        tracing::error!(
            which,
            "an internal loop of the worker panicked; the loop restarts, but repeated panics stop the worker from \
             claiming tasks"
        );
        clean_up(&pool);
        // `record` returns false once the loop has failed too often.
        if !failures.record(pool.host.clock().monotonic()) {
            // Only claiming stops. Running handlers still need their renewals.
            pool.give_up();
        }
        pool.sleep(LOOP_PAUSE).await;
    }
}

/// Waits `grace` for the handlers, then cancels their tokens, then drops their futures.
async fn end_handlers(pool: &Arc<Pool>, grace: Duration) {
    if grace.is_zero() || !wait_for_idle(pool, grace).await {
        pool.cancel_all();
        // The tokens are cancelled now, so this also withdraws every task that has a slot but has not started.
        run::give_back(pool, starts::withdraw_late(pool));
        if !wait_for_idle(pool, pool.options.cancel_grace).await {
            // A task may be requeued only once its handler's future is dropped, or it could run twice at once.
            pool.abandon.cancel();
        }
    }
}

/// Waits up to `time` and returns true if all handlers, or the fleet, have ended.
async fn wait_for_idle(pool: &Pool, time: Duration) -> bool {
    tokio::select! {
        biased;
        () = pool.until_idle() => true,
        () = pool.over.cancelled() => true,
        () = pool.sleep(time.min(run::GRACE_MAX)) => false,
    }
}

/// A handle to a fleet. Clones refer to the same fleet, and dropping them does not stop it.
#[derive(Clone)]
pub struct FleetHandle {
    pub(crate) pool: Arc<Pool>,
}

impl FleetHandle {
    /// Starts a fleet. It begins to claim immediately, and stops at the latest when its host does.
    ///
    /// # Errors
    ///
    /// `invalid_input` for bad options; `unavailable` on an engine without a
    /// running node.
    pub async fn start<H: RunsHandlers>(
        host: H,
        options: FleetOptions,
        handler: Arc<H::Handler>,
    ) -> EngineResult<Self> {
        Self::start_as(host, options, FleetProfile::default(), handler).await
    }

    /// Starts a fleet as [`Self::start`] does, with a profile for the registry.
    pub async fn start_as<H: RunsHandlers>(
        host: H,
        options: FleetOptions,
        profile: FleetProfile,
        handler: Arc<H::Handler>,
    ) -> EngineResult<Self> {
        options.validate()?;
        profile.validate()?;

        let host = Arc::new(host);
        let erased = host.clone();
        let start = move |task, pool, lease| H::run(&handler, task, HandlerContext { host: host.clone(), pool, lease });
        let fleet = Self { pool: Arc::new(Pool::new(erased, options, profile, Box::new(start))) };
        fleet.pool.host.attach(&fleet).await?;

        fleet.pool.spawn(supervise(Running(fleet.pool.clone())));
        if fleet.pool.background.handle().is_some() {
            // The fleet must not go on claiming when the runtime of its handlers has shut down.
            let running = Running(fleet.pool.clone());
            tokio::spawn(async move { running.0.over.cancelled().await });
        }
        Ok(fleet)
    }

    /// Changes how many executions run at once. Reducing the number does not interrupt running handlers.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a number outside 1 to
    /// [`SLOTS_MAX`](crate::SLOTS_MAX).
    pub fn resize(&self, slots: u32) -> EngineResult<()> {
        options::check_slots(slots)?;
        self.pool.resize(slots);
        run::advance(&self.pool);
        Ok(())
    }

    /// Stops claiming until [`Self::resume`]. Running handlers continue, and prefetched tasks are requeued.
    pub fn pause(&self) {
        self.pool.halt(|halts| halts.is_paused = true);
    }

    /// Returns true between [`Self::pause`] and [`Self::resume`].
    pub fn is_paused(&self) -> bool {
        self.pool.halts().is_paused
    }

    /// Stops or allows the claims of a fleet that runs on one node at a time. Independent of [`Self::pause`].
    pub fn set_standby(&self, is_on_standby: bool) {
        self.pool.halt(|halts| halts.is_on_standby = is_on_standby);
    }

    /// Returns true if the fleet claims on only one node at a time.
    pub fn is_single(&self) -> bool {
        self.pool.profile.is_single
    }

    /// Returns true while a single fleet leaves the claims to another node.
    pub fn is_on_standby(&self) -> bool {
        self.pool.halts().is_on_standby
    }

    /// Returns true if the fleet runs the methods of durable actors.
    pub fn serves_actors(&self) -> bool {
        !self.pool.profile.actors.is_empty()
    }

    /// Waits up to `time` until no handler runs.
    pub async fn wait_for_handlers(&self, time: Duration) {
        wait_for_idle(&self.pool, time).await;
    }

    /// Waits until the fleet has stopped.
    pub async fn stopped(&self) {
        self.pool.over.cancelled().await;
    }

    /// Claims again after the fleet was paused or has become unhealthy.
    pub fn resume(&self) {
        self.pool.halt(|halts| halts.is_paused = false);
        self.pool.resume();
    }

    /// Shuts the fleet down gracefully. It stops claiming, waits up to `grace` for the handlers, and then cancels their
    /// tokens. Handlers that still do not return are dropped, and their tasks are requeued.
    pub async fn drain(&self, grace: Duration) -> DrainReport {
        self.pool.begin_drain();
        let running = Running(self.pool.clone());

        // Use a separate task, so that the drain continues if its caller is dropped.
        self.pool.spawn(async move {
            let pool = &running.0;
            end_handlers(pool, grace).await;
            if !wait_for_idle(pool, ANSWER_GRACE).await
                // The pattern `1..` matches if at least one handler is still running.
                && let stuck @ 1.. = pool.status().running
            {
                tracing::error!(
                    worker = %pool.options.worker_instance_id,
                    stuck,
                    "handlers did not stop at shutdown because they block their threads; use \
                     tokio::task::spawn_blocking"
                );
            }
            registration::leave(pool).await;
        });

        self.pool.over.cancelled().await;
        DrainReport { given_back: self.pool.given_back(), stuck: self.pool.status().running }
    }

    /// Drains without a grace period, but waits until each outcome is reported or its lease has expired.
    pub async fn stop(&self) {
        self.stop_after(Duration::ZERO).await;
    }

    /// Like [`Self::stop`], but gives the handlers a grace period before it cancels their tokens. No new step starts
    /// during that period, because it might not finish in time.
    #[doc(hidden)]
    pub async fn stop_after(&self, grace: Duration) {
        let running = Running(self.pool.clone());
        running.0.is_handing_over.store(true, Ordering::Release);
        running.0.begin_drain();

        let stopping = async move {
            end_handlers(&running.0, grace).await;
            running.0.over.run_until_cancelled(running.0.until_idle()).await;
            registration::leave(&running.0).await;
        };
        self.pool.background.run(stopping).await;
    }

    /// Returns the fleet's current status.
    pub fn status(&self) -> FleetStatus {
        self.pool.status()
    }

    /// Describes the fleet as it registers itself.
    pub fn registration(&self) -> RegisterWorker {
        self.pool.registration()
    }

    /// Returns the options that the fleet was started with.
    pub fn options(&self) -> &FleetOptions {
        &self.pool.options
    }
}

impl std::fmt::Debug for FleetHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FleetHandle").field("status", &self.status()).finish_non_exhaustive()
    }
}
