//! Merges a client's concurrent creates, and its concurrent messages to actors of one name, into shared requests.
//!
//! 1. [`Queue::call`] queues a call. The first call in an empty queue spawns [`Queue::flush`].
//! 2. That task [waits briefly](super::gather) for more calls, and for room in the [`Window`] of requests in flight.
//! 3. [`split`] divides the calls into requests, and [`Mergeable::send`] sends each.
//! 4. Each caller receives a [`Sent`]: its response, or the instruction to send the call itself.
//!
//! A caller sends its call itself only if no shared request can have had an effect on it.

mod creates;

use super::HttpEngine;
use super::batch::BYTES_MAX;
use super::failures::is_request_rejected;
use super::gather::gather;
use super::window::Window;
use crate::overload::is_busy;
use creates::Creates;
use futures::future::{BoxFuture, join_all};
use leasehold_contract::{ActorMessage, EngineError, EngineResult, SEND_ITEMS_MAX, SendToActor, SentToActor};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The approximate size of the JSON of a create or a message, without its payload and policy.
pub(super) const JSON_OVERHEAD_BYTES: usize = 256;

/// The size of the window for creates.
const CREATE_REQUESTS_MAX: usize = 8;
/// The size of the window for actor messages.
const SEND_REQUESTS_MAX: usize = 32;

/// An ask that waits longer than this for its results bypasses the window, where it would block other messages.
const SHORT_WAIT_MS_MAX: u64 = 100;

/// The calls of one client that are not sent yet.
#[derive(Debug)]
pub(super) struct Merger {
    creates: Arc<Queue<Creates>>,
    sends: Arc<Queue<SendToActor>>,
    /// The asks that may wait longer than [`SHORT_WAIT_MS_MAX`]. This queue has no window.
    long_sends: Arc<Queue<SendToActor>>,
}

/// The answer of a merged call, or `None` if it must go by its own route.
pub(super) type Merged<T> = Option<EngineResult<<T as Mergeable>::Answer>>;

/// A call that can share a request.
pub(super) trait Mergeable: Clone + Send + Sync + 'static {
    type Answer: Send;

    const OP: &'static str;

    /// Returns the number of its items, and their approximate size in bytes.
    fn size(&self) -> (usize, usize);

    /// Returns true if the two calls may share a request.
    fn goes_with(&self, other: &Self) -> bool;

    /// Returns the error of each item of an answer, or `None` for an item that was accepted.
    fn errors(answer: &Self::Answer) -> impl Iterator<Item = Option<&EngineError>>;

    /// Returns an answer for each call.
    fn send(engine: &HttpEngine, calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>>;
}

/// The result of queueing a call.
enum Sent<T: Mergeable> {
    Together(EngineResult<T::Answer>),
    /// The caller must send it, and hold the permit until it has the answer.
    Alone(Option<Arc<OwnedSemaphorePermit>>),
}

type Pending<T> = (T, oneshot::Sender<Sent<T>>);

pub(super) struct Queue<T: Mergeable> {
    calls: Mutex<Vec<Pending<T>>>,
    /// While all permits are taken, new calls collect for a little longer. Unlike the window, this is not a hard limit.
    requests: Arc<Semaphore>,
    window: Option<Window>,
}

/// Leaves out the calls, which hold users' data.
impl<T: Mergeable> std::fmt::Debug for Queue<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}

/// Protects the queued calls until [`Queue::flush`] takes them. If that task is dropped first, for example with its
/// runtime, their callers are told to send them alone.
struct FlushGuard<T: Mergeable>(Option<Arc<Queue<T>>>);

impl<T: Mergeable> Drop for FlushGuard<T> {
    fn drop(&mut self) {
        let calls = self.0.take().map(|queue| std::mem::take(&mut *queue.calls.lock()));
        // An error only means that the caller has left.
        calls.into_iter().flatten().for_each(|(_, reply)| drop(reply.send(Sent::Alone(None))));
    }
}

impl<T: Mergeable> Queue<T> {
    fn new(requests: usize, window: Option<Window>) -> Arc<Self> {
        Arc::new(Self { calls: Mutex::default(), requests: Arc::new(Semaphore::new(requests)), window })
    }

