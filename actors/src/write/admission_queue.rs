//! Orders a node's requests to quota policies, so that scarce slots go to the most urgent executions.
//!
//! Partitions claim concurrently, so their requests would race for a quota's last slots. Each claim that may need a
//! quota therefore gets a [`QueuePosition`] in an admission queue when it is dispatched. A request waits for an earlier
//! claim in two cases:
//!
//! * That claim has a better (lower) [rank](leasehold_core::record::Execution::rank), and it is not yet known which
//!   quotas it needs.
//! * That claim has a higher priority (a lower [band](leasehold_core::record::band)), and is still waiting for a
//!   response from the same policy.
//!
//! Requests that are released together are sent as one command. No claim waits for a later one, so none can deadlock.

use super::admission_order::{Entry, Key, Order};
use leasehold_backend::Clock;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::AdmissionResult;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::record::{Execution, band};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};

/// The longest wait for earlier claims. A partition that hangs must not stop the others.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// For each execution, the decision of its limits, or the error that prevented a decision.
pub(crate) type AdmissionResults = Vec<(ExecutionId, EngineResult<AdmissionResult>)>;

/// The executions of one claim that need one quota policy, under any of its keys.
pub(crate) struct Request {
    pub executions: Vec<Arc<Execution>>,
    /// Tells the waiting claim to send the request, or gives it the results.
    pub reply_to: oneshot::Sender<Release>,
}

/// The message that ends a request's wait.
pub(crate) enum Release {
    /// The receiver must now send its request, in one batch with these others.
    Send(Vec<Request>),
    /// The request was sent in another claim's batch, with these results.
    Decided(AdmissionResults),
}

/// The claims of a node that may still ask a quota.
#[derive(Default)]
pub(crate) struct AdmissionQueue {
    entries: Mutex<Order<Request>>,
    /// Notified whenever entries are removed.
    shortened: Notify,
}

impl AdmissionQueue {
    /// Adds a claim whose best execution has this rank.
    pub fn enter(self: &Arc<Self>, best: i64) -> QueuePosition {
        let mut entries = self.entries.lock();
        entries.entered += 1;
        let key = (entries.entered, None);
        entries.insert(key, Entry { best, unsent: None });
        QueuePosition { queue: self.clone(), key }
    }

    /// Returns the entries ahead of a claim that wait for their partition or a policy, and not for the queue itself.
    fn under_way_before(&self, claim: u64) -> Vec<Key> {
        self.entries
            .lock()
            .before((claim, None))
            .filter(|(_, entry)| entry.unsent.is_none())
            .map(|(key, _)| *key)
            .collect()
    }

    /// Removes entries, and releases the requests that waited for them.
    fn remove_entries(&self, keys: &[Key]) {
        let free = self.entries.lock().remove(keys);
        for mut requests in free {
            // Choose one request to send the batch. If its partition has stopped, try the next.
            while let Some(Request { reply_to, .. }) = requests.pop()
                && let Err(Release::Send(others)) = reply_to.send(Release::Send(std::mem::take(&mut requests)))
            {
                requests = others;
            }
        }
        self.shortened.notify_waiters();
    }
}

/// The position of a claim in the queue of its node. Dropping it leaves the queue.
pub struct QueuePosition {
    queue: Arc<AdmissionQueue>,
    key: Key,
}

impl QueuePosition {
    /// Returns true if no earlier claim is in the queue.
    pub(crate) fn is_first(&self) -> bool {
        self.queue.entries.lock().before(self.key).next().is_none()
    }

    /// Returns true if no claim has entered since.
    pub(crate) fn is_last(&self) -> bool {
        self.queue.entries.lock().entered == self.key.0
    }

    /// Queues a quota request of this claim and returns its position. It is not released before `self` is dropped.
    pub(crate) fn request(&self, quota: QuotaPolicyId, request: Request) -> Self {
        let ranks = || request.executions.iter().map(|execution| execution.rank());
        let best = ranks().min().unwrap_or(i64::MAX);
        let worst = ranks().max().unwrap_or(i64::MIN);
        let key = (self.key.0, Some(quota));
        self.queue.entries.lock().insert(key, Entry { best, unsent: Some((worst, request)) });
        Self { queue: self.queue.clone(), key }
    }

    /// Awaits `outcome`, which depends on earlier claims. Every [`WAIT_MAX`], removes the earlier claims that are still
    /// waiting for their partition or policy.
    pub(crate) async fn wait<T>(&self, clock: &dyn Clock, outcome: impl Future<Output = T>) -> T {
        let give_up = async {
            loop {
                clock.sleep(WAIT_MAX).await;
                self.queue.remove_entries(&self.queue.under_way_before(self.key.0));
            }
        };
        tokio::select! {
            biased;
            outcome = outcome => outcome,
            never = give_up => never,
        }
    }

    /// Waits until no earlier claim of a higher priority than this rank is in the queue.
    pub(crate) async fn follow(&self, clock: &dyn Clock, rank: i64) {
        let is_behind = || self.queue.entries.lock().before(self.key).any(|(_, entry)| band(entry.best) < band(rank));
        let first = async {
            loop {
                let shortened = self.queue.shortened.notified();
                if !is_behind() {
                    return;
                }
                shortened.await;
            }
        };
        self.wait(clock, first).await;
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        self.queue.remove_entries(&[self.key]);
    }
}

impl std::fmt::Debug for QueuePosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Place").field(&self.key).finish()
    }
}
