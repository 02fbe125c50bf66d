//! Merges the same call of many partitions into one call to the store.
//!
//! A node that starts must read hundreds of partitions. On a distant store, one round trip for each would take long.
//!
//! One call runs at a time. It serves the partitions that began to wait during the previous call, so no timer is
//! needed to fill it. Whichever waiter gets the lock starts the next call, but the call runs in a task of the node. So
//! it continues if that waiter's partition stops, and if it panics, every waiter gets an error.

use crate::supervision::{Role, Scope};
use futures::future::BoxFuture;
use leasehold_backend::{Backend, JointReads, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The most partitions of one call.
const PARTITIONS_MAX: usize = 32;

/// Returns the joint reads of a store that has them.
pub(crate) fn reads_of(store: &dyn Backend) -> &dyn JointReads {
    store.joint_reads().expect("a store keeps its capabilities")
}

/// A partition that waits for its value.
struct Waiter<V> {
    partition: Partition,
    /// Used as a flag: it is cancelled once a caller is waiting for this partition, which then goes first.
    prioritise: CancellationToken,
    reply_to: oneshot::Sender<StoreResult<V>>,
}

/// The partitions that wait for a value `V`. Those with an equal `K` share a call.
pub(crate) struct Joint<K, V> {
    waiters: Mutex<BTreeMap<K, Vec<Waiter<V>>>>,
    /// Locked during a call. The value is the most partitions that the next call may have.
    turn: Arc<tokio::sync::Mutex<usize>>,
}

impl<K, V> Default for Joint<K, V> {
    fn default() -> Self {
        Self { waiters: Mutex::default(), turn: Arc::new(PARTITIONS_MAX.into()) }
    }
}

impl<K: Ord + Clone, V: Send + 'static> Joint<K, V> {
    /// Returns a partition's value. `call` reads many partitions, and returns one value for each, in their order.
    ///
    /// Cancelling the token `prioritise` moves the partition to the front of the queue. A failed call fails all its
    /// partitions.
    pub(crate) async fn ask(
        &self,
        node: &Scope,
        key: &K,
        partition: Partition,
        prioritise: &CancellationToken,
        call: impl Fn(Vec<Partition>) -> BoxFuture<'static, StoreResult<Vec<V>>>,
    ) -> StoreResult<V> {
        let (reply_to, mut answer) = oneshot::channel();
        self.waiters.lock().entry(key.clone()).or_default().push(Waiter {
            partition,
            prioritise: prioritise.clone(),
            reply_to,
        });

        // The call that this waiter starts may be full without it, so repeat until its own value arrives.
        loop {
            let mut size = tokio::select! {
                biased;
                answer = &mut answer => return answer.unwrap_or_else(|_| Err(StoreError::busy("batched call aborted"))),
                size = self.turn.clone().lock_owned() => size,
            };

            let waiters = self.next(key, *size);
            if waiters.is_empty() {
                continue;
            }

            let call = call(waiters.iter().map(|waiter| waiter.partition).collect());
            let scope = node.clone();
            let serve = async move {
                let result = scope.guard(Role::Read, call).await;
                *size = match &result {
                    Ok(_) => (*size * 2).min(PARTITIONS_MAX),
                    Err(error) if error.is_unsent() => *size,
                    // The response may have been too large for the store's timeout, so halve the next call.
                    Err(_) => waiters.len().div_ceil(2),
                };
                match result {
                    Ok(values) => {
                        waiters.into_iter().zip(values).for_each(|(one, value)| drop(one.reply_to.send(Ok(value))));
                    }
                    Err(error) => waiters.into_iter().for_each(|one| drop(one.reply_to.send(Err(error.clone())))),
                }
            };
            node.spawn(Role::Read, serve);
        }
    }

    /// Removes up to `size` waiters for the next call, prioritised ones first.
    fn next(&self, key: &K, size: usize) -> Vec<Waiter<V>> {
        let mut all = self.waiters.lock();
        let mut waiters = all.remove(key).unwrap_or_default();
        waiters.retain(|waiter| !waiter.reply_to.is_closed());
        if waiters.len() > size {
            let (prioritised, others): (Vec<_>, Vec<_>) =
                waiters.into_iter().partition(|one| one.prioritise.is_cancelled());
            waiters = prioritised.into_iter().chain(others).collect();
            all.insert(key.clone(), waiters.split_off(size));
        }
        waiters
    }
}
