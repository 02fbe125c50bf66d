//! Limits concurrent reads of a store, so that a flood of API reads cannot starve the engine.
//!
//! A read acquires up to three permits, depending on its [priority](crate::urgency):
//!
//! ```text
//! ordinary ─▶ queue_permits ─▶ caller_permits ─▶ permits ─▶ store
//! needed ────────────────────▶ caller_permits ─▶ permits ─▶ store
//! urgent ──────────────────────────────────────▶ permits ─▶ store
//! ```
//!
//! A short burst of ordinary reads just waits. A new caller is refused if many others are queued, and the oldest has
//! waited for a second or the expected wait exceeds five. All reads of one task count as one caller, so a fan-out is
//! not mistaken for overload or cut off halfway.
//!
//! A read that has started runs to completion even if its caller gives up. After a stall, each caller gets its permit
//! just before it times out. Cancelling the read would close its connection, so the next caller would have to
//! reconnect and would time out too.

use crate::background::Background;
use crate::{Clock, StoreError, StoreResult, urgency};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task;

/// Once the oldest read has waited this long, the queue counts as overloaded.
const OVERLOADED_AFTER: Duration = Duration::from_secs(1);

/// This many callers may always wait, whatever the store's latency.
const FEW_CALLERS: usize = 12;

/// The maximum number of queued reads.
const QUEUE_MAX: usize = 16_384;

/// The longest expected wait for which a new caller is still queued. It would probably give up during a longer one.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Limits the concurrent reads of one server.
pub struct ReadGate {
    clock: Arc<dyn Clock>,
    /// A waiting read fails if no read at all succeeds for this long.
    patience: Duration,
    /// Every read needs one of these.
    permits: Arc<Semaphore>,
    /// A read that is not urgent needs one of these first.
    caller_permits: Arc<Semaphore>,
    /// An ordinary read acquires one of these before all others, so that needed reads bypass the queue.
    queue_permits: Arc<Semaphore>,
    /// The total number of `queue_permits`, which is how many ordinary reads run at once.
    queue_permit_count: u32,
    queue: Mutex<Queue>,
    successes: Arc<Successes>,
    /// The runtime on which the reads run, if that is not the caller's.
    background: Background,
}

/// Statistics of successful reads.
#[derive(Default)]
struct Successes {
    count: AtomicU64,
    /// The moving average of their latency.
    average_us: AtomicU64,
}

impl Successes {
    fn note(&self, took: Duration) {
        self.count.fetch_add(1, Relaxed);
        let average = self.average_us.load(Relaxed);
        // One costly read, or one stall, must not make a quick store look slow.
        let took = (took.as_micros() as u64).min(4 * average + 1000);
        // The new sample has a weight of one quarter.
        self.average_us.store((3 * average + took) / 4, Relaxed);
    }

    fn average(&self) -> Duration {
        Duration::from_micros(self.average_us.load(Relaxed))
    }
}

/// The ordinary reads that are waiting for a queue permit.
#[derive(Default)]
struct Queue {
    /// The next ticket number.
    tickets: u64,
    /// The monotonic arrival time of each read, by its ticket number.
    arrivals: BTreeMap<u64, Duration>,
    /// The number of waiting reads of each Tokio task.
    reads_by_caller: HashMap<Option<task::Id>, usize>,
}

impl Queue {
    /// Returns true if a new read must be refused. `pace` is the delay that each queued read adds.
    fn refuses(&self, caller: Option<task::Id>, now: Duration, pace: Duration) -> bool {
        let is_long = pace * self.arrivals.len() as u32 > WAIT_MAX;
        let is_stalled = self.arrivals.first_key_value().is_some_and(|(_, oldest)| now >= *oldest + OVERLOADED_AFTER);
        let is_one_too_many = self.reads_by_caller.len() >= FEW_CALLERS && !self.reads_by_caller.contains_key(&caller);
        (is_stalled || is_long) && is_one_too_many || self.arrivals.len() >= QUEUE_MAX
    }
}

/// A read's entry in the queue. Dropping it removes the entry.
struct Ticket<'g> {
    gate: &'g ReadGate,
    number: u64,
    caller: Option<task::Id>,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut queue = self.gate.queue.lock();
        queue.arrivals.remove(&self.number);
        // Count one read less for the caller, and forget the caller after its last read.
        if let Some(reads @ 2..) = queue.reads_by_caller.remove(&self.caller) {
            queue.reads_by_caller.insert(self.caller, reads - 1);
        }
    }
}

