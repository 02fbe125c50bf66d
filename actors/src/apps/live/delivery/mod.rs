//! Takes a message to the mailbox at the owner of its key, at most once.
//!
//! This is the slow path, which a sender's `Route` takes if the key has no open mailbox on this node. [`Target::send`]
//! finds the owner, and retries for as long as the message has certainly not started.
//!
//! When a key moves to another node, the queued messages that expect no reply (`Mode::Tell`) are forwarded there.
//!
//! | File | Job |
//! |---|---|
//! | `local` | Puts a message into a mailbox on this node |
//! | `supervisor` | Runs the task of one key, and forwards its queue after a move |
//! | `successor` | Asks the next owner whether it can run the queued messages |
//! | `upstream` | Carries the items of a subscription to the subscribing node |

mod local;
mod successor;
mod supervisor;
mod upstream;

pub(crate) use local::answer;
pub(crate) use successor::check_message;
pub(super) use upstream::Upstream;
pub(crate) use upstream::stream_topic;

use super::check_name;
use super::envelope::Envelope;
use super::errors::is_missing_code;
use super::mailbox::Mailbox;
use super::payload::{Encoded, Message, Payload};
use super::target::Target;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::cluster::Peer;
use crate::cluster::protocol::{Subscribe, ToActor};
use crate::engine::EngineHandle;
use crate::write::router::unserved;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::partition::{Partition, PartitionFamily};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::{Instrument, Span};

/// The name of an ask in errors.
pub(super) const ASK: &str = "ask_actor";

/// The `backend` of the transport error that carries the error of a method.
pub const METHOD_FAILED: &str = "actor_method";

/// A longer timeout counts as this one.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// The longest pause between two tries of a message.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

tokio::task_local! {
    /// The mailbox of the actor whose code this task runs.
    static CURRENT: Arc<Mailbox>;
}

/// Returns true if the current task is running a live actor's method or hook.
fn is_inside_actor() -> bool {
    CURRENT.try_with(|_| ()).is_ok()
}

pub(super) const fn timed_out(mode: Mode, timeout: Duration) -> EngineError {
    EngineError::Timeout { op: mode.op(), elapsed_ms: timeout.as_millis() as u64 }
}

/// The way in which a message is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// The sender waits for a reply.
    Ask,
    /// The sender waits only until the message is in the mailbox.
    Tell,
    /// A tell that the actor of this epoch had accepted.
    Forward(u64),
    /// The sender subscribes to a topic of the actor.
    Subscribe,
}

impl Mode {
    pub const fn op(self) -> &'static str {
        match self {
            Self::Ask => ASK,
            Self::Tell | Self::Forward(_) => "tell_actor",
            Self::Subscribe => "subscribe_to_actor",
        }
    }

    const fn forwarded_from(self) -> Option<u64> {
        if let Self::Forward(epoch) = self { Some(epoch) } else { None }
    }
}

impl Target {
    /// Hashes the key alone, so the actors of one key share a node. All releases must agree on this.
    pub fn partition(&self, engine: &EngineHandle) -> Partition {
        engine.env.options.partitions.partition_of(PartitionFamily::Flow, self.key.as_bytes())
    }

    /// Returns true in the methods and hooks of this actor itself.
    pub fn is_caller(&self) -> bool {
        CURRENT.try_with(|mailbox| mailbox.target == *self).unwrap_or(false)
    }

    pub fn span(&self, parent: Option<tracing::Id>) -> Span {
        tracing::info_span!(parent: parent, "live_actor", kind = &*self.kind, key = &*self.key)
    }

