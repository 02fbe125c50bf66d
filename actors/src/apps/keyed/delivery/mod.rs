//! Takes a message to the mailbox at the owner of its key, at most once.

mod successor;
mod supervisor;

pub(crate) use successor::check_message;

use super::adapter::is_inside_actor;
use super::envelope::{Delivery, Envelope, Receipt};
use super::handover::{self, Until};
use super::kind::{Kind, full};
use super::payload::{Encoded, Payload};
use super::{ActorContext, check_name};
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::cluster::Peer;
use crate::cluster::protocol::ToActor;
use crate::engine::EngineHandle;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::partition::{Partition, PartitionFamily};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tracing::{Instrument, Span};

pub(super) const ASK: &str = "ask_actor";
const TELL: &str = "tell_actor";

/// A longer timeout counts as this one.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// The longest pause between two tries of a message.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// Identifies the error for a kind that the owner lacks. All releases send these words.
const NOT_REGISTERED: &str = "kind: the node that owns this key has not registered";

fn not_registered(kind: &str) -> EngineError {
    EngineError::invalid_input(format!(
        "{NOT_REGISTERED} {kind:?}; call actors().on on every node, and set `weight = 0` in the cluster settings of \
         a node that runs no actors, such as `leasehold serve`"
    ))
}

fn is_not_registered(error: &EngineError) -> bool {
    error.code() == "invalid_input" && error.to_string().contains(NOT_REGISTERED)
}

/// The way in which a message is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Ask,
    Tell,
    /// A tell that the actor of this epoch had accepted.
    Forward(u64),
}

impl Mode {
    const fn op(self) -> &'static str {
        if matches!(self, Self::Ask) { ASK } else { TELL }
    }

    const fn forwarded_from(self) -> Option<u64> {
        if let Self::Forward(epoch) = self { Some(epoch) } else { None }
    }
}

/// A kind and a key.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub kind: Arc<str>,
    pub key: Arc<str>,
}

impl Target {
    /// Hashes the key alone, so the actors of one key share a node. All releases must agree on this.
    fn partition(&self, engine: &EngineHandle) -> Partition {
        engine.env.options.partitions.partition_of(PartitionFamily::Flow, self.key.as_bytes())
    }

    fn span(&self, parent: Option<tracing::Id>) -> Span {
        tracing::info_span!(parent: parent, "keyed_actor", kind = &*self.kind, key = &*self.key)
    }

    /// Opens the span of a message, below the span of its sender.
    fn message_span(&self, mode: Mode) -> Span {
        let sender = Span::current();
        if mode == Mode::Ask || !is_inside_actor() {
            return self.span(sender.id());
        }

        // Actors that tell each other in a loop would otherwise build an endless chain of open spans.
        let span = self.span(None);
        span.follows_from(sender.id());
        span
    }

