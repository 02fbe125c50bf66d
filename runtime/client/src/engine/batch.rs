//! Combines a worker's concurrent calls into one request.
//!
//! 1. A caller *offers* its call to the [`Batcher`]'s queue. The first call in an empty queue spawns
//!    [`Batcher::flush`].
//! 2. That task [waits briefly](super::gather) for more calls, and divides the queue into batches.
//! 3. Each batch goes to the [exchange](super::exchange) if it has a completion or a poll, and otherwise to
//!    `/v1/batch`.
//! 4. Each caller receives a [`Sent`]: its response, or the instruction to send the call on its own route.
//!
//! A call uses its own route if it is alone or large, or if the server has rejected the batch, as an older server does.
//! A lone completion or poll still tries the exchange first.

use super::HttpEngine;
use super::availability::{Availability, REFUSED_PAUSE};
use super::gather::gather;
use crate::call::Call;
use hyper::Method;
use leasehold_contract::{Assignment, CompleteExecution, EngineError, EngineResult, FinishMessages, WriteSteps};
use leasehold_core::ids::RequestId;
use leasehold_wire::{
    BATCH_MAX, BATCH_PATH, BatchCall, CompleteRequest, ItemError, PollTasksRequest, PrefetchingPoll, unreadable,
};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

/// The maximum size of the results, reasons and steps in a batch. It keeps the body below the 1 MiB that many proxies
/// allow.
pub(super) const BYTES_MAX: usize = 256 << 10;

/// While this many requests are in flight, new calls collect in the queue.
const REQUESTS_MAX: usize = 4;

/// Extra time for a request with a poll, which the server may spend on claiming. Giving up earlier would lose the
/// claimed tasks.
const POLL_TIME: Duration = Duration::from_secs(1);

/// The request or the answer of a batch.
#[derive(Serialize, Deserialize)]
pub(super) struct Batch<T> {
    pub items: Vec<T>,
}

/// One call of a batch.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Item {
    Call(BatchCall),
    Complete {
        #[serde(serialize_with = "as_request")]
        complete: CompleteExecution,
    },
    Poll {
        poll_tasks: PrefetchingPoll,
    },
    Steps {
        write_steps: Arc<WriteSteps>,
    },
    Finish {
        finish_messages: Arc<FinishMessages>,
    },
}

impl Item {
    pub const fn poll(&self) -> Option<&PollTasksRequest> {
        if let Self::Poll { poll_tasks } = self { Some(&poll_tasks.request) } else { None }
    }
}

/// Returns true if the server looks the poll up, so that it claims only once when it is sent twice.
pub(super) fn is_repeatable(poll: &PollTasksRequest) -> bool {
    poll.request_id.as_deref().and_then(|id| RequestId::parse(id).ok()).is_some_and(RequestId::may_be_repeat)
}

fn as_request<S: Serializer>(args: &CompleteExecution, to: S) -> Result<S::Ok, S::Error> {
    CompleteRequest { execution_id: Some(args.execution_id.to_string()), ..args.clone().into() }.serialize(to)
}

/// The JSON response to one call. Only the caller knows the type of `answer`.
#[derive(Clone, Deserialize)]
pub(super) struct Outcome {
    pub outcome: String,
    pub answer: Box<RawValue>,
}

/// The response to one call in a batch or an exchange.
#[derive(Clone)]
pub(super) enum Answered {
    Json(Outcome),
    /// A successful completion, in the exchange's compact form.
    Completed,
    /// A poll's tasks, in the exchange's compact form.
    Polled(Vec<Assignment>),
}

impl Answered {
    /// Reads an answer in JSON.
    pub fn read<A: DeserializeOwned>(self, op: &'static str) -> EngineResult<A> {
        // The parser's message would repeat values.
        let garbled = || unreadable(format!("unexpected format for {op}"));
        let Self::Json(Outcome { outcome, answer }) = self else { return Err(garbled()) };
        if outcome == "refused" {
            return Err(serde_json::from_str::<ItemError>(answer.get()).map_err(|_| garbled())?.into_error(op));
        }
        serde_json::from_slice(answer.get().as_bytes()).map_err(|_| garbled())
    }
}

/// Queues the calls that have not been sent yet.
pub(super) struct Batcher {
    queue: Mutex<Queue>,
    /// Has a permit for each of the [`REQUESTS_MAX`] requests.
    requests: Arc<Semaphore>,
    pub exchange: Availability,
    pub prefetch: Availability,
}

#[derive(Default)]
struct Queue {
    calls: Vec<Pending>,
    /// Batching is off until this time, because the server has rejected a batch.
    paused_until: Option<Instant>,
}

struct Pending {
    call: Item,
    bytes: usize,
    reply: oneshot::Sender<Sent>,
}

/// The result of offering a call.
pub(super) enum Sent {
    /// A batch carried it.
    Together(EngineResult<Answered>),
    /// The caller must send the call itself. It holds the permit until then, so that its request counts as in flight.
    Alone(Option<OwnedSemaphorePermit>),
}

impl Batcher {
    /// Waits for the calls that are about to arrive, and then sends the whole queue.
    async fn flush(self: Arc<Self>, engine: HttpEngine) {
        let mut permit = gather(&self.requests, BATCH_MAX, &|| self.queue.lock().calls.len()).await;
        let mut calls = std::mem::take(&mut self.queue.lock().calls);
        calls.retain(|pending| !pending.reply.is_closed());
        while !calls.is_empty() {
            let batch = calls.drain(..count_fitting(&calls)).collect();
            tokio::spawn(self.clone().send(engine.clone(), batch, permit.take()));
        }
    }