    /// Opens the span of a message, below the span of its sender.
    #[inline]
    pub fn message_span(&self, mode: Mode) -> Span {
        // Skip all work for spans while they are disabled, because every message passes here.
        if tracing::level_filters::LevelFilter::current() < tracing::Level::INFO {
            return Span::none();
        }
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
            for Envelope { message, span, receipt } in tells {
                // The next epoch may be on this node, and takes a permit of its own.
                let counters = receipt.permit.mailbox.kind.counters.clone();
                counters.forwarding.fetch_add(1, Ordering::Relaxed);
                let mut unsent = Some(message);
                let began = engine.env.clock.monotonic();
                let sent = self.send(engine, &mut unsent, Mode::Forward(term.epoch), began, TIMEOUT_MAX);
                let sent = sent.instrument(span.clone()).await;
                counters.forwarding.fetch_sub(1, Ordering::Relaxed);

                let Err(error) = sent else {
                    receipt.permit.settle();
                    continue;
                };
                if let Some(message) = unsent.filter(|_| error.code() == "invalid_input") {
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
                    "messages did not reach a live actor after it moved to another node; they will not be sent \
                     again and may be lost"
                );
            }
            rejected
        }
        .boxed()
    }

    /// Sends a message within `timeout` from `began`. The message stays in `message` if the owner rejects it.
    pub async fn send(
        &self,
        engine: &EngineHandle,
        message: &mut Option<Message>,
        mode: Mode,
        began: Duration,
        timeout: Duration,
    ) -> EngineResult<Option<Payload>> {
        check_name("kind", &self.kind)?;
        check_name("key", &self.key)?;
        let clock = &engine.env.clock;
        let timeout = timeout.min(TIMEOUT_MAX);
        let partition = self.partition(engine);

        // Holds the message while it has certainly not started.
        let unsent = &Mutex::new(message);
        let once = |peer: Option<Arc<Peer>>| async move {
            let mut message = unsent.lock().take();
            let answer = match peer {
                Some(peer) => Box::pin(self.deliver_at(&peer, &mut message, mode)).await,
                None => self.deliver_here(engine, &mut message, mode).await,
            };
            **unsent.lock() = message;
            answer
        };
        let retrying = async {
            // A forwarded message has no caller who would see a timeout, so log once if it takes long.
            let mut warn_after = mode.forwarded_from().map(|_| engine.env.options.command_deadline);
            loop {
                let error = match engine.router.at_owner(partition, once).await {
                    Ok(reply) => return Ok(reply),
                    Err(error) => error,
                };

                let waited = clock.monotonic().saturating_sub(began);
                // The pause grows with the wait, and reaches its maximum after a minute.
                let pause = (waited / 30).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                // Stopping early gives the caller the cause, and not a timeout that leaves the outcome open.
                let last_try = (timeout / 10).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                let may_retry = self.may_retry(engine, &error, mode, unsent.lock().as_mut());
                if waited + pause + last_try >= timeout || !may_retry {
                    return Err(error);
                }
                if warn_after.take_if(|limit| waited >= *limit).is_some() {
                    let Self { kind, key } = self;
                    tracing::warn!(%kind, %key, %error, "an actor's messages cannot be forwarded; the node keeps retrying");
                }
                clock.sleep(pause).await;
            }
        };
        let expired = async {
            let now = clock.monotonic();
            engine.node.kinds.ticks.sleep(&**clock, now, (began + timeout).saturating_sub(now)).await;
        };
        tokio::select! {
            biased;
            answer = retrying => answer,
            () = expired => {
                Err(if unsent.lock().is_some() { unserved(partition) } else { timed_out(mode, timeout) })
            }
        }
    }

    /// Returns true if an error means that the message has not started, and that another try may succeed.
    fn may_retry(&self, engine: &EngineHandle, error: &EngineError, mode: Mode, message: Option<&mut Message>) -> bool {
        // A forwarded message has no caller who could retry it.
        let is_forwarded = matches!(mode, Mode::Forward(_));
        let is_stopping = engine.node.kinds.activity.phases.begun.is_set() || engine.env.terms.node_ended.is_set();
        match error {
            EngineError::ResourceExhausted { .. } => is_forwarded,
            EngineError::PartitionUnavailable { .. } => is_forwarded || !is_stopping,
            // If this node has the code, the owner is probably starting, or about to be replaced in a rollout.
            _ if is_missing_code(error) => {
                let known = engine.node.kinds.get(&self.kind).zip(message);
                known.is_some_and(|(kind, message)| kind.definition.prepare(message).is_ok())
            }
            _ => false,
        }
    }

    /// Sends a message or a subscription to the peer that owns the key.
    async fn deliver_at(
        &self,
        peer: &Peer,
        message: &mut Option<Message>,
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let op = mode.op();
        let (kind, key) = (self.kind.to_string(), self.key.to_string());
        if let Some(Message::Subscribe(topic)) = message {
            let request = Subscribe { kind, key, topic: topic.to_string() };
            let mut responses = peer.open(&request).await?;
            // The first response only confirms the subscription.
            responses.next().await?;
            return Ok(Some(Box::new(Upstream::Remote(responses))));
        }

        let request = ToActor {
            kind,
            key,
            call: message.as_ref().ok_or(EngineError::OutcomeUnknown { op })?.encode()?,
            is_ask: mode == Mode::Ask,
            forwarded_from: mode.forwarded_from(),
        };
        let reply = match mode {
            Mode::Forward(_) => peer.call_once(op, &request).await?,
            _ => peer.ask_once(op, &request).await?,
        };
        Ok(reply.map(|reply| Box::new(Encoded(reply)) as Payload))
    }
}