    /// Sends the queued tells of an epoch to the next owner, in their order.
    ///
    /// Their senders were told that they arrived, so they are retried for as long as this node runs. All but the one
    /// being sent still count toward `messages_max`.
    ///
    /// Returns the tells that the next owner cannot decode.
    ///
    /// The future is boxed because a supervisor both awaits it and is spawned by it.
    fn forward<'a>(
        &'a self,
        engine: &'a EngineHandle,
        tells: Vec<Envelope>,
        term: &'a OwnershipTerm,
    ) -> BoxFuture<'a, Vec<Envelope>> {
        async move {
            let mut lost = 0;
            let mut failure = None;
            let mut rejected = Vec::new();
            for Envelope { message, span, mut receipt } in tells {
                // The next epoch may be on this node, and takes a permit of its own.
                receipt.permit = None;
                let mut unsent = Some(message);
                let sent = self.send(engine, &mut unsent, Mode::Forward(term.epoch), TIMEOUT_MAX);
                let Err(error) = sent.instrument(span.clone()).await else {
                    receipt.accepted.settle();
                    continue;
                };

                if let Some(message) = unsent.filter(|_| error.code() == "invalid_input") {
                    receipt.permit = engine.node.kinds.get(&self.kind).and_then(|kind| kind.admit().ok());
                    rejected.push(Envelope { message, span, receipt });
                    continue;
                }
                lost += 1;
                failure = Some(error);
            }

            if let Some(error) = failure {
                let Self { kind, key } = self;
                tracing::warn!(
                    kind = &**kind,
                    key = &**key,
                    lost,
                    %error,
                    "messages did not reach a keyed actor after it moved to another node; they will not be sent \
                     again and may be lost"
                );
            }
            rejected
        }
        .boxed()
    }

    /// Leaves the message in its place if another node rejects it.
    pub async fn send(
        &self,
        engine: &EngineHandle,
        message: &mut Option<Payload>,
        mode: Mode,
        timeout: Duration,
    ) -> EngineResult<Option<Payload>> {
        check_name("kind", &self.kind)?;
        check_name("key", &self.key)?;
        let clock = &engine.env.clock;
        let timeout = timeout.min(TIMEOUT_MAX);
        let began = clock.monotonic();
        let deadline = began + timeout;

        // Holds the message while it has certainly not started.
        let unsent = &Mutex::new(message);
        let once = |peer: Option<Arc<Peer>>| async move {
            let put =
                |message| std::mem::replace(&mut **unsent.lock().unwrap_or_else(PoisonError::into_inner), message);
            let mut message = put(None);
            let answer = match peer {
                Some(peer) => self.deliver_at(&peer, &mut message, mode).await,
                None => self.deliver_here(engine, &mut message, mode).await,
            };
            put(message);
            answer
        };
        let retrying = async {
            let mut warn_after = mode.forwarded_from().map(|_| engine.env.options.command_deadline);
            loop {
                let error = match engine.router.at_owner(self.partition(engine), once).await {
                    Ok(reply) => return Ok(reply),
                    Err(error) => error,
                };

                let waited = clock.monotonic().saturating_sub(began);
                let pause = (waited / 30).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                // Stopping early gives the caller the cause, and not a timeout that leaves the outcome open.
                let last_try = (timeout / 10).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                if waited + pause + last_try >= timeout || !self.may_retry(engine, &error, mode) {
                    return Err(if is_not_registered(&error) { not_registered(&self.kind) } else { error });
                }
                if warn_after.take_if(|limit| waited >= *limit).is_some() {
                    let Self { kind, key } = self;
                    tracing::warn!(%kind, %key, %error, "an actor's messages cannot be forwarded; the node keeps retrying");
                }
                clock.sleep(pause).await;
            }
        };
        tokio::select! {
            biased;
            answer = retrying => answer,
            () = clock.sleep_until(deadline) => {
                Err(EngineError::Timeout { op: mode.op(), elapsed_ms: timeout.as_millis() as u64 })
            }
        }
    }

    fn may_retry(&self, engine: &EngineHandle, error: &EngineError, mode: Mode) -> bool {
        match error {
            // A forwarded message has no caller who could retry it.
            EngineError::ResourceExhausted { .. } | EngineError::PartitionUnavailable { .. } => {
                matches!(mode, Mode::Forward(_))
            }
            // The kind exists, so its owner is probably starting, or about to be replaced in a rollout.
            _ => is_not_registered(error) && engine.node.kinds.get(&self.kind).is_some(),
        }
    }

    async fn deliver_at(
        &self,
        peer: &Peer,
        message: &mut Option<Payload>,
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let op = mode.op();
        let request = ToActor {
            kind: self.kind.to_string(),
            key: self.key.to_string(),
            message: message.as_ref().ok_or(EngineError::OutcomeUnknown { op })?.encode()?,
            is_ask: mode == Mode::Ask,
            forwarded_from: mode.forwarded_from(),
        };
        let reply = match mode {
            Mode::Forward(_) => peer.call_once(op, &request).await?,
            Mode::Ask | Mode::Tell => peer.ask_once(op, &request).await?,
        };
        Ok(reply.map(|reply| Box::new(Encoded(reply)) as Payload))
    }

    /// Leaves the message in its place after any error that may be retried.
    async fn deliver_here(
        &self,
        engine: &EngineHandle,
        message: &mut Option<Payload>,
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let partition = self.partition(engine);
        let until = Until::Forwarded { after_epoch: mode.forwarded_from().unwrap_or(0) };
        loop {
            let term = engine.term(partition).await?;
            let kind = engine.node.kinds.get(&self.kind);
            if let Some(kind) = &kind {
                *message = message.take().map(|message| kind.convert(message)).transpose()?;
                if mode.forwarded_from().is_some() {
                    term.departure.note_forwarding(engine.env.clock.monotonic());
                }
                handover::wait(engine, &term, Some((&self.kind, &self.key)), until).await;
            }
            if engine.node.stopped.is_cancelled() || is_closed(engine, mode) {
                return Err(crate::write::router::unserved(partition));
            }
            if term.ended.is_cancelled() {
                continue;
            }

            let kind = kind.ok_or_else(|| not_registered(&self.kind))?;
            let context = ActorContext { key: self.key.clone(), term };
            match post(engine, &kind, context, message, mode, self.message_span(mode)).await? {
                Delivery::Done(reply) => return Ok(reply),
                Delivery::Returned(returned) => *message = Some(returned),
            }
        }
    }
}