    /// Returns true if the call is the first in the queue.
    fn push(&self, pending: Pending<T>) -> bool {
        let mut calls = self.calls.lock();
        calls.push(pending);
        calls.len() == 1
    }

    /// Sends a call with those that are made meanwhile, or else awaits `alone`.
    pub async fn call(
        self: &Arc<Self>,
        engine: &HttpEngine,
        call: T,
        alone: BoxFuture<'_, EngineResult<T::Answer>>,
    ) -> EngineResult<T::Answer> {
        let (reply, sent) = oneshot::channel();
        if self.window.is_some() && call.size().0 >= SEND_ITEMS_MAX {
            // It fills a request, so it has nothing to wait for but the window.
            let queue = self.clone();
            let engine = engine.clone();
            tokio::spawn(async move { queue.send(&engine, vec![(call, reply)], None).await });
        } else if self.push((call, reply)) {
            tokio::spawn(self.clone().flush(FlushGuard(Some(self.clone())), engine.clone()));
        }
        match sent.await {
            Ok(Sent::Together(answer)) => answer,
            Ok(Sent::Alone(_permit)) => alone.await,
            Err(_) => Err(EngineError::OutcomeUnknown { op: T::OP }),
        }
    }

    async fn flush(self: Arc<Self>, mut owner: FlushGuard<T>, engine: HttpEngine) {
        let permit = gather(&self.requests, SEND_ITEMS_MAX, &|| self.calls.lock().len()).await.map(Arc::new);

        // Wait until the window has room, without keeping it. More calls collect meanwhile.
        let opened = match &self.window {
            Some(window) => window.open(0).await.map(drop),
            None => Ok(()),
        };

        // Disarm the guard, because this task now takes the calls.
        owner.0 = None;
        let mut calls = std::mem::take(&mut *self.calls.lock());
        calls.retain(|(_, reply)| !reply.is_closed());
        if let Err(error) = opened {
            for (_, reply) in calls {
                drop(reply.send(Sent::Together(Err(error.clone()))));
            }
            return;
        }
        join_all(split(calls).into_iter().map(|request| self.send(&engine, request, permit.clone()))).await;
    }

    async fn send(&self, engine: &HttpEngine, request: Vec<Pending<T>>, permit: Option<Arc<OwnedSemaphorePermit>>) {
        let (calls, mut replies): (Vec<_>, Vec<_>) = request.into_iter().unzip();
        let answers = match &self.window {
            // Even a lone call is sent from this task. A caller that stopped polling its future would otherwise keep
            // its slot in the window for ever.
            Some(window) => tokio::select! {
                biased;
                () = all_closed(&mut replies) => return,
                answers = send_in_window(window, engine, calls) => answers,
            },
            None if calls.len() == 1 => vec![None],
            None => T::send(engine, calls).await,
        };

        for (reply, answer) in replies.into_iter().zip(answers) {
            drop(reply.send(answer.map_or_else(|| Sent::Alone(permit.clone()), Sent::Together)));
        }
    }
}

/// Waits until all callers have dropped their futures.
async fn all_closed<T>(replies: &mut [oneshot::Sender<T>]) {
    for reply in replies {
        reply.closed().await;
    }
}

async fn send_in_window<T: Mergeable>(window: &Window, engine: &HttpEngine, calls: Vec<T>) -> Vec<Merged<T>> {
    let items = calls.iter().map(|call| call.size().0).sum();
    let slot = match window.open(items).await {
        Ok(slot) => slot,
        Err(error) => return calls.iter().map(|_| Some(Err(error.clone()))).collect(),
    };
    let answers = T::send(engine, calls).await;
    slot.close(failure::<T>(&answers));
    answers
}

/// Returns the error of a request that has failed as a whole, or whose items a busy node has all refused.
fn failure<T: Mergeable>(answers: &[Merged<T>]) -> Option<&EngineError> {
    if let Err(error) = answers.first()?.as_ref()? {
        return Some(error);
    }

    // The three `flatten` calls skip the calls that have no answer or have failed as a whole.
    let mut errors = answers.iter().flatten().flatten().flat_map(T::errors);
    let first = errors.next()??;
    (is_busy(first) && errors.all(|error| error.is_some_and(is_busy))).then_some(first)
}

