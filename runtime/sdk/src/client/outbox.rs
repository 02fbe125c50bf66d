//! Keeps one client's sends to a mailbox in order. One request is under way, and the later sends gather for the next.

use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult, SEND_ITEMS_MAX};
use leasehold_core::ids::Namespace;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The bytes of payloads in one request. Its body stays below the 1 MiB that many proxies allow.
const BYTES_MAX: usize = 256 << 10;

/// A mailbox. Without a namespace, the server takes that of a confined key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Destination {
    pub namespace: Option<Namespace>,
    pub name: String,
    pub key: String,
}

struct Gathered<T, R> {
    item: T,
    bytes: usize,
    port: oneshot::Sender<EngineResult<R>>,
}

/// Has an entry for each mailbox that has a [`Sender`].
type Queues<T, R> = HashMap<Destination, VecDeque<Gathered<T, R>>>;

pub(super) struct Outbox<T, R>(Arc<Mutex<Queues<T, R>>>);

impl<T, R> Default for Outbox<T, R> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

/// Returns true if a send may succeed later, or may have succeeded.
pub(super) fn is_passing(error: &EngineError) -> bool {
    error.is_retryable() || matches!(error.root(), EngineError::Timeout { .. })
}

/// Returns the error of a send that must not overtake one with a passing error, because the caller may repeat that.
pub(super) fn held_back<R>(earlier: &[EngineResult<R>]) -> Option<EngineError> {
    let error = earlier.iter().find_map(|answer| answer.as_ref().err().filter(|error| is_passing(error)))?;
    Some(error.clone().with_context("this message was not sent, because an earlier send to a mailbox failed"))
}

impl<T, R> Outbox<T, R> {
    fn lock(&self) -> MutexGuard<'_, Queues<T, R>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Send + 'static, R: Send + 'static> Outbox<T, R> {
    /// Queues an item of so many bytes. It is sent also if the returned future is dropped.
    pub fn push(
        &self,
        to: Destination,
        (item, bytes): (T, usize),
        send: impl Fn(Vec<T>) -> BoxFuture<'static, Vec<EngineResult<R>>> + Send + 'static,
    ) -> BoxFuture<'static, EngineResult<R>> {
        let ((port, answer), mut queues) = (oneshot::channel(), self.lock());
        let is_first = !queues.contains_key(&to);
        queues.entry(to.clone()).or_default().push_back(Gathered { item, bytes, port });
        drop(queues);
        if is_first {
            tokio::spawn(Sender { outbox: Self(self.0.clone()), to: Some(to) }.run(send));
        }
        answer.map(|answer| answer.unwrap_or(Err(EngineError::OutcomeUnknown { op: "send" }))).boxed()
    }
}

/// Empties the queue of one mailbox, and removes it.
struct Sender<T, R> {
    outbox: Outbox<T, R>,
    /// `None` once the queue is removed.
    to: Option<Destination>,
}

impl<T, R> Sender<T, R> {
    async fn run(mut self, send: impl Fn(Vec<T>) -> BoxFuture<'static, Vec<EngineResult<R>>>) {
        while let Some(batch) = self.next() {
            let (items, mut ports): (_, Vec<_>) = batch.into_iter().map(|one| (one.item, one.port)).unzip();
            let mut answers = send(items).await;
            if let Some(error) = held_back(&answers) {
                ports.extend(self.close().into_iter().map(|behind| behind.port));
                answers.resize_with(ports.len(), || Err(error.clone()));
            }
            // A caller may have gone; its answer is then dropped.
            ports.into_iter().zip(answers).for_each(|(port, answer)| drop(port.send(answer)));
        }
    }

    fn next(&mut self) -> Option<Vec<Gathered<T, R>>> {
        let mut queues = self.outbox.lock();
        let (queue, mut bytes) = (queues.get_mut(self.to.as_ref()?)?, 0);
        if queue.is_empty() {
            queues.remove(&self.to.take()?);
            return None;
        }
        let fitting = queue.iter().take(SEND_ITEMS_MAX).take_while(|one| {
            bytes += one.bytes;
            bytes <= BYTES_MAX
        });
        let count = fitting.count().max(1);
        Some(queue.drain(..count).collect())
    }

    fn close(&mut self) -> VecDeque<Gathered<T, R>> {
        self.to.take().and_then(|to| self.outbox.lock().remove(&to)).unwrap_or_default()
    }
}

/// A client may outlive the runtime of its first send.
impl<T, R> Drop for Sender<T, R> {
    fn drop(&mut self) {
        self.close();
    }
}
