//! Holds the state that a fleet's loops and handlers share: slots, leases and health.
//!
//! The pool grants the [intake](crate::capacity) a [credit](crate) for each task that it has room for, unless something
//! halts its claims, such as a pause. [`crate::capacity`] counts that room, and [`crate::suspects`] handles the
//! *suspects*, tasks that may be crashing their workers.
//!
//! A task passes through `admit` when it arrives, `turns` when it gets a slot, `ended` when its handler returns,
//! and `release` when its outcome has been reported.

use crate::adaptive_prefetch::{AdaptivePrefetch, Ahead, WAIT_MAX_MS};
use crate::blocking::Blocking;
use crate::capacity::{FleetHealth, FleetStatus, Halts, State, count};
use crate::failure_window::FailureWindow;
use crate::lateness::late_at;
use crate::lease::Lease;
use crate::options::{FleetOptions, FleetProfile};
use crate::outcome::HandlerOutcome;
use crate::prefetch::{Held, Prefetched};
use crate::report_batch::OpenBatch;
use crate::suspects::Suspects;
use crate::timing::Stage;
use crate::{Host, Intake};
use futures::future::BoxFuture;
use leasehold_contract::{RegisterWorker, Task};
use leasehold_core::command::WORKER_KINDS_MAX;
use leasehold_core::time::TimestampMs;
use leasehold_platform::background::Background;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;

/// The requested mode of the intake loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// Claim tasks. A changed number asks the loop to reopen the intake.
    Claim(u64),
    /// Claim nothing.
    Rest,
    /// End.
    Stop,
}

/// Starts the handler of a task.
type Start = Box<dyn Fn(Task, Arc<Pool>, Arc<Lease>) -> BoxFuture<'static, HandlerOutcome> + Send + Sync>;

/// Removes a lease from the pool when dropped, however its task ended, and starts the next waiting task.
pub(crate) struct Slot {
    pub pool: Arc<Pool>,
    pub lease: Arc<Lease>,
}

/// The shared state of a fleet.
pub(crate) struct Pool {
    /// The fleet's access to the engine and to its clock.
    pub(crate) host: Arc<dyn Host>,
    pub(crate) handler: Start,
    pub(crate) options: FleetOptions,
    pub(crate) profile: FleetProfile,
    /// Keeps the starts of suspects apart.
    pub(crate) suspects: Suspects,
    /// Holds back handlers that have blocked their thread.
    pub(crate) blocking: Blocking,
    /// Collects the reports of finished handlers, to move them to the background runtime together.
    pub(crate) reports: OpenBatch<(Slot, Option<HandlerOutcome>)>,
    /// The runtime of the handlers.
    pub(crate) application: tokio::runtime::Handle,
    /// The runtime of the loops and the reports.
    pub(crate) background: Background,
    /// The next check of the time limits is due earlier.
    pub(crate) check_moved: Notify,
    /// The number of slots or a halt has changed.
    pub(crate) resized: Notify,
    /// Cancelled when the fleet is to leave the registry.
    pub(crate) leaving: CancellationToken,
    /// Cancelled once the fleet has tried to leave the registry.
    pub(crate) left: CancellationToken,
    /// Workflows finish their running steps, and leave the next ones to other workers.
    pub(crate) is_handing_over: AtomicBool,
    /// Cancelled to drop the futures of all handlers.
    pub(crate) abandon: CancellationToken,
    /// There is a lease to renew.
    pub(crate) busy: Notify,
    /// A task waits for a slot.
    pub(crate) queued: Notify,
    /// The last handler has ended, or an intake has been closed.
    pub(crate) idle: Notify,
    /// Tells the intake loop to claim, pause or stop.
    wanted: watch::Sender<Wanted>,
    state: Mutex<State>,
    /// The number of handler panics since the start.
    panics: AtomicU64,
    /// The number of leases that were given back since the start.
    given_back: AtomicU64,
    /// Cancelled when the fleet has stopped.
    pub(crate) over: CancellationToken,
}

