//! Runs handlers with bounded concurrency, on an engine in this process or on a server.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! # Model
//!
//! ```text
//! supervisor          ends with the fleet or with its host
//!  ├── intake         grants credits, starts handlers
//!  ├── renewals       one loop renews every lease of the fleet
//!  ├── timeouts       renews a task at its time limit, returns those that cannot start in time
//!  ├── registration   keeps the fleet in the registry of workers
//!  ├── catalogue      declares its tasks
//!  └── handler × n    one tokio task per execution, at most `slots`
//! ```
//!
//! Embedded and remote Rust workers share this loop. The fleet calls its engine through `dyn Engine`. A [`Host`]
//! supplies its clock and its [`Intake`], the source of claimed tasks. The fleet grants the intake one *credit* for
//! each task that it can accept.
//!
//! Handlers run on the runtime that has started the fleet. The loops and the reports run on the host's background
//! runtime if it has one, so a handler that blocks its thread does not stop renewals. An embedded node has none if it
//! uses the memory store, or a supplied clock or backend, because these may depend on the application's runtime.
//!
//! A *slot* is the capacity for one handler, and the *prefetch* is a queue of claimed tasks that wait for a slot. A
//! fleet has `slots + prefetch` *places*. Each credit at the intake, task in transit, waiting task and running handler
//! occupies one.
//!
//! When a handler returns, the fleet *settles* its task: it reports the outcome. The handler's place is free while that
//! outcome is being committed. Once the pending outcomes outnumber the places, each further one keeps its place, which
//! slows down claiming.
//!
//! A task that cannot start in time, or finish before a shutdown, is *given back* to its queue without using a retry.
//! If its handler had started, that run is *cut off*, and the next is a *rerun*.
//!
//! A prefetched task waits while all slots run handlers. Its lease is renewed meanwhile, and the task is given back
//! when the fleet stops claiming.
//!
//! A handler that suspends its execution ends its run at that call. Once the suspension is
//! durable, its future is dropped and its slot is free. A write of steps that parks the execution does the same.
//!
//! # Authority
//!
//! The engine decides whether a lease is valid. The fleet detects a loss from a refused renewal or its own
//! clock, and cancels the handler's token. The fence rejects the handler's later commands.
//!
//! # Time limits
//!
//! The fleet measures leases and time limits in *steady time*, its host's clock that never jumps.
//!
//! An attempt timeout takes effect at the worker's first renewal after the limit, so a crash leads to a reclaim
//! instead. The fleet therefore renews exactly at the limit (`timeouts.rs`), or postpones that renewal if the handler
//! has lost time (`timing.rs`). The engine also gives each attempt an *allowance* of 30 s: running time before its
//! waits and delays that is refunded, because a proxy may have held up the call. See
//! `docs/design/workers.md#attempt-timeouts`.
//!
//! # Failures
//!
//! A *suspect* is a task that has been reclaimed so often that it may be crashing its workers. Fleets keep suspects
//! apart from each other (`suspects.rs`).
//!
//! A panic fails the attempt at once. After too many panics within a window, the fleet stops claiming and
//! reports itself unhealthy.
//!
//! A handler that hangs loses its lease at the attempt timeout, and its token is cancelled. Its future is dropped
//! after the longer of `cancel_grace` and one lease, as after any other loss of the lease.
//!
//! A stop cancels the tokens after its grace period. A handler that then fails, or that could read its token, may have
//! stopped halfway, so its task is given back.
//!
//! After a cancel or an expiry, the fleet gives the lease back once the handler has ended, and the execution's undos
//! wait for that. For a mailbox's message or a task with a quota, the engine also waits after a timeout: it holds back
//! the retry, the mailbox's next message and the quota's slot. The fleet prolongs that wait up to its `cancel_grace`,
//! and at least for one lease.
//!
//! An outcome or a write of steps is retried until the engine responds, however long an outage lasts.
//! A handler that still runs when its lease runs out may stop halfway, so its task is given back instead.

mod adaptive_prefetch;
mod blocking;
mod capacity;
mod catalogue;
mod context;
mod dropped_wait;
mod failure_window;
mod handle;
mod intake;
mod isolation;
mod lateness;
mod lease;
mod linger;
mod lost_time;
mod messages;
mod options;
mod outcome;
mod pausing;
mod pool;
mod prefetch;
mod reclaims;
mod registration;
mod registry;
mod renew;
mod renewals;
mod report_batch;
mod retry;
mod run;
mod settle;
mod slow_polls;
mod starts;
mod steps;
mod suspects;
mod timeouts;
mod timing;
mod trace;

pub use adaptive_prefetch::{Ahead, PREFETCH_BYTES_MAX};
pub use capacity::{FleetHealth, FleetStatus};
pub use context::{HandlerContext, RunsHandlers};
pub use handle::{DrainReport, FleetHandle};
pub use options::{FleetOptions, FleetProfile, SLOTS_MAX};
pub use outcome::{CATEGORY_PANIC, CATEGORY_RESULT, CATEGORY_SUSPEND, HandlerOutcome};
pub use pausing::{Asking, Pause, Pausing, SuspendError};
pub use reclaims::is_suspect;
pub use trace::{TraceBridge, set_trace_bridge};
#[doc(hidden)]
pub use trace::{current_trace, mark_failed, remote_call_span, step_span};
#[doc(hidden)]
pub use {registry::Fleets, run::panic_message, timing::POLL_WAIT_MS};

