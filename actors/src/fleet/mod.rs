//! Runs handlers in this process with bounded concurrency.
//!
//! # Model
//!
//! ```text
//! NodeActor
//!  └── FleetActor          resize, drain, restart of its two loops
//!       ├── intake         opens with the dispatcher, starts handlers
//!       ├── renewals       one loop renews every lease of the fleet
//!       └── handler × n    one tokio task per execution, at most `slots`
//! ```
//!
//! Each credit at the dispatcher, task in transit and running handler occupies one slot. Their sum is bounded
//! by `slots`. A finished handler frees its slot while its outcome is being committed. At most `slots`
//! outcomes may be pending that way; further ones keep their slot.
//!
//! A handler that suspends its execution ends its run at that call ([`suspending`]). Once the suspension is
//! durable, its future is dropped and its slot is free.
//!
//! # Authority
//!
//! The engine decides whether a lease is valid. The fleet detects a loss from a refused renewal or its own
//! clock, and cancels the handler's token. The fence rejects the handler's later commands.
//!
//! # Failures
//!
//! A panic fails the attempt at once. After too many panics within a window, the fleet stops claiming and
//! reports itself unhealthy.
//!
//! A handler that hangs loses its lease at the attempt timeout, and its token is cancelled. Its slot stays
//! occupied until its future ends.
//!
//! A completion with an unknown outcome is retried until the lease expires. The engine recognises the duplicate.

mod actor;
mod context;
mod intake;
mod intensity;
mod lease;
mod options;
mod pool;
mod registry;
mod renewals;
mod run;
mod settle;
mod suspending;

pub use actor::{DrainReport, FleetHandle, FleetMsg};
pub use context::HandlerContext;
pub use options::{FleetOptions, SLOTS_MAX};
pub use pool::{FleetHealth, FleetStatus};
pub use registry::Fleets;
pub use settle::{CATEGORY_PANIC, CATEGORY_RESULT, CATEGORY_SUSPEND};
pub use suspending::{Asking, Pause, Pausing, SuspendError};

use bytes::Bytes;
use futures::future::BoxFuture;
use leasehold_contract::{SuspendArgs, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_core::time::TimestampMs;

/// The code that a fleet runs for each claimed execution.
pub trait Handler: Send + Sync + 'static {
    /// Works on one execution. The future runs in a tokio task of its own; a
    /// panic in here or in the future fails the attempt.
    fn run(&self, task: Task, context: HandlerContext) -> BoxFuture<'static, HandlerOutcome>;
}

impl<F> Handler for F
where
    F: Fn(Task, HandlerContext) -> BoxFuture<'static, HandlerOutcome> + Send + Sync + 'static,
{
    fn run(&self, task: Task, context: HandlerContext) -> BoxFuture<'static, HandlerOutcome> {
        self(task, context)
    }
}

/// The outcome of a handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerOutcome {
    /// Well, with a result; empty is present and empty, other than none. At
    /// most 1 MiB, or the attempt fails instead.
    Complete(Option<Bytes>),
    /// In failure; the retry policy decides what follows.
    Fail {
        /// For people; cut at 4096 bytes.
        reason: String,
        /// The category that the retry policy matches, truncated to 256 bytes.
        category: String,
        /// The class of the failure.
        class: FailureClass,
    },
    /// Not yet: the lease goes back and the same attempt goes on at this
    /// time. Does not count as a failure or a reclaim.
    Delay(TimestampMs),
    /// Not before something comes: the lease goes back until the condition is
    /// met, and then the handler is run anew on the same attempt; at once, if
    /// signals that came before meet it. Refused, it fails the attempt.
    Suspend(Box<SuspendArgs>),
    /// The execution is to end as cancelled.
    Cancel(
        /// Why, for people; cut at 4096 bytes.
        String,
    ),
}