impl Pool {
    pub(crate) fn new(host: Arc<dyn Host>, options: FleetOptions, profile: FleetProfile, handler: Start) -> Self {
        let state = State {
            health: FleetHealth::Claiming,
            halts: Halts {
                is_on_standby: profile.is_single,
                has_no_handler: profile.has_no_handler,
                ..Halts::default()
            },
            slots: options.slots,
            // On a fair lane the prefetch is capped at the slots. Only the first task shows whether its lane is
            // fair, so start with that cap.
            prefetch: profile.prefetch.min(options.slots),
            adaptive_prefetch: profile.earns_prefetch.then(AdaptivePrefetch::default),
            ahead: Ahead::default(),
            prefetch_from: TimestampMs(0),
            fair_until: None,
            has_limited: false,
            isolates: false,
            returned_suspects: 0,
            handlers: 0,
            waiting: Prefetched::default(),
            scheduled: 0,
            unstarted_max: None,
            returned: BTreeSet::new(),
            next_check: None,
            offered: 0,
            intake: None,
            taking: false,
            leases: BTreeMap::new(),
            settling: 0,
            panics: FailureWindow::new(options.panics_max, options.panics_window),
            openings: 0,
        };

        let wanted = watch::Sender::new(if state.claims() { Wanted::Claim(0) } else { Wanted::Rest });
        Self {
            background: host.background(),
            host,
            handler,
            options,
            profile,
            suspects: Suspects::default(),
            blocking: Blocking::default(),
            reports: OpenBatch::new(),
            application: tokio::runtime::Handle::current(),
            check_moved: Notify::new(),
            resized: Notify::new(),
            leaving: CancellationToken::new(),
            left: CancellationToken::new(),
            is_handing_over: AtomicBool::new(false),
            abandon: CancellationToken::new(),
            busy: Notify::new(),
            queued: Notify::new(),
            idle: Notify::new(),
            wanted,
            state: Mutex::new(state),
            panics: AtomicU64::new(0),
            given_back: AtomicU64::new(0),
            over: CancellationToken::new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Starts a task of the fleet itself, from any thread.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.background.handle().unwrap_or(&self.application).spawn(work);
    }

    /// Subscribes to the requested mode of the intake loop.
    pub(crate) fn wanted(&self) -> watch::Receiver<Wanted> {
        self.wanted.subscribe()
    }

    /// Returns the fleet's current status.
    pub(crate) fn status(&self) -> FleetStatus {
        let state = self.lock();
        FleetStatus {
            health: if self.is_over() { FleetHealth::Stopped } else { state.health },
            slots: state.slots,
            running: count(state.leases.len() - state.waiting.len()),
            panics: self.panics.load(Ordering::Relaxed),
        }
    }

    /// Describes the fleet for the registry.
    pub(crate) fn registration(&self) -> RegisterWorker {
        let options = &self.options;
        let profile = &self.profile;
        let status = self.status();
        RegisterWorker {
            capabilities: options.capabilities.iter().map(str::to_owned).collect(),
            kinds: if profile.kinds.len() > WORKER_KINDS_MAX { Vec::new() } else { profile.kinds.clone() },
            slots: Some(status.slots),
            version: profile.version.clone(),
            resting: !self.takes_tasks(),
            ..RegisterWorker::new(options.worker_id.clone(), options.worker_instance_id.clone(), options.lanes.clone())
        }
    }

    /// Opens an intake with a credit for every free place.
    pub(crate) fn open(&self, sink: mpsc::Sender<Vec<Task>>) -> Arc<dyn Intake> {
        let mut state = self.lock();
        // Reset the adaptive prefetch, so that it gets none of the first credits.
        state.forfeit();
        state.ahead = Ahead::default();
        state.offered = state.claimable();

        // The test kit's clock skips from one timer of the engine to the next. With it, the timeout must stay such
        // a timer, so the fleet does not offer to enforce timeouts itself.
        let enforcing = self.options.enforcing_timeouts().filter(|_| !self.host.clock().skips());
        let intake = self.host.open(enforcing.as_ref().unwrap_or(&self.options), state.offered, sink);
        state.intake = Some(intake.clone());
        state.taking = true;
        intake
    }

    /// Closes the intake; its credits are void.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.offered = 0;
        if let Some(intake) = state.intake.take() {
            intake.close();
        }
    }

