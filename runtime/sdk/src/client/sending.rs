//! Builds a client's message to a durable actor, and sends it until the outcome is known.
//!
//! Every message gets an idempotency key, so a request can be repeated without running the method twice. Messages pass
//! through the client's outbox, a queue for each actor that keeps them in order and sends them in batches.

use super::asked::{AskError, Asked, Sent};
use super::codec::recheck_payload;
use super::outbox::{Destination, is_temporary};
use super::overload::ClockTimer;
use super::target::{Letter, Target};
use super::warnings::judge_duplicate;
use crate::codec::Role;
use crate::durable::check_send;
use crate::steps::Child;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::retry::{is_overload, resend_refused};
use leasehold_contract::{ActorMessage, EngineError, EngineResult, SendToActor, SentMessage};
use leasehold_core::trace::TraceContext;
use serde::de::DeserializeOwned;
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// The time that the request of an ask waits for its result. A longer wait would delay later sends to the same actor.
const RESULT_WAIT_MAX: Duration = Duration::from_millis(100);

/// The time for which the engine remembers an idempotency key that the client has generated: one hour.
const GENERATED_KEY_TTL_MS: u64 = 3_600_000;

/// The time for which a request is repeated during an outage.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// The pause before a retry equals the time since the first try, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The method of `ActorHandle` that created a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Tell,
    Submit,
    Ask,
}

/// A message to a durable actor with its options, before it is sent.
pub(super) struct Unsent {
    pub target: Arc<dyn Target>,
    pub to: Destination,
    pub verb: Verb,
    pub message: ActorMessage,
    /// The argument and the options, which are the same as those of a child task.
    pub child: Child,
    /// True if a duplicate with other content is an error, and not only a warning.
    pub refuses_different: bool,
    pub timeout: Duration,
    /// The caller's source location, for the error if an actor's method misuses the client.
    pub line: &'static Location<'static>,
}

/// A message to a durable actor. Set its options, and then await it.
///
/// One client's messages to an actor keep the order of their first polls, also in `join_all`.
/// From its first poll on, dropping the future does not stop the message.
#[must_use = "a message does nothing until it is awaited"]
pub struct Sending<T> {
    /// The message and its options, until the first poll takes them.
    unsent: Option<Unsent>,
    /// Turns the message into the future that sends it.
    start: fn(Unsent) -> BoxFuture<'static, T>,
    /// That future. Until the first poll it is a placeholder that never ends.
    running: BoxFuture<'static, T>,
}

impl<T: Send + 'static> Sending<T> {
    pub(super) fn new(unsent: Unsent, start: fn(Unsent) -> BoxFuture<'static, T>) -> Self {
        let unsent = Unsent { child: unsent.child.traced(), ..unsent };
        Self { unsent: Some(unsent), start, running: std::future::pending().boxed() }
    }

    /// Sets an idempotency key. A later message to this actor and method with the same key does not run, and gets the
    /// first message's outcome.
    ///
    /// Such a duplicate is logged if its content differs; see [`Self::refuse_different`].
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        if let Some(unsent) = &mut self.unsent {
            unsent.message.idempotency_key = Some(key.into());
        }
        self
    }

    /// Fails with `idempotency_conflict` if a duplicate has another argument, lane or policy.
    pub fn refuse_different(mut self) -> Self {
        self.unsent = self.unsent.map(|unsent| Unsent { refuses_different: true, ..unsent });
        self
    }

    /// Sets options of this message, after those of its actor and its method.
    pub fn options(mut self, options: impl FnOnce(Child) -> Child) -> Self {
        self.unsent = self.unsent.map(|unsent| Unsent { child: options(unsent.child), ..unsent });
        self
    }

    /// Sets the trace context of the sender. The method extracts it as [`Trace`](crate::Trace).
    pub fn trace(self, trace: &TraceContext) -> Self {
        self.options(|child| child.with_member("trace_context", serde_json::json!(trace)))
    }
}

impl<O> Sending<Result<O, AskError>> {
    /// Sets the longest wait for the result; the default is 60 s. A timeout cancels nothing.
    ///
    /// It never cuts the sending short, which is repeated for 30 s during an outage.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.unsent = self.unsent.map(|unsent| Unsent { timeout, ..unsent });
        self
    }
}

impl<T> Future for Sending<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        if let Some(unsent) = self.unsent.take() {
            self.running = (self.start)(unsent);
        }
        self.running.as_mut().poll(cx)
    }
}

impl<T> std::fmt::Debug for Sending<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sending").finish_non_exhaustive()
    }
}

impl Unsent {
    /// Sends the message and waits for its result. The time for sending counts toward the timeout.
    pub async fn ask<O: DeserializeOwned>(self) -> Result<O, AskError> {
        let target = self.target.clone();
        let timeout = self.timeout;
        let began = target.clock().monotonic();
        let asked = self.submit().await?;
        asked.result(timeout.saturating_sub(target.clock().monotonic().saturating_sub(began))).await
    }

    pub async fn submit<O>(self) -> EngineResult<Asked<O>> {
        Ok(Asked::new(self.target.clone(), self.send().await?))
    }

