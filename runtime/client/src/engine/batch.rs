//! Combines a worker's concurrent calls into one request.
//!
//! 1. A caller offers its call to the [`Batcher`]'s queue. The first call in an empty queue spawns [`Batcher::flush`].
//! 2. That task [waits briefly](super::gather) for more calls, and divides the queue into batches.
//! 3. Each batch goes to the [exchange](super::exchange).
//! 4. Each caller receives a [`Sent`]: its response, or the instruction to send the call by itself.
//!
//! A call goes by itself if it is alone or large, or if the content of its batch was rejected. A completion or a poll
//! then still uses the exchange, for its compact form. Any other call uses its own route.

use super::HttpEngine;
use super::gather::gather;
use crate::call::Call;
use hyper::Method;
use leasehold_contract::{CompleteExecution, EngineError, EngineResult, FinishMessages, Task, WriteSteps};
use leasehold_core::ids::RequestId;
use leasehold_wire::{
    BATCH_MAX, BatchPoll, CompleteRequest, FailRequest, ItemError, PollTasksRequest, RenewRequest, unreadable,
};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The maximum size of the results, reasons and steps in a batch. It keeps the body below the 1 MiB that many proxies
/// allow.
pub(super) const BYTES_MAX: usize = 256 << 10;

/// While this many requests are in flight, new calls collect in the queue.
const REQUESTS_MAX: usize = 4;

/// Extra time for a request with a poll, which the server may spend on claiming. Giving up earlier would lose the
/// claimed tasks.
const POLL_TIME: Duration = Duration::from_secs(1);

/// One call of a batch.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Item {
    #[serde(serialize_with = "as_request")]
    Complete(CompleteExecution),
    Fail(FailRequest),
    Renew(RenewRequest),
    PollTasks(BatchPoll),
    WriteSteps(Arc<WriteSteps>),
    FinishMessages(Arc<FinishMessages>),
}

impl Item {
    pub const fn poll(&self) -> Option<&PollTasksRequest> {
        if let Self::PollTasks(poll) = self { Some(&poll.request) } else { None }
    }
}

/// Returns true if the poll is safe to send again: the server looks its request id up, and so claims only once.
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

/// The response to one call of a batch.
#[derive(Clone)]
pub(super) enum Answered {
    Json(Outcome),
    /// A successful completion, in the exchange's compact form.
    Completed,
    /// A poll's tasks, in the exchange's compact form.
    Polled(Vec<Task>),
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
    queue: Mutex<Vec<Pending>>,
    /// Has a permit for each of the [`REQUESTS_MAX`] requests.
    requests: Arc<Semaphore>,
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
        let mut permit = gather(&self.requests, BATCH_MAX, &|| self.queue.lock().len()).await;
        let mut calls = std::mem::take(&mut *self.queue.lock());
        calls.retain(|pending| !pending.reply.is_closed());
        while !calls.is_empty() {
            let batch = calls.drain(..count_fitting(&calls)).collect();
            tokio::spawn(Self::send(engine.clone(), batch, permit.take()));
        }
    }

    /// Sends one batch, and passes each response to its caller. Errors of `reply.send` are ignored, because they only
    /// mean that a caller has left.
    async fn send(engine: HttpEngine, batch: Vec<Pending>, permit: Option<OwnedSemaphorePermit>) {
        let (items, mut replies): (Vec<_>, Vec<_>) = batch.into_iter().map(|one| (one.call, one.reply)).unzip();
        if replies.len() == 1 {
            return drop(replies.remove(0).send(Sent::Alone(permit)));
        }

        let answers = match engine.exchange("batch", &items).await {
            Ok(answers) => answers.into_iter().map(Ok).collect(),
            // The whole batch was rejected, perhaps by a proxy. Send each call alone, so that it gets its own result.
            // The calls' fences make it safe to send them again.
            Err(error) if !error.is_retryable() => {
                tracing::debug!(%error, "the server rejected a batch; sending its calls individually");
                for reply in replies {
                    drop(reply.send(Sent::Alone(None)));
                }
                return;
            }
            Err(error) => vec![Err(error); replies.len()],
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
        let batcher = Batcher { queue: Mutex::default(), requests: Arc::new(Semaphore::new(REQUESTS_MAX)) };
        Self { batcher: Some(Arc::new(batcher)), ..self }
    }

    pub(super) const fn is_batching(&self) -> bool {
        self.batcher.is_some()
    }

    /// Builds the request for these calls, without its body. Its deadline and retries must suit all of them.
    pub(super) fn batch_call(&self, op: &'static str, path: &str, items: &[Item]) -> Call {
        let renews = items.iter().any(|item| matches!(item, Item::Renew(_)));
        let call = Call::route(op, Method::POST, path, &[]).within(self.renewal_deadline.filter(|_| renews));

        // Calls other than polls carry a fence, which makes them safe to retry.
        let Some(poll) = items.iter().find_map(Item::poll) else { return call.repeatable(true) };
        let wait = Duration::from_millis(poll.max_wait_ms.unwrap_or(0));
        call.repeatable(is_repeatable(poll)).waiting(wait.max(POLL_TIME))
    }

    /// Sends a completion or a poll to the exchange: in a batch if it can join one, and otherwise by itself.
    pub(super) async fn exchanged(
        &self,
        op: &'static str,
        bytes: Option<usize>,
        call: impl Fn() -> Item,
    ) -> EngineResult<Answered> {
        match self.offer(op, bytes, &call).await {
            Sent::Together(answered) => answered,
            Sent::Alone(_permit) => Ok(Box::pin(self.exchange(op, &[call()])).await?.remove(0)),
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
            if queue.is_empty() {
                tokio::spawn(batcher.clone().flush(self.clone()));
            }
            queue.push(Pending { call, bytes, reply });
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
