//! Defines [`Target`], through which a `Client` reaches its engine, and the helpers that both implementations share.
//!
//! `local.rs` implements it for an engine in this process, and `remote.rs` for a server.

use super::draft::{Draft, FlowDraft};
use super::outbox::Outbox;
use super::outcome::{Created, Outcome, SubmittedFlow};
use crate::codec::Codec;
use async_trait::async_trait;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::{
    ActorMessage, CreateExecution, DeliverSignal, Engine, EngineError, EngineResult, SentMessage, SignalOutcome,
};
use leasehold_core::ids::ExecutionId;
use std::sync::Arc;
use std::time::Duration;

/// The shortest pause before a wait for a result is repeated after a retryable error.
const WAIT_PAUSE: Duration = Duration::from_millis(50);

/// Keeps `Duration::MAX` within the range of a clock.
const WAIT_MAX: Duration = Duration::from_secs(u32::MAX as u64);

/// A message to a durable actor, as it waits in the outbox.
pub(super) struct Letter {
    pub message: ActorMessage,
    /// The time that the sender waits for the result. Only an ask waits.
    pub result_timeout: Option<Duration>,
}

/// The sends of one client that keep their order.
#[derive(Default)]
pub(super) struct Outboxes {
    pub messages: Outbox<Letter, SentMessage>,
    pub tasks: Outbox<Draft, Created>,
}

/// The engine to which a builder sends. It chooses the ids and supplies the time.
#[async_trait]
pub(super) trait Target: std::fmt::Debug + Send + Sync {
    fn engine(&self) -> &dyn Engine;

    fn codec(&self) -> &Codec;

    /// Returns a target for the same engine with another codec.
    fn with_codec(&self, codec: Codec) -> Arc<dyn Target>;

    fn clock(&self) -> &dyn Clock;

    fn entropy(&self) -> &dyn Entropy;

    fn outboxes(&self) -> &Outboxes;

    /// Returns the engine if it is in this process.
    #[cfg(feature = "engine")]
    fn local(&self) -> Option<&Arc<leasehold_actors::EngineHandle>> {
        None
    }

    /// Returns the addresses and the engine of a server.
    #[cfg(feature = "remote")]
    fn server(&self) -> Option<(&crate::remote::Addresses, &leasehold_client::HttpEngine)> {
        None
    }

    /// Returns how long the SDK retries a refusal for overload. It is zero if the engine does that itself.
    fn overload_limit(&self) -> Duration;

    /// Encodes and sends one submission.
    async fn create(&self, submission: Draft) -> EngineResult<Created>;

    /// Returns the arguments with their id, for the store's inbox, and the store's number of flow partitions.
    async fn place_in_inbox(&self, submission: Draft) -> EngineResult<(CreateExecution, u16)>;

    /// Returns an answer for each submission, in order.
    async fn create_batch(&self, submissions: Vec<Draft>) -> Vec<EngineResult<Created>>;

    async fn submit_flow(&self, flow: FlowDraft) -> EngineResult<SubmittedFlow>;

    /// Delivers a signal. `is_new` promises that the signal's id was never sent, so the engine need not look it up.
    async fn signal(&self, args: DeliverSignal, is_new: bool) -> EngineResult<SignalOutcome>;

    /// Waits for an execution to end. Returns `None` if it has not ended within `max`.
    async fn outcome(&self, id: ExecutionId, max: Duration) -> EngineResult<Option<Outcome>>;
}

/// Separates the valid items of a batch from the invalid ones. The second list has one entry for each item: its error,
/// or `Ok` if it is in the first list.
pub(super) fn sendable<T>(items: impl Iterator<Item = EngineResult<T>>) -> (Vec<T>, Vec<EngineResult<()>>) {
    let mut sent = Vec::with_capacity(items.size_hint().0);
    let places = items.map(|item| item.map(|item| sent.push(item))).collect();
    (sent, places)
}

/// Merges the replies with the errors from [`sendable`], in the order of the original batch.
pub(super) fn in_order(
    places: Vec<EngineResult<()>>,
    mut replies: impl Iterator<Item = EngineResult<Created>>,
) -> Vec<EngineResult<Created>> {
    let mut next = || replies.next().unwrap_or(Err(EngineError::OutcomeUnknown { op: "create_executions" }));
    places.into_iter().map(|place| place.and_then(|()| next())).collect()
}

/// If a live actor's method makes the call, waits until the actor's stored state is durable. The call could otherwise
/// act on a change that a crash then loses. For any other caller, it returns at once.
pub(super) async fn after_stored_state() -> EngineResult<()> {
    #[cfg(feature = "engine")]
    if let Some(stored) = leasehold_actors::apps::live::before_call() {
        stored.await?;
    }
    Ok(())
}

/// Waits at most `max` for an execution to end, retrying during an outage, and decodes its result.
pub(super) async fn wait(target: &dyn Target, id: ExecutionId, max: Duration) -> EngineResult<Outcome> {
    let clock = target.clock();
    let end = clock.monotonic() + max.min(WAIT_MAX);
    let elapsed_ms = u64::try_from(max.as_millis()).unwrap_or(u64::MAX);
    loop {
        match target.outcome(id, end.saturating_sub(clock.monotonic())).await {
            Ok(Some(Outcome { public_state, result })) => {
                return Ok(Outcome { public_state, result: target.codec().open_bytes(result).await? });
            }
            Ok(None) => return Err(EngineError::Timeout { op: "wait_terminal", elapsed_ms }),
            Err(error) if error.is_retryable() && clock.monotonic() < end => {
                let advice = Duration::from_millis(error.retry_after_ms().unwrap_or(0));
                clock.sleep(advice.min(end.saturating_sub(clock.monotonic())).max(WAIT_PAUSE)).await;
            }
            Err(error) => return Err(error),
        }
    }
}