use async_trait::async_trait;
use leasehold_contract::{
    ClaimedExecution, CommandSource, Engine, EngineError, EngineResult, Handle, RegisterWorker, SuspendArgs,
    SuspendOutcome, Task,
};
use leasehold_core::error::{ContentionKind, ValidationKind};
use leasehold_core::time::TimestampMs;
use leasehold_platform::background::Background;
use leasehold_platform::{Clock, Entropy};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Gives a fleet access to an engine, and hides whether that runs in this process or on a server.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Returns the engine.
    fn engine(&self) -> &dyn Engine;

    /// Returns the clock that the fleet waits on.
    fn clock(&self) -> &dyn Clock;

    /// Returns the source of jitter and of new ids.
    fn entropy(&self) -> &dyn Entropy;

    /// Returns the engine's wall time, as far as it is known without a call.
    fn now(&self) -> TimestampMs;

    /// Returns *steady time*, which does not jump when a wall clock is adjusted. The fleet measures leases in it.
    fn steady_now(&self) -> TimestampMs;

    /// Converts a recent wall time of the engine to steady time. Returns `None` if the two clocks are unrelated.
    fn steady(&self, date: TimestampMs) -> Option<TimestampMs>;

    /// Returns how often the fleet looks for due renewals within the duration of a lease.
    fn renewal_rounds(&self) -> u64;

    /// Returns the source that is recorded when a handler cancels its execution.
    fn cancel_source(&self) -> CommandSource;

    /// Encodes a lease as a handle of the engine's store.
    fn handle(&self, claimed: &ClaimedExecution) -> Handle;

    /// Classifies the error of a call.
    fn fault(&self, error: &EngineError) -> Fault;

    /// Notes that a loop of a fleet has panicked, or that its handlers have done so too often.
    fn fleet_failed(&self, _options: &FleetOptions, _cause: &str) {}

    /// Returns the runtime for everything but the handlers. By default the fleet shares the application's.
    fn background(&self) -> Background {
        Background::default()
    }

    /// Returns true if the fleet should send successes in batches. A host that merges single calls itself needs none.
    fn wants_batches(&self) -> bool {
        false
    }

    /// Returns true during an outage that the host logs itself.
    fn logs_outage(&self) -> bool {
        false
    }

    /// Reports a renewal: `None` for a success, or the error of an outage.
    fn note_renewal(&self, _outage: Option<&EngineError>) {}

    /// Accepts a fleet that is about to start, or refuses it.
    async fn attach(&self, _fleet: &FleetHandle) -> EngineResult<()> {
        Ok(())
    }

    /// Lists the fleet in the registry, or keeps it there.
    async fn register(&self, worker: RegisterWorker) -> EngineResult<()> {
        self.engine().register_worker(worker).await.map(drop)
    }

    /// Waits until an intake can deliver tasks in their order.
    async fn ready(&self, _options: &FleetOptions) {}

    /// Opens an intake that sends one task to `sink` for each credit.
    fn open(&self, options: &FleetOptions, credits: u32, sink: mpsc::Sender<Vec<Task>>) -> Arc<dyn Intake>;

    /// Suspends with ids that were generated for this call, which may save the engine a read.
    async fn suspend_anew(&self, claimed: &ClaimedExecution, args: SuspendArgs) -> EngineResult<SuspendOutcome> {
        self.engine().suspend(&self.handle(claimed), args).await
    }

    /// Waits until the host has stopped. The fleet then stops too.
    async fn stopped(&self);
}

/// A source of tasks, driven by credits.
#[async_trait]
pub trait Intake: Send + Sync {
    /// Adds credits. The fleet calls this before it reports an outcome, so both can share a commit.
    fn grant(&self, credits: u32);

    /// Adds credits of a fleet with an adaptive prefetch. Only a host that implements this may get such a fleet.
    fn grant_ahead(&self, credits: u32, _ahead: Ahead) {
        self.grant(credits);
    }

    /// Voids all credits.
    fn close(&self);

    /// Waits, after [`Self::close`], for tasks in transit that only the fleet can give back.
    async fn flushed(&self) {}

    /// Waits until the fleet must open another intake.
    async fn replaced(&self) {
        std::future::pending::<()>().await;
    }
}

/// The cause of a failed call, which determines the fleet's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The call may succeed later. The fleet retries it.
    Outage,
    /// The arguments are refused. The fleet fails the attempt.
    Content,
    /// The caller is rejected. The fleet lets the lease expire.
    Caller,
    /// The state of the execution or of the engine forbids the call.
    State,
}

impl Fault {
    /// Classifies an error that the engine itself returned.
    pub fn of(error: &EngineError) -> Self {
        match error.root() {
            // A timeout says nothing about the call, and the engine recognises a retry under the same lease.
            EngineError::Timeout { .. } | EngineError::Contention { kind: ContentionKind::RetryExhausted } => {
                Self::Outage
            }
            EngineError::Contention { .. } => Self::State,
            other if other.is_retryable() => Self::Outage,
            EngineError::Validation { .. } => Self::Content,
            _ => Self::State,
        }
    }
}

/// Returns true for a permanent failure of the store or the engine, for which the call itself is not to blame.
pub fn is_breakdown(error: &EngineError) -> bool {
    match error.root() {
        EngineError::Transport { .. } => !error.is_retryable(),
        EngineError::Bug { .. } | EngineError::Validation { kind: ValidationKind::Corruption, .. } => true,
        _ => false,
    }
}