/// Groups calls into requests, within the limits on items and bytes. Calls that may share a request keep their order.
fn split<T: Mergeable>(calls: Vec<Pending<T>>) -> Vec<Vec<Pending<T>>> {
    // Each entry has the calls of one request, their number of items, and their size in bytes.
    let mut requests: Vec<(Vec<Pending<T>>, usize, usize)> = Vec::new();
    for pending in calls {
        let (items, bytes) = pending.0.size();
        match requests.iter_mut().rfind(|(others, ..)| others[0].0.goes_with(&pending.0)) {
            Some((others, total_items, total_bytes))
                if *total_items + items <= SEND_ITEMS_MAX && *total_bytes + bytes <= BYTES_MAX =>
            {
                others.push(pending);
                *total_items += items;
                *total_bytes += bytes;
            }
            _ => requests.push((vec![pending], items, bytes)),
        }
    }
    requests.into_iter().map(|(calls, ..)| calls).collect()
}

impl Mergeable for SendToActor {
    type Answer = SentToActor;

    const OP: &'static str = "send_to_actor";

    fn size(&self) -> (usize, usize) {
        let values = self.items.iter().flat_map(|item| item.payload.iter().chain(&item.policy));
        (
            self.items.len(),
            self.items.len() * JSON_OVERHEAD_BYTES + values.map(|json| json.bytes().len()).sum::<usize>(),
        )
    }

    /// The waits must be equal too, so that a tell does not wait for the results of asks.
    fn goes_with(&self, other: &Self) -> bool {
        (&self.name, &self.namespace, self.wait_ms) == (&other.name, &other.namespace, other.wait_ms)
    }

    fn errors(answer: &SentToActor) -> impl Iterator<Item = Option<&EngineError>> {
        answer.items.iter().map(|item| item.as_ref().err())
    }

    fn send(engine: &HttpEngine, calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>> {
        let counts: Vec<_> = calls.iter().map(|call| call.items.len()).collect();

        // The request takes the first call's actor key, so the other calls' messages must name their own.
        let common = calls.into_iter().reduce(|mut common, call| {
            let addressed = |mut item: ActorMessage| {
                item.key.get_or_insert_with(|| call.key.clone());
                item
            };
            common.items.extend(call.items.into_iter().map(addressed));
            common
        });

        Box::pin(async move {
            let Some(common) = common else { return Vec::new() };
            match engine.post_unmerged(&common).await {
                Ok(sent) => {
                    let mut items = sent.items.into_iter();
                    counts.into_iter().map(|count| Some(Ok(items.by_ref().take(count).collect()))).collect()
                }
                Err(error) if counts.len() > 1 && is_request_rejected(&error) => {
                    tracing::debug!(%error, "the server rejected messages for several actors; sending them separately");
                    vec![None; counts.len()]
                }
                Err(error) => vec![Some(Err(error)); counts.len()],
            }
        })
    }
}

impl HttpEngine {
    /// Merges concurrent calls of `Routes::submit`, and concurrent sends whose messages have idempotency keys.
    #[must_use]
    pub fn merging(self) -> Self {
        // A request with asks stays open until their results arrive. So messages get more requests than creates, and
        // one slow actor cannot occupy them all.
        let merger = Merger {
            creates: Queue::new(1, Some(Window::new(CREATE_REQUESTS_MAX))),
            sends: Queue::new(16, Some(Window::new(SEND_REQUESTS_MAX))),
            long_sends: Queue::new(16, None),
        };
        Self { merger: Some(Arc::new(merger)), ..self }
    }

    pub(super) async fn send_merged(&self, args: &SendToActor) -> EngineResult<SentToActor> {
        let alone = Box::pin(self.post_unmerged(args));
        match &self.merger {
            Some(merger) if args.wait_ms > Some(SHORT_WAIT_MS_MAX) => {
                merger.long_sends.call(self, args.clone(), alone).await
            }
            Some(merger) => merger.sends.call(self, args.clone(), alone).await,
            None => alone.await,
        }
    }
}