impl ReadGate {
    /// Returns a gate for connections that each carry one read at a time. One connection is reserved for urgent reads.
    pub fn of_pool(connections: usize, patience: Duration, clock: Arc<dyn Clock>) -> Self {
        Self::new(connections, connections.saturating_sub(1), patience, clock)
    }

    /// Allows `permits` concurrent reads, of which `caller_permits` may be non-urgent. A waiting read fails if no
    /// read at all succeeds for the duration `patience`.
    pub fn new(permits: usize, caller_permits: usize, patience: Duration, clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            patience,
            permits: Arc::new(Semaphore::new(permits.max(1))),
            caller_permits: Arc::new(Semaphore::new(caller_permits.max(1))),
            queue_permits: Arc::new(Semaphore::new(caller_permits.max(1))),
            queue_permit_count: caller_permits.max(1) as u32,
            queue: Mutex::default(),
            successes: Arc::default(),
            background: Background::current(),
        }
    }

    /// Runs a read once it has its permits, and returns its result.
    ///
    /// # Errors
    ///
    /// The read was not started, because of [overload](StoreError::is_surplus) or because the store is not
    /// responding.
    pub async fn pass<T: Send + 'static, E: Send + 'static>(
        &self,
        read: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> StoreResult<Result<T, E>> {
        let is_urgent = urgency::is_urgent();
        let queue_permit = if is_urgent || urgency::is_needed() { None } else { Some(self.queue_permit().await?) };
        let caller_permit = if is_urgent { None } else { Some(self.wait_for(&self.caller_permits).await?) };
        let permit = self.wait_for(&self.permits).await?;

        let successes = Arc::clone(&self.successes);
        let clock = Arc::clone(&self.clock);
        let read: Pin<Box<dyn Future<Output = Result<T, E>> + Send>> = Box::pin(async move {
            let _permits = (permit, caller_permit, queue_permit);
            let sent = clock.monotonic();
            let result = read.await;
            if result.is_ok() {
                successes.note(clock.monotonic().saturating_sub(sent));
            }
            result
        });

        // The engine shares these permits and connections, so they must not depend on the application's threads.
        if let Some(runtime) = self.background.elsewhere() {
            return runtime.spawn(read).await.map_err(|error| match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => StoreError::permanent("the store is closed"),
            });
        }

        let mut in_flight = InFlight(None);
        let result = in_flight.0.insert(read).await;
        // The read has finished, so dropping `in_flight` must not spawn it.
        in_flight.0 = None;
        Ok(result)
    }

    async fn queue_permit(&self) -> StoreResult<OwnedSemaphorePermit> {
        let _ticket = self.enqueue()?;
        self.wait_for(&self.queue_permits).await
    }

    /// Adds the current task's read to the queue, or rejects it because of overload.
    fn enqueue(&self) -> StoreResult<Ticket<'_>> {
        let caller = task::try_id();
        let now = self.clock.monotonic();
        let mut queue = self.queue.lock();
        if queue.refuses(caller, now, self.successes.average() / self.queue_permit_count) {
            return Err(StoreError::surplus());
        }

        let number = queue.tickets;
        queue.tickets += 1;
        queue.arrivals.insert(number, now);
        *queue.reads_by_caller.entry(caller).or_default() += 1;
        Ok(Ticket { gate: self, number, caller })
    }

    /// Waits for a permit for as long as the store keeps answering other reads.
    async fn wait_for(&self, permits: &Arc<Semaphore>) -> StoreResult<OwnedSemaphorePermit> {
        let mut permit = pin!(Arc::clone(permits).acquire_owned());
        loop {
            let successes = self.successes.count.load(Relaxed);
            tokio::select! {
                biased;
                Ok(permit) = &mut permit => return Ok(permit),
                // The async block avoids creating a timer when a permit is available immediately.
                () = async { self.clock.sleep(self.patience).await } => {}
            }
            if self.successes.count.load(Relaxed) == successes {
                return Err(StoreError::busy("every connection for reads is in use").unsent());
            }
        }
    }
}

/// A read in progress. If the caller drops it, it finishes in a new task, limited by the store's timeouts.
struct InFlight<T: 'static>(Option<Pin<Box<dyn Future<Output = T> + Send>>>);

impl<T> Drop for InFlight<T> {
    fn drop(&mut self) {
        if let Some(read) = self.0.take()
            && !std::thread::panicking()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move { drop(read.await) });
        }
    }
}
