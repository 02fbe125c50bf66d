//! Compares the commits that the store has acknowledged with those that it still has, and reports the difference.
//!
//! A failover to a replica can lose the latest commits, and operators must learn which period that affects. The node
//! remembers the last commit of each short period (a *span*) for each partition, and asks the store about those.
//!
//! A node checks before it registers under a new id, which every failover forces it to do. It also checks when a
//! partition commits under a new epoch, because Valkey keeps the commit count of only one earlier epoch.

use super::Env;
use super::incidents::{Incidents, LostCommits};
use crate::supervision::Role;
use leasehold_backend::{Acknowledged, StoreResult};
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Mutex;

/// Commits are checked for six days, because a store can tell whether it has a commit only for a week.
const CHECKED_MS: u64 = 6 * 86_400_000;

/// The pause before a failed check is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct LossCheck {
    /// True while a task is about to check.
    is_scheduled: AtomicBool,
    /// Losses that are not stored yet. The lock admits one check at a time.
    unstored: Mutex<Vec<LostCommits>>,
}

impl Env {
    /// Records a partition's part of a commit that the store has applied. A new epoch triggers a check.
    pub(crate) fn note_acknowledged(self: &Arc<Self>, part: Acknowledged, at: TimestampMs) {
        if self.commit_history.of(part.expected.partition).add(part, at) {
            self.schedule_loss_check(Duration::ZERO);
        }
    }

    /// Checks for lost commits. If the store fails, the check is repeated in the background.
    pub(crate) async fn check_for_lost_commits(self: &Arc<Self>) {
        let mut unstored = self.loss_check.unstored.lock().await;
        self.loss_check.is_scheduled.store(false, SeqCst);
        if let Err(error) = self.tasks.guard(Role::Ownership, Box::pin(self.report_losses(&mut unstored))).await {
            tracing::debug!(%error, "the check for lost commits failed, and will be retried");
            self.schedule_loss_check(RETRY_PAUSE);
        }
    }

    /// Runs a check in the background after `delay`, unless one is scheduled already.
    fn schedule_loss_check(self: &Arc<Self>, delay: Duration) {
        if self.loss_check.is_scheduled.swap(true, SeqCst) {
            return;
        }
        let env = Arc::clone(self);
        self.tasks.spawn(Role::Ownership, async move {
            env.clock.sleep(delay).await;
            env.check_for_lost_commits().await;
        });
    }

    /// Looks for a loss, and stores all losses that are not stored yet.
    async fn report_losses(&self, unstored: &mut Vec<LostCommits>) -> StoreResult<()> {
        // A loss is found only once, so it stays in `unstored` until storing it has succeeded.
        unstored.extend(self.find_loss().await?);
        while let Some(&loss) = unstored.first() {
            Incidents::update(&*self.backend, |incidents| incidents.add_loss(loss)).await?;
            unstored.remove(0);
        }
        Ok(())
    }

    /// Returns and logs a loss that no earlier check has found.
    async fn find_loss(&self) -> StoreResult<Option<LostCommits>> {
        let noticed_at = self.time.now();
        let spans = self.commit_history.unreported(noticed_at.minus(CHECKED_MS));
        if spans.is_empty() {
            return Ok(None);
        }

        let parts: Vec<_> = spans.iter().map(|span| span.last).collect();
        let verdicts = self.backend.find_lost(&parts).await?;
        let mut loss = None;
        for (span, _) in spans.iter().zip(verdicts).filter(|(_, is_lost)| *is_lost) {
            self.commit_history.mark_reported(span);
            let loss = loss.get_or_insert(LostCommits { from: span.from, until: span.until, noticed_at });
            loss.from = loss.from.min(span.from);
            loss.until = loss.until.max(span.until);
        }

        if let Some(LostCommits { from, until, .. }) = loss {
            tracing::error!(
                from = %Rfc3339(from),
                until = %Rfc3339(until),
                "the store has lost acknowledged commits; work from this period may be missing or run again. Run \
                 `leasehold doctor --deep`"
            );
        }
        Ok(loss)
    }
}
