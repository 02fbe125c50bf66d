//! Merges a client's concurrent creates into one request, and its sends to different keys of an actor.
//!
//! A call goes by its own route if it is alone or large, or if the common request has certainly done nothing for it.

use super::HttpEngine;
use super::availability::{Availability, NO_ROUTE};
use super::batch::BYTES_MAX;
use super::gather::gather;
use super::routes::is_identified;
use crate::servers::is_a_move;
use futures::future::{BoxFuture, join_all};
use leasehold_contract::{ActorMessage, EngineError, EngineResult, SEND_ITEMS_MAX, SendToActor, SentToActor};
use leasehold_wire::{
    Base64, CreateExecutionAnswer, CreateExecutionRequest, CreateExecutionsRequest, CreatedItem, unreadable,
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// About the bytes of the JSON of a create or a message, without its payload and policy.
const FRAME_BYTES: usize = 256;

/// The calls of one client that are not sent yet.
#[derive(Debug)]
pub(super) struct Merger {
    creates: Arc<Queue<CreateExecutionRequest>>,
    sends: Arc<Queue<SendToActor>>,
    /// A proxy may pass on only the route of a single create.
    bulks: Availability,
    /// A server before 0.4.0 refuses a message with a key of its own.
    item_keys: Availability,
}

/// The answer of a merged call, or `None` if it must go by its own route.
type Merged<T> = Option<EngineResult<<T as Mergeable>::Answer>>;

/// A call that can share a request.
pub(super) trait Mergeable: Clone + Send + Sync + 'static {
    type Answer: Send;

    const OP: &'static str;

    /// Returns the number of its items, and about their bytes.
    fn size(&self) -> (usize, usize);

    fn goes_with(&self, other: &Self) -> bool;

    /// Returns an answer for each of at least two calls.
    fn send(engine: &HttpEngine, calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>>;
}

/// The way that a call took.
enum Sent<T: Mergeable> {
    Together(EngineResult<T::Answer>),
    /// The caller must send it, and hold the permit until it has the answer.
    Alone(Option<Arc<OwnedSemaphorePermit>>),
}

type Pending<T> = (T, oneshot::Sender<Sent<T>>);

struct Queue<T: Mergeable> {
    calls: Mutex<Vec<Pending<T>>>,
    requests: Arc<Semaphore>,
}

/// Leaves out the calls, which hold users' data.
impl<T: Mergeable> std::fmt::Debug for Queue<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}

/// Owns the calls in a queue. If its runtime ends first, their callers send them alone.
struct Flush<T: Mergeable>(Option<Arc<Queue<T>>>);

impl<T: Mergeable> Drop for Flush<T> {
    fn drop(&mut self) {
        let calls = self.0.take().map(|queue| std::mem::take(&mut *queue.calls()));
        // A caller may have gone; its answer is then dropped.
        calls.into_iter().flatten().for_each(|(_, port)| drop(port.send(Sent::Alone(None))));
    }
}

impl<T: Mergeable> Queue<T> {
    /// Further calls gather while so many requests are unanswered.
    fn new(requests: usize) -> Arc<Self> {
        Arc::new(Self { calls: Mutex::default(), requests: Arc::new(Semaphore::new(requests)) })
    }

    fn calls(&self) -> MutexGuard<'_, Vec<Pending<T>>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a call with those that are made meanwhile, or else awaits `alone`.
    async fn call(
        self: &Arc<Self>,
        engine: &HttpEngine,
        call: T,
        alone: BoxFuture<'_, EngineResult<T::Answer>>,
    ) -> EngineResult<T::Answer> {
        let (port, sent) = oneshot::channel();
        let is_first = {
            let mut calls = self.calls();
            calls.push((call, port));
            calls.len() == 1
        };
        if is_first {
            tokio::spawn(self.clone().flush(Flush(Some(self.clone())), engine.clone()));
        }
        match sent.await {
            Ok(Sent::Together(answer)) => answer,
            Ok(Sent::Alone(_permit)) => alone.await,
            Err(_) => Err(EngineError::OutcomeUnknown { op: T::OP }),
        }
    }

    async fn flush(self: Arc<Self>, mut owner: Flush<T>, engine: HttpEngine) {
        let permit = gather(&self.requests, SEND_ITEMS_MAX, &|| self.calls().len()).await.map(Arc::new);
        owner.0 = None;
        let mut calls = std::mem::take(&mut *self.calls());
        calls.retain(|(_, port)| !port.is_closed());
        let (engine, permit) = (&engine, &permit);
        let send = |request: Vec<Pending<T>>| async move {
            let (calls, ports): (Vec<_>, Vec<_>) = request.into_iter().unzip();
            let answers = if calls.len() == 1 { vec![None] } else { T::send(engine, calls).await };
            for (port, answer) in ports.into_iter().zip(answers) {
                drop(port.send(answer.map_or_else(|| Sent::Alone(permit.clone()), Sent::Together)));
            }
        };
        join_all(split(calls).into_iter().map(send)).await;
    }
}

