//! Merges the loads of all partitions into few calls, on a store with joint reads.
//!
//! A call takes the loads that came while the gate was full, so no timer fills it. A load that nobody waits for stays
//! until enough have gathered or another one takes it along.
//!
//! Other stores get all loads at once, until they are too slow for that. Then their loads pass the gate in groups too.

use super::Env;
use super::allowance::{Allowance, ROW, is_timeout};
use super::pace::Pace;
use super::store_error::may_pass;
use crate::shared::meters::lock;
use crate::supervision::Role;
use futures::future::join_all;
use leasehold_backend::{Loaded, StoreError, StoreResult, Wanted};
use leasehold_core::partition::Partition;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The weight of a full call. A key weighs one.
const CALL_WEIGHT: usize = 2048;

/// The weight of a blob of any length. It may have a mebibyte.
const BLOB_WEIGHT: usize = 32;

/// The length that is assumed for a blob after a timeout.
const BLOB_BYTES_MAX: usize = 1 << 20;

/// The weight from which loads go out although nobody waits for them.
const GATHERED_WEIGHT: usize = 512;

/// Takes a load back with its answer.
pub(crate) type Done = Box<dyn FnOnce(Wanted, StoreResult<Loaded>) + Send>;

/// The loads that wait for a call.
#[derive(Default)]
pub(crate) struct JointLoads {
    queue: Mutex<Queue>,
    pub allowance: Allowance,
    pub pace: Pace,
    /// The length of recent blobs. It stands in for those that are still to be read.
    blob_bytes: AtomicUsize,
}

#[derive(Default)]
struct Queue {
    due: VecDeque<(Wanted, Done)>,
    gathering: Vec<(Wanted, Done)>,
}

fn weight(wanted: &Wanted) -> usize {
    wanted.keys.len() + wanted.blobs.len() * if wanted.blob_bytes_max.is_some() { 1 } else { BLOB_WEIGHT }
}

impl JointLoads {
    /// Returns the most blobs that a slow store gets in one call.
    pub fn blobs_max(&self) -> usize {
        let fitting = self.allowance.size() / (ROW + self.blob_bytes.load(Ordering::Relaxed));
        if self.allowance.is_reduced() { fitting.max(1) } else { usize::MAX }
    }

    fn expected_size(&self, wanted: &Wanted) -> usize {
        let blob_bytes = self.blob_bytes.load(Ordering::Relaxed).min(wanted.blob_bytes_max.unwrap_or(usize::MAX));
        wanted.keys.len() * ROW + wanted.blobs.len() * (ROW + blob_bytes)
    }

    /// Takes in the size and the time of a call.
    fn note(&self, wanted: &[Wanted], result: Result<&[Loaded], &StoreError>, took: Duration) {
        let has_blobs = wanted.iter().any(|wanted| !wanted.blobs.is_empty());
        let size = match result {
            Ok(all) => {
                self.pace.note(took);
                let lengths = all.iter().flat_map(|loaded| &loaded.blobs).flatten().map(bytes::Bytes::len);
                if let Some(longest) = lengths.clone().max() {
                    self.blob_bytes.store(longest.max(self.blob_bytes.load(Ordering::Relaxed) / 2), Ordering::Relaxed);
                }
                lengths.chain(wanted.iter().map(|wanted| (wanted.keys.len() + wanted.blobs.len()) * ROW)).sum()
            }
            Err(error) => {
                if has_blobs && is_timeout(error, took) {
                    self.blob_bytes.store(BLOB_BYTES_MAX, Ordering::Relaxed);
                }
                wanted.iter().map(|wanted| self.expected_size(wanted)).sum()
            }
        };
        self.allowance.note(size, took, result.err());
    }

    /// Removes the loads of the next call.
    fn next_call(&self) -> (Vec<Wanted>, Vec<Done>) {
        let mut queue = lock(&self.queue);
        let mut sum = 0;
        let mut size = 0;
        let mut fits = |(wanted, _): &mut (Wanted, Done)| {
            let is_first = sum == 0;
            sum += weight(wanted);
            size += self.expected_size(wanted);
            is_first || (sum <= CALL_WEIGHT && size <= self.allowance.size())
        };
        std::iter::from_fn(|| queue.due.pop_front_if(&mut fits)).unzip()
    }
}

impl Env {
    /// Begins a load.
    pub(crate) fn load(self: &Arc<Self>, wanted: Wanted, done: Done) {
        let partition = wanted.partition;
        self.load_ahead(wanted, done);
        self.hurry_loads(partition);
    }

    /// Adds a load that may wait for others without end, until [`Self::hurry_loads`].
    pub(crate) fn load_ahead(self: &Arc<Self>, wanted: Wanted, done: Done) {
        if self.backend.joint_reads().is_none() && !self.loads.allowance.is_reduced() {
            let env = self.clone();
            self.tasks.spawn(Role::Read, async move { env.load_alone(wanted, done).await });
            return;
        }
        lock(&self.loads.queue).gathering.push((wanted, done));
        self.send_loads_if(|all| all.iter().map(|(wanted, _)| weight(wanted)).sum::<usize>() >= GATHERED_WEIGHT);
    }

    /// Sends the loads of a partition, and all others with them.
    pub(crate) fn hurry_loads(self: &Arc<Self>, partition: Partition) {
        self.send_loads_if(|all| all.iter().any(|(wanted, _)| wanted.partition == partition));
    }

    fn send_loads_if(self: &Arc<Self>, are_due: impl FnOnce(&[(Wanted, Done)]) -> bool) {
        {
            let Queue { due, gathering } = &mut *lock(&self.loads.queue);
            if !are_due(gathering) {
                return;
            }
            due.extend(gathering.drain(..));
        }
        let env = self.clone();
        self.tasks.spawn(Role::Read, async move {
            // The other partitions of the same request are about to run.
            tokio::task::yield_now().await;
            while !lock(&env.loads.queue).due.is_empty() {
                // Each load gets its own error. The gate needs the outcome only to time good calls.
                drop(env.read_order.loads.pass(env.load_jointly()).await);
            }
        });
    }

    async fn load_jointly(&self) -> StoreResult<()> {
        let (wanted, done) = self.loads.next_call();
        if wanted.is_empty() {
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
        if may_pass(&error) || loads.len() == 1 {
            loads.for_each(|(wanted, done)| done(wanted, Err(error.clone())));
        } else {
            // A damaged record must fail only its own partition.
            self.load_each(loads).await;
        }
        Err(error)
    }

    fn load_each(&self, loads: impl Iterator<Item = (Wanted, Done)>) -> impl Future<Output = Vec<()>> {
        join_all(loads.map(|(wanted, done)| self.load_alone(wanted, done)))
    }

    async fn load_alone(&self, wanted: Wanted, done: Done) {
        let sent = self.clock.monotonic();
        let result =
            self.tasks.guard(Role::Read, self.backend.load(wanted.partition, &wanted.keys, &wanted.blobs)).await;
        let took = self.clock.monotonic().saturating_sub(sent);
        self.loads.note(std::slice::from_ref(&wanted), result.as_ref().map(std::slice::from_ref), took);
        let result = result.map(|loaded| wanted.bound(loaded));
        done(wanted, result);
    }
}
