//! Shares a store's capacity for reads between the engine and its callers.
//!
//! * Callers get only some of the places, so an [urgent](crate::urgency) read never waits in their queue.
//! * A needed read passes that queue too, but takes a place of the callers. So no flood from outside stops the engine.
//! * A burst waits. New callers are refused at once only behind many others, whose queue has stood for a second or
//!   holds more than the store answers in five.
//!   The reads of one task count as one caller, so a fan-out is no crowd, and is not cut off halfway.
//! * A read that has its place outlasts its caller. After a stall each caller gets its place just before it gives up.
//!   If it took its connection along, the next one would have to log in first, and would fare the same.

use crate::background::Background;
use crate::{Clock, StoreError, StoreResult, urgency};
use std::collections::{BTreeMap, HashMap};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task;

/// The age of its oldest read from which a queue is more than a burst.
const STANDING: Duration = Duration::from_secs(1);

/// So many callers may always wait, however far away the store is.
const FEW_CALLERS: usize = 12;

/// The most reads of callers that wait.
const QUEUE_MAX: usize = 16_384;

/// The longest expected wait that a new caller joins. After a longer one it might have left.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The gate in front of the reading connections to one server.
pub struct ReadGate {
    clock: Arc<dyn Clock>,
    patience: Duration,
    places: Arc<Semaphore>,
    /// A read that is not urgent needs one of these first.
    caller_places: Arc<Semaphore>,
    /// A read that is not needed either takes one of these before that.
    turns: Arc<Semaphore>,
    turn_count: u32,
    queue: Mutex<Queue>,
    answers: Arc<Answers>,
    background: Background,
}

/// The reads that have succeeded.
#[derive(Default)]
struct Answers {
    count: AtomicU64,
    /// The moving average of their times.
    usual_us: AtomicU64,
}

impl Answers {
    fn note(&self, took: Duration) {
        self.count.fetch_add(1, Relaxed);
        let usual = self.usual_us.load(Relaxed);
        // One costly read, or one stall, must not make a quick store look slow.
        let took = (took.as_micros() as u64).min(4 * usual + 1000);
        self.usual_us.store((3 * usual + took) / 4, Relaxed);
    }

    fn usual(&self) -> Duration {
        Duration::from_micros(self.usual_us.load(Relaxed))
    }
}

/// The reads that wait for a turn.
#[derive(Default)]
struct Queue {
    tickets: u64,
    arrivals: BTreeMap<u64, Duration>,
    reads_by_caller: HashMap<Option<task::Id>, usize>,
}

impl Queue {
    /// Each read in the queue delays a new one by `pace`.
    fn refuses(&self, caller: Option<task::Id>, now: Duration, pace: Duration) -> bool {
        let is_long = pace * self.arrivals.len() as u32 > WAIT_MAX;
        let stands = self.arrivals.first_key_value().is_some_and(|(_, oldest)| now >= *oldest + STANDING);
        let is_one_too_many = self.reads_by_caller.len() >= FEW_CALLERS && !self.reads_by_caller.contains_key(&caller);
        (stands || is_long) && is_one_too_many || self.arrivals.len() >= QUEUE_MAX
    }
}

/// Keeps a read in the queue while it lives.
struct Ticket<'g> {
    gate: &'g ReadGate,
    number: u64,
    caller: Option<task::Id>,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut queue = self.gate.queue();
        queue.arrivals.remove(&self.number);
        if let Some(reads @ 2..) = queue.reads_by_caller.remove(&self.caller) {
            queue.reads_by_caller.insert(self.caller, reads - 1);
        }
    }
}

impl ReadGate {
    /// Returns a gate for connections that each carry one read at a time. Callers get all but one.
    pub fn of_pool(connections: usize, patience: Duration, clock: Arc<dyn Clock>) -> Self {
        Self::new(connections, connections.saturating_sub(1), patience, clock)
    }

    /// Returns a gate for so many reads at once. A waiting read fails after a `patience` in which none has succeeded.
    pub fn new(places: usize, caller_places: usize, patience: Duration, clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            patience,
            places: Arc::new(Semaphore::new(places.max(1))),
            caller_places: Arc::new(Semaphore::new(caller_places.max(1))),
            turns: Arc::new(Semaphore::new(caller_places.max(1))),
            turn_count: caller_places.max(1) as u32,
            queue: Mutex::default(),
            answers: Arc::default(),
            background: Background::current(),
        }
    }

    /// Runs a read once it has a place, and returns its result.
    ///
    /// # Errors
    ///
    /// The read has not begun, because it is [surplus](StoreError::is_surplus) or the store answers nobody.
    pub async fn pass<T: Send + 'static, E: Send + 'static>(
        &self,
        read: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> StoreResult<Result<T, E>> {
        let is_urgent = urgency::is_urgent();
        let turn = if is_urgent || urgency::is_needed() { None } else { Some(self.turn().await?) };
        let caller_place = if is_urgent { None } else { Some(self.wait_for(&self.caller_places).await?) };
        let place = self.wait_for(&self.places).await?;
        let answers = Arc::clone(&self.answers);
        let clock = Arc::clone(&self.clock);
        let read: Pin<Box<dyn Future<Output = Result<T, E>> + Send>> = Box::pin(async move {
            let _places = (place, caller_place, turn);
            let sent = clock.monotonic();
            let result = read.await;
            if result.is_ok() {
                answers.note(clock.monotonic().saturating_sub(sent));
            }
            result
        });

        // The engine shares these places and connections, so they must not depend on the application's threads.
        if let Some(runtime) = self.background.elsewhere() {
            return runtime.spawn(read).await.map_err(|error| match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => StoreError::permanent("the store is closed"),
            });
        }

        let mut begun = Begun(None);
        let result = begun.0.insert(read).await;
        begun.0 = None;
        Ok(result)
    }

    async fn turn(&self) -> StoreResult<OwnedSemaphorePermit> {
        let _ticket = self.enqueue()?;
        self.wait_for(&self.turns).await
    }

    fn enqueue(&self) -> StoreResult<Ticket<'_>> {
        let caller = task::try_id();
        let now = self.clock.monotonic();
        let mut queue = self.queue();
        if queue.refuses(caller, now, self.answers.usual() / self.turn_count) {
            return Err(StoreError::surplus());
        }
        let number = queue.tickets;
        queue.tickets += 1;
        queue.arrivals.insert(number, now);
        *queue.reads_by_caller.entry(caller).or_default() += 1;
        Ok(Ticket { gate: self, number, caller })
    }

    async fn wait_for(&self, places: &Arc<Semaphore>) -> StoreResult<OwnedSemaphorePermit> {
        let mut place = pin!(Arc::clone(places).acquire_owned());
        loop {
            let answers = self.answers.count.load(Relaxed);
            tokio::select! {
                biased;
                Ok(place) = &mut place => return Ok(place),
                // The block spares a read that need not wait its timer.
                () = async { self.clock.sleep(self.patience).await } => {}
            }
            if self.answers.count.load(Relaxed) == answers {
                return Err(StoreError::busy("every connection for reads is in use").unsent());
            }
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A read without a result so far. Dropping it moves the read into a task, which the store's timeouts bound.
struct Begun<T: 'static>(Option<Pin<Box<dyn Future<Output = T> + Send>>>);

impl<T> Drop for Begun<T> {
    fn drop(&mut self) {
        if let Some(read) = self.0.take()
            && !std::thread::panicking()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move { drop(read.await) });
        }
    }
}