/// Sorts calls into requests.
fn split<T: Mergeable>(calls: Vec<Pending<T>>) -> Vec<Vec<Pending<T>>> {
    let mut requests: Vec<(Vec<Pending<T>>, usize, usize)> = Vec::new();
    for pending in calls {
        let (items, bytes) = pending.0.size();
        match requests.iter_mut().rfind(|(others, ..)| others[0].0.goes_with(&pending.0)) {
            Some((others, count, sum)) if *count + items <= SEND_ITEMS_MAX && *sum + bytes <= BYTES_MAX => {
                others.push(pending);
                *count += items;
                *sum += bytes;
            }
            _ => requests.push((vec![pending], items, bytes)),
        }
    }
    requests.into_iter().map(|(calls, ..)| calls).collect()
}

/// Returns true if the server or a proxy has refused a whole request for its form, which one call may have caused.
fn is_refused_unread(error: &EngineError) -> bool {
    matches!(error.root().code(), "invalid_input" | "payload_too_large" | "unavailable")
}

impl Mergeable for CreateExecutionRequest {
    type Answer = CreateExecutionAnswer;

    const OP: &'static str = "create_execution";

    fn size(&self) -> (usize, usize) {
        let payload = self.input_payload.as_ref().map_or(0, Base64::size);
        let policy = self.policy.as_ref().map_or(0, |policy| policy.get().len());
        let tags: usize = self.tags.iter().map(|(key, value)| key.len() + value.len()).sum();
        (1, FRAME_BYTES + payload + policy + tags)
    }

    /// A request is repeated only if all its creates may be.
    fn goes_with(&self, other: &Self) -> bool {
        is_identified(self) == is_identified(other)
    }

    fn send(engine: &HttpEngine, executions: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>> {
        let count = executions.len();
        let is_repeatable = executions.iter().all(is_identified);
        let answer = move |item| match item {
            CreatedItem::Accepted(answer) => Some(Ok(answer)),
            CreatedItem::Refused { error } => {
                let error = error.into_error(Self::OP);
                // Its own route has the rules for trying again.
                let may_succeed = is_a_move(&error) || is_repeatable && error.is_retryable();
                (!may_succeed).then_some(Err(error))
            }
        };
        Box::pin(async move {
            let engine = HttpEngine { error_map: engine.noticing_no_route(), ..engine.clone() };
            match engine.routes().create_executions(&CreateExecutionsRequest { executions }).await {
                Ok(items) if items.0.len() == count => items.0.into_iter().map(answer).collect(),
                Ok(_) => vec![Some(Err(unreadable("not one answer for each execution"))); count],
                Err(error) if is_refused_unread(&error) => {
                    engine.merger.iter().filter(|_| error == NO_ROUTE).for_each(|merger| merger.bulks.pause());
                    vec![None; count]
                }
                Err(error) => vec![Some(Err(error)); count],
            }
        })
    }
}

impl Mergeable for SendToActor {
    type Answer = SentToActor;

    const OP: &'static str = "send_to_actor";

    fn size(&self) -> (usize, usize) {
        let values = self.items.iter().flat_map(|item| item.payload.iter().chain(&item.policy));
        (self.items.len(), self.items.len() * FRAME_BYTES + values.map(|json| json.bytes().len()).sum::<usize>())
    }

    /// A tell must not wait for the results of others.
    fn goes_with(&self, other: &Self) -> bool {
        (&self.name, &self.namespace, self.wait_ms) == (&other.name, &other.namespace, other.wait_ms)
    }

    fn send(engine: &HttpEngine, calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>> {
        let counts: Vec<_> = calls.iter().map(|call| call.items.len()).collect();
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
            match engine.post_alone(&common).await {
                Ok(sent) => {
                    let mut items = sent.items.into_iter();
                    counts.into_iter().map(|count| Some(Ok(items.by_ref().take(count).collect()))).collect()
                }
                Err(error) if is_refused_unread(&error) => {
                    tracing::debug!(%error, "sends to several keys were refused; each goes alone for a while");
                    engine.merger.iter().for_each(|merger| merger.item_keys.pause());
                    vec![None; counts.len()]
                }
                Err(error) => vec![Some(Err(error)); counts.len()],
            }
        })
    }
}

impl HttpEngine {
    /// Merges concurrent calls of `Routes::submit`, and concurrent sends whose messages have idempotency keys.
    #[doc(hidden)]
    pub fn merging(self) -> Self {
        // A request of sends stays open until their results come, so one slow actor must not take all.
        let merger = Merger {
            creates: Queue::new(1),
            sends: Queue::new(16),
            bulks: Availability::default(),
            item_keys: Availability::default(),
        };
        Self { merger: Some(Arc::new(merger)), ..self }
    }

    pub(super) async fn create_merged(
        &self,
        request: &CreateExecutionRequest,
        alone: BoxFuture<'_, EngineResult<CreateExecutionAnswer>>,
    ) -> EngineResult<CreateExecutionAnswer> {
        match self.merger.as_ref().filter(|merger| merger.bulks.is_open()) {
            Some(merger) => merger.creates.call(self, request.clone(), alone).await,
            None => alone.await,
        }
    }

    pub(super) async fn send_merged(&self, args: &SendToActor) -> EngineResult<SentToActor> {
        let alone = Box::pin(self.post_alone(args));
        match self.merger.as_ref().filter(|merger| merger.item_keys.is_open()) {
            Some(merger) => merger.sends.call(self, args.clone(), alone).await,
            None => alone.await,
        }
    }
}
