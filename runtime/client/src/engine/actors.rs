//! Sends messages to durable actors, finishes their messages, and requests read tokens for them.

use super::batch::Item;
use super::{HttpEngine, is_key};
use crate::call::Call;
use crate::overload::{TokioTimer, is_busy};
use hyper::Method;
use leasehold_contract::retry::resend_refused;
use leasehold_contract::{
    EngineResult, FinishMessages, FinishedMessage, MessagesFinished, ReadActor, SEND_WAIT_MS_MAX, SendToActor,
    SentToActor,
};
use leasehold_wire::{
    ACTOR_TOKEN_PATH, ActorTokenAnswer, ActorTokenRequest, SendToActorAnswer, SentItem, millis, unreadable,
};
use std::sync::Arc;
use std::time::Duration;

/// The approximate size of the JSON of an outcome, a tell or a reminder, without its variable-length fields.
const JSON_OVERHEAD_BYTES: usize = 128;

impl HttpEngine {
    /// Returns a token with which a browser reads and watches some top-level `fields` of a state, or all with `*`.
    ///
    /// It lasts 15 minutes by default, and a day at most. The call needs the scope `payloads`.
    pub async fn actor_token(
        &self,
        actor: &ReadActor,
        fields: Vec<String>,
        ttl: Option<Duration>,
    ) -> EngineResult<ActorTokenAnswer> {
        let namespace = super::text(actor.namespace.as_ref());
        let request = ActorTokenRequest { key: Some(actor.key.clone()), namespace, fields, ttl_ms: ttl.map(millis) };
        let call = Call::route("issue_actor_token", Method::POST, ACTOR_TOKEN_PATH, &[&actor.name]).reading();
        self.call(call.json(&request)).await
    }

    /// Sends messages in a request of their own, and resends those that a busy node has rejected.
    pub(super) async fn post_unmerged(&self, args: &SendToActor) -> EngineResult<SentToActor> {
        let (engine, failures) = &self.recording_failures();
        let mut sent = engine.post_once(args).await?;

        let resend = |items| {
            let mut rest = args.clone();
            rest.items = items;
            async move { Ok(engine.post_once(&rest).await?.items) }
        };
        let limit = self.times.overload_limit();
        resend_refused(&TokioTimer::default(), limit, &args.items, &mut sent.items, is_busy, resend).await;

        // If an earlier try may have stored a message, report an unknown outcome instead of a retryable error.
        for item in &mut sent.items {
            failures.correct(item);
        }
        Ok(sent)
    }

    async fn post_once(&self, args: &SendToActor) -> EngineResult<SentToActor> {
        let wait = Duration::from_millis(args.wait_ms.unwrap_or(0).min(SEND_WAIT_MS_MAX));
        let call = call!(send_to_actor, args.name).repeatable(has_keys(args)).waiting(wait);
        let answer: SendToActorAnswer = self.call(call.json(args)).await?;
        if answer.items.len() != args.items.len() {
            return Err(unreadable("expected one result for each message"));
        }
        Ok(answer.items.into_iter().map(SentItem::into_result).collect())
    }
}

/// Sends messages. They can share a request with other calls only if they all have idempotency keys.
pub(super) async fn send_to_actor(engine: &HttpEngine, args: SendToActor) -> EngineResult<SentToActor> {
    if has_keys(&args) { engine.send_merged(&args).await } else { engine.post_unmerged(&args).await }
}

pub(super) async fn finish_messages(engine: &HttpEngine, args: FinishMessages) -> EngineResult<MessagesFinished> {
    let bytes = args.state.iter().map(|state| state.bytes().len()).chain(args.messages.iter().map(size)).sum();
    let args = Arc::new(args);
    let alone = async { engine.call(call!(finish_messages, args.execution_id).json(&*args)).await };
    engine.batched("finish_messages", Some(bytes), || Item::FinishMessages(args.clone()), alone).await
}

/// Returns true if all messages have idempotency keys, so that a retry stores none of them twice.
fn has_keys(args: &SendToActor) -> bool {
    args.items.iter().all(|item| is_key(item.idempotency_key.as_deref()))
}

/// Estimates the size of a message's outcome in a request.
fn size(message: &FinishedMessage) -> usize {
    let result = message.result.as_ref().map_or(0, |result| result.bytes().len());
    let reason = message.rejected.as_ref().map_or(0, |rejection| rejection.reason.len() + rejection.category.len());
    JSON_OVERHEAD_BYTES
        + result
        + reason
        + message.requests().map(|request| JSON_OVERHEAD_BYTES + request.size()).sum::<usize>()
}