    /// Queues the message in the outbox, waits until it is stored, and checks whether a duplicate differs.
    async fn send(self) -> EngineResult<Sent> {
        let Self { target, to, verb, mut message, mut child, refuses_different, timeout, line } = self;
        // This fails if an actor's method sends through a client, where it should use `Me::tell` or `Steps::ask`.
        check_send(line, (verb == Verb::Ask).then_some((to.namespace.as_ref(), &*to.name, &*to.key)))?;
        // If a live actor sends the message, its stored state must be durable first.
        super::target::after_stored_state().await?;

        // Every message gets an idempotency key, so that `deliver` can safely retry it.
        if let Some(mailbox) = child.queueing.mailbox.take() {
            message.on_failure = mailbox.on_failure;
            message.idempotency_key = message.idempotency_key.or(mailbox.idempotency_key);
        }
        let has_own_key = message.idempotency_key.is_some();
        if !has_own_key {
            message.idempotency_key = Some(target.entropy().uuid().simple().to_string());
            child = child.with_member("dedup_window_ms", GENERATED_KEY_TTL_MS);
        }

        // Copy the argument and the options into the message.
        let request = *child.into_request(target.codec()).map_err(EngineError::invalid_input)?;
        let bytes = request.size();
        let payload = request.payload.as_ref().map_or_default(|json| json.bytes().clone());
        message.ask = verb != Verb::Tell;
        message.payload = request.payload;
        message.policy = request.policy;
        message.lane_id = request.lane_id;
        message.priority = request.priority;
        message.tags = request.tags;
        message.execution_deadline_at = request.execution_deadline_at;

        // The outbox calls `send` with each batch of messages for this actor.
        let sender = target.clone();
        let args = SendToActor::new(&to.name, &to.key).in_namespace(to.namespace.clone());
        let send = move |letters| deliver(sender.clone(), args.clone(), letters).boxed();
        let letter = Letter { message, result_timeout: (verb == Verb::Ask).then_some(timeout) };
        let sent = target.outboxes().messages.push(to, letter, bytes, send).await?;

        // A duplicate under a generated key comes from the client's own retry, so it is not reported.
        let is_repeat = has_own_key && sent.duplicate;
        if is_repeat {
            let differs = recheck_payload(&*target, sent.execution_id, &payload, sent.differs.clone()).await;
            judge_duplicate(sent.execution_id, &differs.join(", "), refuses_different)?;
        }
        Ok(Sent { message: sent, is_repeat })
    }
}

/// Encodes a batch of messages and sends it, with retries during an outage. Each message has an idempotency key, so the
/// whole batch can be repeated.
async fn deliver(
    target: Arc<dyn Target>,
    mut args: SendToActor,
    letters: Vec<Letter>,
) -> Vec<EngineResult<SentMessage>> {
    // If the batch has an ask, the request waits briefly, so that a fast method's result comes with the response.
    args.wait_ms = letters
        .iter()
        .filter_map(|letter| letter.result_timeout)
        .min()
        .map(|least| least.min(RESULT_WAIT_MAX).as_millis() as u64);
    args.items = letters.into_iter().map(|letter| letter.message).collect();
    let count = args.items.len();

    // Encode the payloads, and upload the large ones.
    let mut encoder = target.codec().encoder(target.engine(), || ()).parallel();
    for item in &mut args.items {
        let role = Role::Payload(item.idempotency_key.as_deref().unwrap_or_default());
        if let Err(error) = encoder.json(&mut item.payload, role).await {
            return vec![Err(error); count];
        }
    }
    if let Err(error) = encoder.flush().await {
        return vec![Err(error); count];
    }

    // Send the batch until each message has a definite result, or `RETRY_MAX` has passed.
    let clock = target.clock();
    let began = clock.monotonic();
    let mut is_retry = false;
    loop {
        let mut items = send_once(&*target, args.clone()).await;
        let resend = |refused| {
            let mut rest = args.clone();
            rest.items = refused;
            send_once(&*target, rest).map(Ok)
        };
        resend_refused(&ClockTimer(clock), target.overload_limit(), &args.items, &mut items, is_overload, resend).await;

        // If the engine is still overloaded, the caller gets that error, unless an earlier try may have stored the
        // message.
        let is_unresolved =
            |error: &EngineError| is_temporary(error) && (is_retry || error.code() != "resource_exhausted");
        if !items.iter().any(|item| item.as_ref().is_err_and(is_unresolved)) {
            return items;
        }

        let elapsed = clock.monotonic().saturating_sub(began);
        if elapsed >= RETRY_MAX {
            for error in items.iter_mut().filter_map(|item| item.as_mut().err()).filter(|error| is_unresolved(error)) {
                tracing::warn!(
                    actor = args.name,
                    key = args.key,
                    %error,
                    "stopped retrying a message to an actor; the message may or may not have been stored"
                );
                *error = EngineError::OutcomeUnknown { op: "send_to_actor" };
            }
            return items;
        }
        is_retry = true;
        clock.sleep(elapsed.clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

/// Sends one request, and returns a result for each message.
async fn send_once(target: &dyn Target, args: SendToActor) -> Vec<EngineResult<SentMessage>> {
    let count = args.items.len();
    target.engine().send_to_actor(args).await.map_or_else(|error| vec![Err(error); count], |sent| sent.items)
}
