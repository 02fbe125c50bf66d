//! Pushes committed frames to the tails on this node, and limits the readers of streams.
//!
//! A *tail* is a reader that waits for the next [frames](crate::services::streams) of an attempt.
//!
//! All tails of an execution share one small buffer. A partition never waits for a tail: a tail that falls behind the
//! buffer catches up by reading the store. The buffer's `version` grows with each change that frames do not show, such
//! as a closed stream, and that also sends the tails to the store.
//!
//! A watcher of a durable actor's state is a tail too. It gets no frames, only a new version for each new state.

use leasehold_backend::Clock;
use leasehold_core::decision::Change;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{ActorState, MailboxAddress};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Named, Record};
use leasehold_core::stream::{Closure, StoredFrame, StreamId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most tails of a node.
const TAILS_MAX: usize = 10_000;

/// The most concurrent reads of streams. Further ones are rejected.
const READS_MAX: usize = 64;

/// The most tails that read the store at once. The others wait.
const CATCH_UPS_MAX: usize = 16;
/// The longest that a tail waits for its turn to read the store.
const CATCH_UP_WAIT: Duration = Duration::from_secs(10);

/// The size of an execution's buffer, excluding its newest frame.
const BUFFER_BYTES: usize = 64 << 10;

/// A change that tails learn of once it is durable.
pub enum Notice {
    /// A frame was appended.
    Frame(Arc<StoredFrame>),
    /// A stream of the execution was closed, the execution ended, or the state of an actor changed.
    Closed(ExecutionId),
}

/// Returns the key of an actor's buffer. It cannot equal an execution's id, because no partition has this index.
fn id_of(address: &MailboxAddress) -> ExecutionId {
    ExecutionId::from_parts(u16::MAX, MailboxAddress::group_of(&address.namespace, &address.to_string()))
}

impl Notice {
    /// Returns the notice that a change causes, if any.
    ///
    /// The end of an execution causes none here. The partition sends that notice when it wakes the callers that wait
    /// for the execution (`commit/outcome.rs`).
    pub(crate) fn of(change: &Change) -> Option<Self> {
        if let Some(state) = change.new.as_ref().or(change.old.as_ref())?.named::<ActorState>() {
            return Some(Self::Closed(id_of(&state.address)));
        }
        match (&change.old, change.new.as_ref()?) {
            (Some(Record::Execution(old)), Record::Execution(new)) => {
                let was_open =
                    !new.vector().is_terminal() && old.attempt.is_some() && Closure::of_current(old).is_none();
                let replaced = old.current_attempt_index() != new.current_attempt_index();
                (was_open && (replaced || Closure::of_current(new).is_some())).then_some(Self::Closed(new.id))
            }
            (_, new) => new.named().map(Self::Frame),
        }
    }
}

/// The newest frames of an execution, without gaps, and its tails.
#[derive(Default)]
struct Buffer {
    /// The partition of an actor, which its id does not name.
    home: Option<Partition>,
    /// Counts the changes after which a tail must read the store.
    version: u64,
    frames: VecDeque<Arc<StoredFrame>>,
    bytes: usize,
    /// The tails by number. A tail has a waker while it is waiting.
    tails: BTreeMap<u64, Option<Waker>>,
}

impl Buffer {
    /// Adds a frame. If it does not directly follow the last one, the tails must read the store first.
    fn push(&mut self, frame: Arc<StoredFrame>) {
        if self.frames.back().is_some_and(|last| (last.stream, last.id.seq + 1) != (frame.stream, frame.id.seq)) {
            self.reset();
        }
        while self.bytes > BUFFER_BYTES
            && let Some(oldest) = self.frames.pop_front()
        {
            self.bytes -= oldest.weight();
        }
        self.bytes += frame.weight();
        self.frames.push_back(frame);
        self.wake();
    }

    /// Starts a new version, which makes all tails read the store.
    fn reset(&mut self) {
        self.version += 1;
        self.drop_frames();
        self.wake();
    }

    fn drop_frames(&mut self) {
        self.frames = VecDeque::new();
        self.bytes = 0;
    }

    fn wake(&mut self) {
        self.tails.values_mut().filter_map(Option::take).for_each(Waker::wake);
    }
}

/// The tails and stream readers of a node.
pub(crate) struct Tails {
    buffers: Mutex<BTreeMap<ExecutionId, Buffer>>,
    tail_permits: Semaphore,
    reads: Semaphore,
    catch_ups: Semaphore,
}

impl Default for Tails {
    fn default() -> Self {
        Self {
            buffers: Mutex::default(),
            tail_permits: Semaphore::new(TAILS_MAX),
            reads: Semaphore::new(READS_MAX),
            catch_ups: Semaphore::new(CATCH_UPS_MAX),
        }
    }
}

const fn exhausted(pool: &'static str, max: usize) -> EngineError {
    EngineError::ResourceExhausted { pool, max: max as u64, retry_after_ms: Some(1000) }
}

impl Tails {
    /// Returns the number of open tails.
    pub(crate) fn count(&self) -> usize {
        TAILS_MAX - self.tail_permits.available_permits()
    }

    /// Admits a read, or refuses it at once.
    pub(crate) fn admit_read(&self) -> Result<SemaphorePermit<'_>, EngineError> {
        self.reads.try_acquire().map_err(|_| exhausted("stream_ops", READS_MAX))
    }

    /// Waits until a tail may read the store, for a limited time.
    pub(crate) async fn catch_up(&self, clock: &dyn Clock) -> Result<SemaphorePermit<'_>, EngineError> {
        let permit = tokio::select! {
            biased;
            permit = self.catch_ups.acquire() => permit.ok(),
            () = async { clock.sleep(CATCH_UP_WAIT).await } => None,
        };
        permit.ok_or(exhausted("stream_ops", CATCH_UPS_MAX))
    }

    /// Registers a tail. It reads the store only afterwards, so that it misses nothing.
    pub(crate) fn open(self: &Arc<Self>, execution_id: ExecutionId) -> Result<TailPermit, EngineError> {
        self.acquire_permit(None, execution_id)
    }

    /// Registers a tail of an actor's state.
    pub(crate) fn open_actor(
        self: &Arc<Self>,
        home: Partition,
        address: &MailboxAddress,
    ) -> Result<TailPermit, EngineError> {
        self.acquire_permit(Some(home), id_of(address))
    }

    fn acquire_permit(
        self: &Arc<Self>,
        home: Option<Partition>,
        execution_id: ExecutionId,
    ) -> Result<TailPermit, EngineError> {
        // The `TailPermit` adds the permit back when it is dropped.
        self.tail_permits.try_acquire().map_err(|_| exhausted("stream_tails", TAILS_MAX))?.forget();
        let mut buffers = self.buffers.lock();
        let buffer = buffers.entry(execution_id).or_default();
        buffer.home = home.or(buffer.home);
        let tails = &mut buffer.tails;
        let number = tails.last_key_value().map_or(0, |(last, _)| last + 1);
        tails.insert(number, None);
        Ok(TailPermit { tails: self.clone(), execution_id, number })
    }

    /// Passes a durable change on. Takes no lock on a node without tails.
    pub(crate) fn publish(&self, notice: Notice) {
        let id = match &notice {
            Notice::Frame(frame) => frame.stream.execution_id,
            Notice::Closed(id) => *id,
        };
        if self.count() > 0
            && let Some(buffer) = self.buffers.lock().get_mut(&id)
        {
            match notice {
                Notice::Frame(frame) => buffer.push(frame),
                Notice::Closed(_) => buffer.reset(),
            }
        }
    }

    /// Makes the tails of a partition read the store, because its actor has started or stopped.
    pub(crate) fn reload(&self, partition: Partition) {
        for (id, buffer) in self.buffers.lock().iter_mut() {
            if buffer.home.unwrap_or(id.home()) == partition {
                buffer.reset();
            }
        }
    }
}

