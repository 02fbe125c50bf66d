//! Turns a planned [`Match`] of a worker and a partition into a claim, and returns to the board what that claim leaves
//! unused.
//!
//! The [board](super::board) deducts the worker's credits, one for each requested task, when it plans the match. Unless
//! the unused credits are refunded, the worker would have idle slots for ever.

use super::board::Match;
use super::{DispatcherHandle, WorkerKey};
use crate::write::messages::{ClaimRequest, ClaimSink, PartitionMsg};
use leasehold_core::partition::Partition;
use std::sync::Arc;
use tokio::sync::mpsc;

impl DispatcherHandle {
    /// Returns the request for a partition, and the callback that passes the claimed tasks to the worker.
    pub(super) fn claim(&self, found: Match) -> (Box<ClaimRequest>, ClaimSink) {
        let Match { partition, worker, mut request, sink: deliver, is_counted } = found;
        request.in_flight =
            is_counted.then(|| Arc::new(InFlight { dispatcher: self.clone(), count: request.max }) as _);

        let refund = CreditRefund { dispatcher: self.clone(), worker, partition, asked: request.max, got: 0 };
        let sink: ClaimSink = Box::new(move |result| {
            // Moves the whole guard into the closure, which would otherwise capture only the field `got`.
            let mut refund = refund;
            let tasks = match result {
                Ok(tasks) => tasks,
                Err(error) => {
                    tracing::debug!(%partition, %error, "a claim failed");
                    Vec::new()
                }
            };

            refund.got = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
            if tasks.is_empty() {
                return Vec::new();
            }
            // Return the tasks that the worker cannot receive, so that the partition requeues them.
            match deliver.try_send(tasks) {
                Ok(()) => Vec::new(),
                Err(mpsc::error::TrySendError::Full(tasks) | mpsc::error::TrySendError::Closed(tasks)) => tasks,
            }
        });
        (request, sink)
    }
}

/// Returns the unused credits of a claim to its worker when dropped. This also covers a partition that stops without
/// responding.
struct CreditRefund {
    dispatcher: DispatcherHandle,
    worker: WorkerKey,
    partition: Partition,
    /// The number of credits that the claim has spent.
    asked: u32,
    /// The number of tasks that it has yielded.
    got: u32,
}

impl Drop for CreditRefund {
    fn drop(&mut self) {
        let left = self.asked.saturating_sub(self.got);
        if left > 0 {
            self.dispatcher.credit(self.worker, left);
            // The summary promised more than the claim got, so ask the partition for its current summaries.
            self.dispatcher.tell(self.partition, PartitionMsg::Advertise);
        }
    }
}

/// Counts the executions of a claim toward the limit on claims in flight until it is dropped. That limit applies only
/// while the store is slow.
struct InFlight {
    dispatcher: DispatcherHandle,
    count: u32,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.dispatcher.change(|board| board.in_flight = board.in_flight.saturating_sub(self.count as usize));
    }
}

impl std::fmt::Debug for InFlight {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("InFlight").field(&self.count).finish()
    }
}
