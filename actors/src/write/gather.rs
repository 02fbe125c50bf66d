//! Delays a commit briefly, so that a worker's completed task and its next claim are written together.
//!
//! A worker requests its next task just before it reports an outcome. That claim passes through the dispatcher and
//! usually goes to another partition, so it is staged slightly later than the outcome. The committer waits until the
//! dispatcher's current round of matching has ended and its claims are staged. This needs no timer, because neither the
//! dispatcher nor a partition waits for the store in between.
//!
//! This applies only to small workers, which have few slots. For a large worker, pipelining gains more than the saved
//! commit: the engine decides for one half of its slots while the store commits for the other.

use parking_lot::Mutex;
use std::sync::Arc;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A guard that each claim of one dispatch round holds. The round is over when the last clone is dropped.
pub(crate) type Round = Arc<DropGuard>;

/// Tracks the latest dispatch round for a small worker. Clones share the state. By default no worker is small.
#[derive(Clone, Default)]
pub(crate) struct Gather {
    /// The maximum number of credits (requested tasks) of a small worker.
    max_credits: u32,
    /// Cancelled once all claims of the latest round have dropped their guard.
    latest: Arc<Mutex<Option<CancellationToken>>>,
}

impl Gather {
    /// Chooses the threshold for a store. If commits are cheap, waiting pays off only for the smallest workers.
    pub fn new(commits_are_cheap: bool) -> Self {
        Self { max_credits: if commits_are_cheap { 2 } else { 32 }, latest: Arc::default() }
    }

    /// Starts a round for a worker with up to `credits` credits. Returns `None` if that worker is not small.
    pub fn begin(&self, credits: u32) -> Option<Round> {
        if credits > self.max_credits {
            return None;
        }

        let finished = CancellationToken::new();
        *self.latest.lock() = Some(finished.clone());
        Some(Arc::new(finished.drop_guard()))
    }

    /// Waits until each claim of the latest round is staged, parked or dropped. Later rounds do not extend the wait.
    pub async fn wait(&self) {
        if self.latest.lock().is_none() {
            return;
        }

        // Handlers that the last commit started may finish immediately. Yield so that they join this commit too.
        tokio::task::yield_now().await;
        let latest = self.latest.lock().clone();
        if let Some(latest) = latest {
            latest.cancelled().await;
            // Clear the round only now, because other committers must also wait for it.
            self.latest.lock().take_if(|latest| latest.is_cancelled());
        }
    }
}
