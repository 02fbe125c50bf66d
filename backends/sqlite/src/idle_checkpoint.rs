//! Runs a checkpoint when the store becomes quiet, so that the database file alone is at most seconds out of date.
//!
//! Otherwise the write-ahead log is copied into the database file only when the log is long, so somebody who copies
//! only that file could miss many commits. A commit wakes the task, so an idle store has no timer.

use crate::wal::Wal;
use crate::writer::Writer;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::task::AbortHandle;

/// A store is quiet after a period with at most [`COMMITS_MAX`] commits.
const PERIOD: Duration = Duration::from_secs(1);
const COMMITS_MAX: u64 = 20;

/// Owns the task, and aborts it when dropped.
pub(crate) struct IdleCheckpointer {
    commits: Arc<Commits>,
    task: AbortHandle,
}

#[derive(Default)]
struct Commits {
    /// The number of commits in the current period.
    in_period: AtomicU64,
    /// Wakes the task at the first of them.
    first: Notify,
}

impl IdleCheckpointer {
    pub(crate) fn start(wal: &Arc<Wal>, writer: &Arc<Mutex<Writer>>) -> Self {
        let commits = Arc::<Commits>::default();
        let task = tokio::spawn(run(Arc::clone(&commits), Arc::downgrade(wal), Arc::downgrade(writer)));
        Self { commits, task: task.abort_handle() }
    }

    pub(crate) fn note_commit(&self) {
        if self.commits.in_period.fetch_add(1, Relaxed) == 0 {
            self.commits.first.notify_one();
        }
    }

    pub(crate) fn stop(&self) {
        self.task.abort();
    }
}

impl Drop for IdleCheckpointer {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Waits for a commit and then for a quiet period, and copies the log. It tries again after each period until the whole
/// log is copied, and ends with the store.
#[expect(clippy::disallowed_methods, reason = "upkeep of the disk, on which no answer of the store depends")]
async fn run(commits: Arc<Commits>, wal: Weak<Wal>, writer: Weak<Mutex<Writer>>) {
    loop {
        commits.first.notified().await;
        loop {
            tokio::time::sleep(PERIOD).await;
            if commits.in_period.swap(0, Relaxed) > COMMITS_MAX {
                continue;
            }
            let (Some(wal), Some(writer)) = (wal.upgrade(), writer.upgrade()) else { return };
            if wal.copy_all(&writer).await {
                break;
            }
        }
    }
}