    /// Sends one batch, and passes each response to its caller. Errors of `reply.send` are ignored, because they only
    /// mean that a caller has left.
    async fn send(self: Arc<Self>, engine: HttpEngine, batch: Vec<Pending>, permit: Option<OwnedSemaphorePermit>) {
        let (items, mut replies): (Vec<_>, Vec<_>) = batch.into_iter().map(|one| (one.call, one.reply)).unzip();
        if replies.len() == 1 {
            return drop(replies.remove(0).send(Sent::Alone(permit)));
        }

        let answers = match engine.send_together(items).await {
            Ok(answers) if answers.len() == replies.len() => answers.into_iter().map(Ok).collect(),
            Ok(_) => vec![Err(unreadable("expected one result for each call in the batch")); replies.len()],
            Err(error) if error.is_retryable() => vec![Err(error); replies.len()],
            Err(error) => {
                tracing::debug!(%error, "the server rejected a batch; temporarily sending calls individually");
                self.queue.lock().paused_until = Some(Instant::now() + REFUSED_PAUSE);
                for reply in replies {
                    drop(reply.send(Sent::Alone(None)));
                }
                return;
            }
        };

        for (reply, answer) in replies.into_iter().zip(answers) {
            drop(reply.send(Sent::Together(answer)));
        }
    }
}

/// Leaves out the calls, which hold users' data.
impl std::fmt::Debug for Batcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Batcher").finish_non_exhaustive()
    }
}

/// Counts the leading calls that fit into one batch.
fn count_fitting(calls: &[Pending]) -> usize {
    let mut bytes = 0;
    let mut polls = 0;
    let fits = |pending: &&Pending| {
        bytes += pending.bytes;
        polls += usize::from(pending.call.poll().is_some());
        bytes <= BYTES_MAX && polls <= 1
    };
    calls.iter().take(BATCH_MAX).take_while(fits).count()
}

impl HttpEngine {
    /// Merges calls of `complete_execution`, `fail_execution`, `renew_lease`, `write_steps`, `finish_messages` and
    /// polls into few requests.
    ///
    /// Only a poll that does not wait is merged. If its future is dropped, the leases that it took lapse.
    pub fn batching(self) -> Self {
        let batcher = Batcher {
            queue: Mutex::default(),
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
            exchange: Availability::default(),
            prefetch: Availability::default(),
        };
        Self { batcher: Some(Arc::new(batcher)), ..self }
    }

    /// Builds the request for these calls, without its body. Its deadline and retries must suit all of them.
    pub(super) fn batch_call(&self, op: &'static str, path: &str, items: &[Item]) -> Call {
        let renews = items.iter().any(|item| matches!(item, Item::Call(BatchCall::Renew(_))));
        let call = Call::route(op, Method::POST, path, &[]).within(self.renewal_deadline.filter(|_| renews));

        // Calls other than polls carry a fence, which makes them safe to retry.
        let Some(poll) = items.iter().find_map(Item::poll) else { return call.repeatable(true) };
        let wait = Duration::from_millis(poll.max_wait_ms.unwrap_or(0));
        call.repeatable(is_repeatable(poll)).waiting(wait.max(POLL_TIME))
    }

    /// Sends calls in one request: to the exchange if possible, and otherwise to `/v1/batch`.
    pub(super) async fn send_together(&self, items: Vec<Item>) -> EngineResult<Vec<Answered>> {
        if let Some(answers) = self.exchange("batch", &items).await? {
            return Ok(answers);
        }
        let call = self.batch_call("batch", BATCH_PATH, &items).json(&Batch { items });
        Ok(self.call::<Batch<Outcome>>(call).await?.items.into_iter().map(Answered::Json).collect())
    }

    /// Like [`Self::offer`], for a completion or a poll. If the call is left alone, it tries the exchange before its
    /// own route.
    pub(super) async fn offer_compact(&self, op: &'static str, bytes: Option<usize>, call: impl Fn() -> Item) -> Sent {
        match self.offer(op, bytes, &call).await {
            Sent::Alone(permit) if self.batcher.is_some() => {
                let answer = Box::pin(self.exchange(op, &[call()])).await.map(|answers| answers?.pop());
                answer.transpose().map_or(Sent::Alone(permit), Sent::Together)
            }
            sent => sent,
        }
    }

    /// Queues a call for the next batch, and waits for the outcome. `bytes` is the size of its result, reason or steps,
    /// or `None` if the call must not join a batch.
    async fn offer(&self, op: &'static str, bytes: Option<usize>, call: impl FnOnce() -> Item) -> Sent {
        let (Some(batcher), Some(bytes @ ..=BYTES_MAX)) = (&self.batcher, bytes) else { return Sent::Alone(None) };
        let (reply, sent) = oneshot::channel();
        let call = call();
        {
            let mut queue = batcher.queue.lock();
            if queue.paused_until.is_some_and(|until| Instant::now() < until) {
                return Sent::Alone(None);
            }
            if queue.calls.is_empty() {
                tokio::spawn(batcher.clone().flush(self.clone()));
            }
            queue.calls.push(Pending { call, bytes, reply });
        }
        sent.await.unwrap_or(Sent::Together(Err(EngineError::OutcomeUnknown { op })))
    }

    /// Sends a call in a batch and reads its answer, or else awaits `alone`.
    pub(super) async fn batched<A: DeserializeOwned>(
        &self,
        op: &'static str,
        bytes: Option<usize>,
        call: impl FnOnce() -> Item,
        alone: impl Future<Output = EngineResult<A>>,
    ) -> EngineResult<A> {
        match self.offer(op, bytes, call).await {
            Sent::Together(answered) => answered?.read(op),
            Sent::Alone(_permit) => alone.await,
        }
    }
}
