//! Keeps one client's sends to a mailbox in order.
//!
//! Each mailbox has a queue and at most one request in flight. Sends that arrive meanwhile form the next request. If a
//! send fails with a temporary error, all queued sends fail too, because the caller may retry the first and they must
//! not overtake it.

use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult, SEND_ITEMS_MAX};
use leasehold_core::ids::Namespace;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The bytes of payloads in one request. Its body stays below the 1 MiB that many proxies allow.
const BYTES_MAX: usize = 256 << 10;

/// The address of a mailbox. Without a namespace, the server uses the one to which the API key is confined.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Destination {
    pub namespace: Option<Namespace>,
    pub name: String,
    pub key: String,
}

struct Queued<T, R> {
    /// The message or submission to send.
    item: T,
    /// The size of its payload.
    bytes: usize,
    /// Returns the response to the caller.
    port: oneshot::Sender<EngineResult<R>>,
}

/// Has an entry for each mailbox that has a [`Sender`].
type Queues<T, R> = HashMap<Destination, VecDeque<Queued<T, R>>>;

/// Queues items `T`, each of which gets a response `R`.
pub(super) struct Outbox<T, R>(Arc<Mutex<Queues<T, R>>>);

impl<T, R> Default for Outbox<T, R> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

/// Returns true if a send may succeed later, or may have succeeded.
pub(super) fn is_temporary(error: &EngineError) -> bool {
    error.is_retryable() || matches!(error.root(), EngineError::Timeout { .. })
}

/// If an earlier send has failed with a temporary error, returns the error for the sends behind it.
pub(super) fn held_back<R>(earlier: &[EngineResult<R>]) -> Option<EngineError> {
    let error = earlier.iter().find_map(|answer| answer.as_ref().err().filter(|error| is_temporary(error)))?;
    Some(error.clone().with_context("this message was not sent, because an earlier send to a mailbox failed"))
}

impl<T: Send + 'static, R: Send + 'static> Outbox<T, R> {
    /// Queues an item whose payload has `bytes` bytes. It is sent even if the returned future is dropped. `send` makes
    /// one request, and is used only if the mailbox has no [`Sender`] yet.
    pub fn push(
        &self,
        to: Destination,
        item: T,
        bytes: usize,
        send: impl Fn(Vec<T>) -> BoxFuture<'static, Vec<EngineResult<R>>> + Send + 'static,
    ) -> BoxFuture<'static, EngineResult<R>> {
        let (port, answer) = oneshot::channel();
        let mut queues = self.0.lock();
        let is_first = !queues.contains_key(&to);
        queues.entry(to.clone()).or_default().push_back(Queued { item, bytes, port });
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
    /// Sends one request after another, until the queue is empty or a send fails with a temporary error.
    async fn run(mut self, send: impl Fn(Vec<T>) -> BoxFuture<'static, Vec<EngineResult<R>>>) {
        while let Some(batch) = self.next_batch() {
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

    /// Takes the items of the next request. If the queue is empty, removes it under the same lock, so that the next
    /// push starts a new sender.
    fn next_batch(&mut self) -> Option<Vec<Queued<T, R>>> {
        let mut queues = self.outbox.0.lock();
        let queue = queues.get_mut(self.to.as_ref()?)?;
        if queue.is_empty() {
            queues.remove(&self.to.take()?);
            return None;
        }

        let mut bytes = 0;
        let fitting = queue.iter().take(SEND_ITEMS_MAX).take_while(|one| {
            bytes += one.bytes;
            bytes <= BYTES_MAX
        });
        let count = fitting.count().max(1);
        Some(queue.drain(..count).collect())
    }

    /// Removes the queue, and returns the items that were not sent.
    fn close(&mut self) -> VecDeque<Queued<T, R>> {
        self.to.take().and_then(|to| self.outbox.0.lock().remove(&to)).unwrap_or_default()
    }
}

/// Removes the queue if the sender's runtime shuts down. The client may outlive that runtime, and its later sends would
/// otherwise wait for ever.
impl<T, R> Drop for Sender<T, R> {
    fn drop(&mut self) {
        self.close();
    }
}