/// The registration of one tail. Dropping it returns its permit.
pub(crate) struct TailPermit {
    tails: Arc<Tails>,
    execution_id: ExecutionId,
    number: u64,
}

impl TailPermit {
    /// Returns the version of the buffer. A tail takes it before it reads the store.
    pub(crate) fn version(&self) -> u64 {
        self.tails.buffers.lock().get(&self.execution_id).map_or(0, |buffer| buffer.version)
    }

    /// Waits for another version than `seen`, and returns it.
    pub(crate) async fn changed(&self, seen: u64) -> u64 {
        std::future::poll_fn(|context| match self.tails.buffers.lock().get_mut(&self.execution_id) {
            Some(buffer) if buffer.version == seen => {
                buffer.tails.insert(self.number, Some(context.waker().clone()));
                Poll::Pending
            }
            other => Poll::Ready(other.map_or(0, |buffer| buffer.version)),
        })
        .await
    }

    /// Waits for the frames after number `seen`. Returns `None` if the tail must read the store.
    pub(crate) async fn pushed(&self, version: u64, stream: StreamId, seen: u64) -> Option<Vec<Arc<StoredFrame>>> {
        std::future::poll_fn(|context| {
            let mut buffers = self.tails.buffers.lock();
            let Some(buffer) = buffers.get_mut(&self.execution_id).filter(|buffer| buffer.version == version) else {
                return Poll::Ready(None);
            };

            let newest = buffer.frames.back().filter(|frame| frame.stream == stream).map_or(0, |frame| frame.id.seq);
            if newest <= seen {
                buffer.tails.insert(self.number, Some(context.waker().clone()));
                // Once all tails are waiting, none needs the frames any more. Tails wake in order, so checking from the
                // back finds a busy one soonest.
                if !buffer.frames.is_empty() && buffer.tails.values().rev().all(Option::is_some) {
                    buffer.drop_frames();
                }
                return Poll::Pending;
            }

            // `None` means that the buffer has already dropped some of the frames that this tail needs.
            let first = buffer.frames.len().checked_sub((newest - seen) as usize);
            Poll::Ready(first.map(|first| buffer.frames.range(first..).cloned().collect()))
        })
        .await
    }
}

impl Drop for TailPermit {
    fn drop(&mut self) {
        let mut buffers = self.tails.buffers.lock();
        if let Some(buffer) = buffers.get_mut(&self.execution_id) {
            buffer.tails.remove(&self.number);
            if buffer.tails.is_empty() {
                buffers.remove(&self.execution_id);
            }
        }
        self.tails.tail_permits.add_permits(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_tails_have_separate_bounds_and_give_their_places_back() {
        let tails = Arc::new(Tails::default());
        let open = |number: usize| tails.open(ExecutionId::from_parts(number as u16 % 7, uuid::Uuid::nil()));
        let permits: Vec<_> = (0..10_000).map(|number| open(number).unwrap()).collect();
        assert_eq!(open(0).err(), Some(exhausted("stream_tails", 10_000)));
        let reads: Vec<_> = (0..64).map(|_| tails.admit_read().unwrap()).collect();
        assert_eq!(tails.admit_read().err(), Some(exhausted("stream_ops", 64)));
        drop((permits, reads));
        assert!(tails.buffers.lock().is_empty());
        assert!(tails.count() == 0 && tails.admit_read().is_ok());
    }
}