    /// Records that all tasks of a closed intake are handled.
    pub(crate) fn closed(&self) {
        self.lock().taking = false;
        self.idle.notify_waiters();
    }

    /// Registers claimed tasks, and queues the first `wanted` for a slot. Returns the leases that must be given back.
    pub(crate) fn admit(&self, tasks: Vec<Task>, wanted: usize) -> Vec<Arc<Lease>> {
        let hold = |mut one: Task| Held { lease: Arc::new(Lease::new(&mut one, &*self.host)), task: one };
        let mut tasks: Vec<_> = tasks.into_iter().map(hold).collect();

        let mut state = self.lock();
        if state.leases.is_empty() {
            // Wake the renewal loop, which sleeps while there are no leases.
            self.busy.notify_one();
        }
        state.offered = state.offered.saturating_sub(count(tasks.len()));
        state.leases.extend(tasks.iter().map(|held| (held.lease.claimed.lease_id, held.lease.clone())));

        if self.profile.prefetch > 0 {
            state.limit_prefetch(&tasks, self.profile.prefetch, self.host.steady_now());
            self.fit_credits(&mut state);
        }
        // A task that must not wait may have arrived on an adaptive prefetch's credit. `turns` then gives it back.
        state.has_limited |= state.ahead.count > 0 && tasks.iter().any(|held| !held.lease.may_be_prefetched);

        // Keep `wanted` tasks, plus one for each suspect that goes back, so that it does not displace a task behind it.
        let suspects = tasks.iter().filter(|held| held.lease.suspect.is_some()).count();
        let extra = if state.isolates { suspects + state.returned_suspects as usize } else { 0 };
        let mut surplus = tasks.split_off(tasks.len().min(wanted.saturating_add(extra)));
        for held in surplus.iter().filter(|held| held.lease.suspect.is_some()) {
            self.suspects.set_aside(&held.lease);
        }

        for held in tasks {
            if held.lease.suspect.is_some() {
                // Stop claiming until the suspect has started. Reopening the intake voids its remaining credits.
                state.isolates = true;
                self.reopen_intake(&mut state);
            }
            if self.suspects.admit(&held.lease) {
                self.check_limits_at(&mut state, late_at(&held.lease));
                state.waiting.push(held);
            } else {
                state.returned_suspects += 1;
                surplus.push(held);
            }
        }
        surplus.into_iter().map(|held| held.lease).collect()
    }

    /// Returns the waiting tasks that get a slot now, and the leases of those that must go back.
    pub(crate) fn turns(&self) -> (Vec<Held>, Vec<Arc<Lease>>) {
        let mut state = self.lock();
        let mut started = Vec::new();
        let mut unwanted = Vec::new();
        // A fleet that has stopped claiming empties the whole queue, and gives every task back.
        while (state.handlers < state.slots || !state.claims())
            && let Some(held) = state.waiting.pop()
        {
            if self.is_stale(&held.lease) || !state.claims() {
                unwanted.push(held.lease);
            } else {
                held.lease.started_at.get_or_init(|| self.host.clock().monotonic());
                held.lease.has_slot.store(true, Ordering::Relaxed);
                let is_first = state.scheduled == 0;
                let was_returned = state.returned.contains(&held.lease.claimed.execution_id);
                held.lease.timing.lock().stage =
                    Stage::Scheduled { at: self.host.steady_now(), is_first, was_returned };
                state.scheduled += 1;
                state.handlers += 1;
                started.push(held);
            }
        }

        unwanted.extend(state.take_unfit());
        if state.waiting.len() > 0 {
            // Wake the loop that limits how long prefetched tasks wait.
            self.queued.notify_one();
        }
        (started, unwanted)
    }