/// Returns true if a shutdown rejects the message. Work that has been accepted may still send messages.
fn is_closed(engine: &EngineHandle, mode: Mode) -> bool {
    let activity = &engine.node.kinds.activity;
    let continues_work = || match mode {
        Mode::Forward(_) => true,
        // A stop hook may ask from a spawned task or through another node.
        Mode::Ask => is_inside_actor() || activity.lock().awaited_stop_hooks > 0,
        Mode::Tell => is_inside_actor(),
    };
    activity.phases.closed.is_cancelled() && (activity.phases.expired.is_cancelled() || !continues_work())
}

/// Puts a message into its mailbox, and waits for the reply to an ask. Leaves the message in `unsent` at a limit.
async fn post(
    engine: &EngineHandle,
    kind: &Arc<Kind>,
    context: ActorContext,
    unsent: &mut Option<Payload>,
    mode: Mode,
    span: Span,
) -> EngineResult<Delivery> {
    let take = |unsent: &mut Option<Payload>| unsent.take().ok_or(EngineError::OutcomeUnknown { op: mode.op() });
    let permit = Some(kind.admit()?);

    let envelopes = kind.mailbox(context, |context, actor_permit, queue| {
        supervisor::start(engine, kind, context, actor_permit, queue)
    })?;
    let Some(envelopes) = envelopes else { return take(unsent).map(Delivery::Returned) };
    let room = tokio::select! {
        biased;
        room = envelopes.reserve_owned() => room,
        () = async { engine.env.clock.sleep(engine.env.options.permit_wait).await } => {
            return Err(full("actor_mailbox", kind.options.mailbox));
        }
    };
    let Ok(room) = room else { return take(unsent).map(Delivery::Returned) };

    let (port, reply) = (mode == Mode::Ask).then(oneshot::channel).unzip();
    let receipt = Receipt { port, permit, accepted: engine.node.kinds.activity.accept() };
    drop(room.send(Envelope { message: take(unsent)?, span, receipt }));
    match reply {
        Some(reply) => reply.await.map_err(|_| EngineError::OutcomeUnknown { op: ASK })?,
        None => Ok(Delivery::Done(None)),
    }
}

/// Delivers the message of a peer. It is never passed on: the peer finds the next owner itself.
pub(crate) async fn answer(engine: EngineHandle, request: ToActor) -> EngineResult<Option<Bytes>> {
    let target = Target { kind: request.kind.into(), key: request.key.into() };
    let mut message = Some(Box::new(Encoded(request.message)) as Payload);
    let mode = if request.is_ask { Mode::Ask } else { request.forwarded_from.map_or(Mode::Tell, Mode::Forward) };
    let reply = target.deliver_here(&engine, &mut message, mode).await?;
    reply.map(|reply| reply.encode()).transpose().map_err(|error| {
        tracing::error!(
            kind = &*target.kind,
            %error,
            "the reply of a keyed actor cannot be encoded; the message was handled, but the caller gets \
             `outcome_unknown`"
        );
        EngineError::OutcomeUnknown { op: ASK }
    })
}
