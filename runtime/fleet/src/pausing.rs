//! Tracks a suspension that a handler requests in the middle of its run.
//!
//! The handler sends the command and awaits the response. Once the execution is suspended, another worker may claim it.
//! [`crate::run`] therefore drops the handler's future, and the code after the call never runs.
//!
//! Dropping the call before its response, for example in a timeout, also ends the run, because the suspension may have
//! been stored. The fleet then reports the same suspension as the run's outcome.

use futures::FutureExt;
use leasehold_contract::{EngineError, SuspendArgs};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::sync::OnceLock;
use tokio::sync::Notify;
use tokio::task::Id;

/// The reason why a handler could not suspend its execution.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SuspendError {
    /// The call came from a tokio task other than the handler's own, which the fleet could not stop.
    #[error("cannot suspend from a spawned Tokio task; do it in the handler itself")]
    OutsideHandler,
    /// The run has suspended its execution already, or is about to.
    #[error("cannot suspend twice in one run; await one wait at a time")]
    Twice,
    /// The engine rejected the suspension.
    #[error(transparent)]
    Refused(EngineError),
}

/// The suspension state of a run.
#[derive(Debug, Default)]
pub enum Pause {
    /// No suspension is requested.
    #[default]
    None,
    /// A suspension was requested, and the response has not arrived.
    Asked(Box<SuspendArgs>),
    /// The execution is suspended or parked; the lease is gone.
    Done,
}

/// The `suspend` call that closes a wait which the handler has dropped, until the engine has responded to it. See
/// `dropped_wait.rs`.
#[derive(Debug, Default)]
pub(crate) struct DroppedWait {
    pub call: Mutex<Option<Box<SuspendArgs>>>,
    /// Notified when a call is stored, so that the code that runs the handler sends it.
    pub dropped: Notify,
}

/// The suspension state that a handler shares with the code that runs it.
#[derive(Debug, Default)]
pub struct Pausing {
    pause: Mutex<Pause>,
    /// Notified when the handler's future must be dropped.
    left: Notify,
    /// The Tokio task that runs the handler. Only that task may suspend, because the fleet cannot stop others.
    task: OnceLock<Id>,
    pub(crate) dropped_wait: DroppedWait,
}

impl Pausing {
    /// Records the calling tokio task as the one that runs the handler.
    pub fn enter(&self) {
        if let Some(task) = tokio::task::try_id() {
            // If the handler runs again, the same task has already set this.
            self.task.get_or_init(|| task);
        }
    }

    /// Returns the suspension state and resets it for the next run.
    pub fn take(&self) -> Pause {
        // Discard a pending notification, which would otherwise end the next run.
        self.left.notified().now_or_never().unwrap_or_default();
        std::mem::take(&mut *self.pause.lock())
    }

    /// Waits until the handler's future must be dropped.
    pub async fn left(&self) {
        self.left.notified().await;
    }

    /// Asks for the handler's future to be dropped. Never returns.
    pub async fn leave(&self) -> Infallible {
        self.left.notify_one();
        std::future::pending().await
    }

    /// Makes this suspension the run's outcome. Returns false if the run already has one.
    pub(crate) fn suspend_after_run(&self, args: Box<SuspendArgs>) -> bool {
        let mut pause = self.pause.lock();
        let is_first = matches!(*pause, Pause::None);
        if is_first {
            *pause = Pause::Asked(args);
        }
        is_first
    }

    /// Ends the run without a report, because a write of steps has parked its execution.
    pub(crate) fn parked(&self) {
        *self.pause.lock() = Pause::Done;
        self.left.notify_one();
    }

    /// Records a suspension request. Call this before sending it to the engine.
    ///
    /// # Errors
    ///
    /// [`SuspendError::OutsideHandler`], [`SuspendError::Twice`].
    pub fn begin(&self, args: &SuspendArgs) -> Result<Asking<'_>, SuspendError> {
        if self.task.get().copied() != tokio::task::try_id() {
            return Err(SuspendError::OutsideHandler);
        }

        let mut pause = self.pause.lock();
        if !matches!(*pause, Pause::None) {
            return Err(SuspendError::Twice);
        }
        *pause = Pause::Asked(Box::new(args.clone()));
        Ok(Asking(Some(self)))
    }
}

/// A guard for a suspension request in flight. Dropping it without recording the response ends the run.
#[derive(Debug)]
#[must_use = "dropping it ends the run"]
pub struct Asking<'a>(Option<&'a Pausing>);

impl Asking<'_> {
    /// Records that the execution is suspended.
    pub fn suspended(self) {
        self.answered(Pause::Done);
    }

    /// Records that the handler keeps its lease, because the condition was already met or the request failed.
    pub fn kept(self) {
        self.answered(Pause::None);
    }

    fn answered(mut self, pause: Pause) {
        if let Some(pausing) = self.0.take() {
            *pausing.pause.lock() = pause;
        }
    }
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        if let Some(pausing) = self.0 {
            pausing.left.notify_one();
        }
    }
}