    /// Returns true if a waiting task must not start. After a pause of this process, another worker may have it.
    fn is_stale(&self, lease: &Lease) -> bool {
        let stale_at = if self.profile.earns_prefetch {
            Some(lease.arrived_at.plus(WAIT_MAX_MS))
        } else {
            (self.profile.prefetch > 0).then(|| lease.lapses_at())
        };
        lease.is_lost() || stale_at.is_some_and(|at| self.host.steady_now() >= at)
    }

    /// Removes all waiting tasks, and resets the adaptive prefetch.
    pub(crate) fn take_waiting(&self) -> Vec<Arc<Lease>> {
        let mut state = self.lock();
        state.forfeit();
        state.offer();
        state.waiting.remove(|_| true)
    }

    /// Frees the slots of finished handlers. This precedes their reports, so that one commit can store the outcomes and
    /// claim the next tasks.
    pub(crate) fn ended<'a>(&self, leases: impl IntoIterator<Item = &'a Arc<Lease>>) {
        let now = self.host.clock().monotonic();
        let mut state = self.lock();
        for lease in leases {
            state.settling += u32::from(!lease.settling.swap(true, Ordering::Relaxed));
            state.free_slot(lease, now);
        }
        state.offer();
    }

    /// Removes a lease that needs no further work, and frees its place.
    pub(crate) fn release(&self, lease: &Lease) {
        let mut state = self.lock();
        state.leases.remove(&lease.claimed.lease_id);
        state.settling -= u32::from(lease.settling.load(Ordering::Relaxed));
        state.vacate(lease, self.host.clock().monotonic());

        let idle = state.leases.is_empty();
        drop(state);
        if idle {
            self.idle.notify_waiters();
        }
    }

    /// Changes the number of slots. Fewer take effect as handlers end.
    pub(crate) fn resize(&self, slots: u32) {
        let mut state = self.lock();
        state.slots = slots;
        state.forfeit();
        self.resized.notify_one();
        self.fit_credits(&mut state);
    }

    /// Adjusts the intake's credits to the current capacity.
    pub(crate) fn fit_credits(&self, state: &mut State) {
        if state.offered > state.claimable() {
            // Credits cannot be taken back one by one.
            self.reopen_intake(state);
        } else {
            state.offer();
        }
    }

    /// Asks the intake loop to close its intake and open a new one. Does nothing unless the fleet claims.
    fn reopen_intake(&self, state: &mut State) {
        if state.claims() {
            state.openings += 1;
            self.wanted.send_replace(Wanted::Claim(state.openings));
        }
    }

    pub(crate) fn halts(&self) -> Halts {
        self.lock().halts
    }

    /// Changes the halts, and stops or begins claiming as they demand.
    pub(crate) fn halt(&self, change: impl FnOnce(&mut Halts)) {
        let mut state = self.lock();
        let was_claiming = state.claims();
        change(&mut state.halts);
        if state.claims() == was_claiming || self.is_over() {
            return;
        }

        self.resized.notify_one();
        if was_claiming {
            self.wanted.send_replace(Wanted::Rest);
        } else {
            self.reopen_intake(&mut state);
        }
    }

    /// Counts a handler's panic, and stops claiming if there have been too many.
    pub(crate) fn panicked(&self) {
        self.panics.fetch_add(1, Ordering::Relaxed);
        let now = self.host.clock().monotonic();
        let mut state = self.lock();
        if !state.panics.record(now) && state.health == FleetHealth::Claiming {
            tracing::error!(
                worker = %self.options.worker_instance_id,
                "too many panics in handlers; the worker has stopped claiming tasks until it is resumed or restarted"
            );
            self.host.fleet_failed(&self.options, "too many handlers panicked; resume the fleet to claim tasks again");
            self.rest(&mut state, FleetHealth::Unhealthy);
        }
    }

    /// Stops claiming because the fleet's own loops have failed too often.
    pub(crate) fn give_up(&self) {
        let mut state = self.lock();
        if state.health == FleetHealth::Claiming {
            self.rest(&mut state, FleetHealth::Unhealthy);
        }
    }

    fn rest(&self, state: &mut State, health: FleetHealth) {
        state.health = health;
        self.wanted.send_replace(Wanted::Rest);
    }

    /// Claims again after having been unhealthy.
    pub(crate) fn resume(&self) {
        let mut state = self.lock();
        if state.health == FleetHealth::Unhealthy {
            state.health = FleetHealth::Claiming;
            state.panics.reset();
            self.reopen_intake(&mut state);
        }
    }

    /// Stops claiming permanently, for a graceful shutdown.
    pub(crate) fn begin_drain(&self) {
        let mut state = self.lock();
        state.health = FleetHealth::Draining;
        self.wanted.send_replace(Wanted::Stop);
    }

    /// Returns true if tasks that arrive now may still start.
    pub(crate) fn takes_tasks(&self) -> bool {
        self.lock().claims() && !self.is_over()
    }

    /// Returns the number of tasks from a closed intake that may still start. The slots may have shrunk meanwhile.
    pub(crate) fn room(&self) -> usize {
        let state = self.lock();
        if state.claims() && !self.is_over() { state.free() as usize } else { 0 }
    }

    /// Waits until no handler is running and no more tasks can arrive.
    pub(crate) async fn until_idle(&self) {
        loop {
            let ended = self.idle.notified();
            if self.lock().is_quiet() {
                return;
            }
            ended.await;
        }
    }

    /// Returns true if no handler is running.
    pub(crate) fn is_idle(&self) -> bool {
        self.lock().leases.is_empty()
    }

    /// Returns the leases whose renewal is due by `by`, and marks those renewals as started. Leases that have expired
    /// at `now` without a successful renewal are presumed lost.
    pub(crate) fn to_renew(&self, now: TimestampMs, by: TimestampMs) -> Vec<Arc<Lease>> {
        let state = self.lock();
        let mut due = Vec::new();
        for lease in state.leases.values() {
            if lease.has_lapsed(now) {
                lease.presume_lost();
            }
            if lease.begin_renewal(by) {
                due.push(lease.clone());
            }
        }
        due
    }

    /// Cancels the tokens of all handlers, because the fleet stops.
    pub(crate) fn cancel_all(&self) {
        for lease in self.lock().leases.values() {
            lease.stop();
        }
    }

    /// Counts a lease that was given back.
    pub(crate) fn gave_back(&self) {
        self.given_back.fetch_add(1, Ordering::Relaxed);
    }

    /// Leases given back so far.
    pub(crate) fn given_back(&self) -> u64 {
        self.given_back.load(Ordering::Relaxed)
    }

    /// Stops the fleet at once.
    pub(crate) fn end(&self) {
        self.over.cancel();
        self.leaving.cancel();
        self.wanted.send_replace(Wanted::Stop);
        self.close();

        let mut state = self.lock();
        // No loop is left to give the waiting tasks back, so their leases expire.
        for lease in state.waiting.remove(|_| true) {
            state.leases.remove(&lease.claimed.lease_id);
        }
        drop(state);

        self.cancel_all();
        self.abandon.cancel();
    }

    /// Returns true if the fleet has stopped.
    pub(crate) fn is_over(&self) -> bool {
        self.over.is_cancelled()
    }

    /// Waits in the engine's time.
    pub(crate) async fn sleep(&self, duration: Duration) {
        self.host.clock().sleep(duration).await;
    }
}
