//! Sends the loads of records to the store, and merges those of all partitions into few calls.
//!
//! If the store can read many partitions in one call, loads wait in a [queue](super::load_queue):
//!
//! * A load that a command needs is due at once. Only a few calls run concurrently, and each carries the loads that
//!   became due while it waited to start. So no timer is needed to fill a call.
//! * A read-ahead loads executions before they are claimed. Nobody waits for it, so it stays queued until enough loads
//!   have gathered, or until a due load takes it along.
//!
//! Other stores get each load at once, until they are too slow for that. Then their loads are queued and limited too.

use super::load_queue::{Done, Queue, weight};
use crate::env::Env;
use crate::env::store_error::is_transient;
use crate::supervision::Role;
use futures::future::join_all;
use leasehold_backend::{StoreError, StoreResult, Wanted};
use leasehold_core::partition::Partition;
use std::sync::Arc;

/// The weight from which gathered loads are sent although nobody waits for them.
const GATHERED_WEIGHT: usize = 512;

impl Env {
    /// Starts a load that a command is waiting for.
    pub(crate) fn load(self: &Arc<Self>, wanted: Wanted, done: Done) {
        let partition = wanted.partition;
        self.load_ahead(wanted, done);
        self.prioritise_loads(partition);
    }

    /// Queues a read-ahead, which may wait indefinitely for other loads or for [`Self::prioritise_loads`].
    pub(crate) fn load_ahead(self: &Arc<Self>, wanted: Wanted, done: Done) {
        if self.backend.joint_reads().is_none() && !self.loads.allowance.is_reduced() {
            let env = self.clone();
            self.tasks.spawn(Role::Read, async move { env.load_alone(wanted, done).await });
            return;
        }
        self.loads.queue.lock().gathering.push((wanted, done));
        self.send_loads_if(|all| all.iter().map(|(wanted, _)| weight(wanted)).sum::<usize>() >= GATHERED_WEIGHT);
    }

    /// Sends all gathered loads, if one of them belongs to `partition`.
    pub(crate) fn prioritise_loads(self: &Arc<Self>, partition: Partition) {
        self.send_loads_if(|all| all.iter().any(|(wanted, _)| wanted.partition == partition));
    }

    /// Makes all gathered loads due and starts sending them, if `are_due` returns true for them.
    fn send_loads_if(self: &Arc<Self>, are_due: impl FnOnce(&[(Wanted, Done)]) -> bool) {
        {
            let Queue { due, gathering } = &mut *self.loads.queue.lock();
            if !are_due(gathering) {
                return;
            }
            due.extend(gathering.drain(..));
        }

        let env = self.clone();
        self.tasks.spawn(Role::Read, async move {
            // Let the other partitions of the same request add their loads first.
            tokio::task::yield_now().await;
            while !env.loads.queue.lock().due.is_empty() {
                // Each callback has received its error. The limiter needs the result only to time successful calls.
                drop(env.read_order.loads.run(env.load_jointly()).await);
            }
        });
    }

    /// Sends the next call, and passes each load its result.
    async fn load_jointly(&self) -> StoreResult<()> {
        let (wanted, done) = self.loads.next_call();
        if wanted.is_empty() {
            // Another task has taken the due loads. Nobody sees this error, which only keeps the limiter from timing an
            // empty call.
            return Err(StoreError::busy("another call is already loading these records"));
        }
        if self.backend.joint_reads().is_none() {
            self.load_each(wanted.into_iter().zip(done)).await;
            return Ok(());
        }

        let sent = self.clock.monotonic();
        let result = self.tasks.guard(Role::Read, self.backend.load_many(&wanted)).await;
        self.loads.note(&wanted, result.as_deref(), self.clock.monotonic().saturating_sub(sent));

        let loads = wanted.into_iter().zip(done);
        let error = match result {
            Ok(all) => {
                loads.zip(all).for_each(|((wanted, done), loaded)| done(wanted, Ok(loaded)));
                return Ok(());
            }
            Err(error) => error,
        };
        if is_transient(&error) || loads.len() == 1 {
            loads.for_each(|(wanted, done)| done(wanted, Err(error.clone())));
        } else {
            // A damaged record must fail only its own partition.
            self.load_each(loads).await;
        }
        Err(error)
    }

    /// Sends each load in its own call, concurrently.
    fn load_each(&self, loads: impl Iterator<Item = (Wanted, Done)>) -> impl Future<Output = Vec<()>> {
        join_all(loads.map(|(wanted, done)| self.load_alone(wanted, done)))
    }

    /// Sends one load, and passes the result to its callback.
    async fn load_alone(&self, wanted: Wanted, done: Done) {
        let sent = self.clock.monotonic();
        let result =
            self.tasks.guard(Role::Read, self.backend.load(wanted.partition, &wanted.keys, &wanted.blobs)).await;
        let took = self.clock.monotonic().saturating_sub(sent);
        self.loads.note(std::slice::from_ref(&wanted), result.as_ref().map(std::slice::from_ref), took);
        // Drop the payloads that exceed the load's size limit.
        let result = result.map(|loaded| wanted.bound(loaded));
        done(wanted, result);
    }
}
