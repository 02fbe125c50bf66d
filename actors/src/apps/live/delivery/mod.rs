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
//! | `followers` | Sends many tells to another node in one request |
//! | `stamps` | Finds out whether such a request has arrived, after its connection broke |
//! | `supervisor` | Runs the task of one key, and forwards its queue after a move |
//! | `successor` | Asks the next owner whether it can run the queued messages |
//! | `json` | Calls an exposed method for a caller that is no node |
//! | `hold` | Stops an actor for an operator |
//! | `upstream` | Carries the items of a subscription to the subscribing node |

mod followers;
mod hold;
mod json;
mod local;
mod stamps;
mod successor;
mod supervisor;
mod upstream;

pub(super) use followers::{FollowerLimit, encode_followers};
pub(crate) use hold::stream_hold;
pub use hold::{Hold, hold};
pub use json::call_json;
pub(super) use local::Open;
pub(crate) use local::answer;
pub(super) use stamps::Stamps;
pub(crate) use stamps::count_arrived;
pub(crate) use successor::check_message;
pub(super) use upstream::Upstream;
pub(crate) use upstream::stream_topic;

use super::check_name;
use super::envelope::{Envelope, MessageSpan};
use super::errors::{LACKS_CODE, UNREADABLE, for_caller, has_not_run};
use super::payload::{Encoded, LARGE_BYTES, Message, Payload};
use super::scope;
use super::target::Target;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::cluster::Peer;
use crate::cluster::protocol::{MethodCall, ToActor};
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use crate::write::router::unserved;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::{Instrument, Span};

/// The name of an ask in errors.
pub(super) const ASK: &str = "ask_actor";

/// A longer timeout counts as this one.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// The longest pause between two tries of a message.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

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
    /// A tell from an outbox, whose sender does not wait.
    Outbox,
    /// A tell that a previous owner of the key had queued, and now forwards. The number is that owner's epoch.
    Forward(u64),
    /// There is no message: the sender subscribes to a topic of the actor, or stops it for an operator (`hold.rs`).
    Subscribe,
}

impl Mode {
    pub const fn op(self) -> &'static str {
        match self {
            Self::Ask => ASK,
            Self::Tell | Self::Outbox | Self::Forward(_) => "tell_actor",
            Self::Subscribe => "subscribe_to_actor",
        }
    }

    const fn forwarded_from(self) -> Option<u64> {
        if let Self::Forward(epoch) = self { Some(epoch) } else { None }
    }
}

impl Target {
    pub fn span(&self, parent: Option<tracing::Id>) -> Span {
        tracing::info_span!(parent: parent, "live_actor", kind = &*self.kind, key = &*self.key)
    }

    /// Opens the span of a message, below the span of its sender.
    #[inline]
    pub fn message_span(&self, mode: Mode) -> MessageSpan {
        // Skip all work for spans while they are disabled, because every message passes here.
        let is_enabled = tracing::level_filters::LevelFilter::current() >= tracing::Level::INFO;
        if is_enabled { MessageSpan::new(self.span_below_sender(mode)) } else { MessageSpan::default() }
    }

    fn span_below_sender(&self, mode: Mode) -> Span {
        let sender = Span::current();
        if mode == Mode::Ask || !scope::is_inside(|_| true) {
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
    /// that leads a request still count toward `messages_max`.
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
            let (mut tells, mut limit) = (VecDeque::from(tells), FollowerLimit::new());
            while let Some(Envelope { message, span, receipt }) = tells.pop_front() {
                // A round trip for each message could take longer than the grace period of a shutdown.
                let followers =
                    encode_followers(tells.iter().take(limit.0).map(|tell| (tell.span.to_span(), &tell.message)));

                // The next actor may be on this node too, where the message needs a second permit. Counting the message
                // as outgoing keeps its first permit from using up `messages_max`.
                let counters = receipt.permit.mailbox.kind.counters.clone();
                counters.outgoing.fetch_add(1, Ordering::Relaxed);
                let mut unsent = Some(message);
                let began = engine.env.clock.monotonic();
                let sent = self.send(engine, &mut unsent, &followers, Mode::Forward(term.epoch), began, TIMEOUT_MAX);
                let sent = sent.instrument(span.to_span()).await;
                counters.outgoing.fetch_sub(1, Ordering::Relaxed);

                let error = match sent.and_then(|answer| limit.note_answer(followers.len(), answer)) {
                    Ok(accepted) => {
                        receipt.permit.settle();
                        tells.drain(..accepted).for_each(|tell| tell.receipt.permit.settle());
                        continue;
                    }
                    Err(error) => error,
                };
                if let Some(message) = unsent.filter(|_| error.code() == "invalid_input") {
                    rejected.push(Envelope { message, span, receipt });
                    continue;
                }
                // The followers may have arrived only if their leader may have, and are then never sent again.
                lost += 1 + if has_not_run(&error) { 0 } else { tells.drain(..followers.len()).count() };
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
    ///
    /// If the owner is another node, the tells in `followers` travel with this one. The result then holds the number of
    /// those that it has accepted, which are the first ones.
    pub async fn send(
        &self,
        engine: &EngineHandle,
        message: &mut Option<Message>,
        followers: &[MethodCall],
        mode: Mode,
        began: Duration,
        timeout: Duration,
    ) -> EngineResult<Option<Payload>> {
        // Holds the message while it has certainly not started.
        let unsent = &Mutex::new(message);
        let once = |peer: Option<Arc<Peer>>| async move {
            let mut message = unsent.lock().take();
            let answer = match peer {
                Some(peer) => Box::pin(self.deliver_at(engine, peer, &mut message, followers, mode)).await,
                None => self.deliver_here(engine, &mut message, mode).await,
            };
            **unsent.lock() = message;
            answer
        };

        // A forwarded message has no caller who would see a timeout, so log once if it takes long.
        let mut warn_at = mode.forwarded_from().map(|_| began + engine.env.options.command_deadline);
        let may_retry = |error: &EngineError| {
            if warn_at.take_if(|at| engine.env.clock.monotonic() >= *at).is_some() {
                let Self { kind, key } = self;
                tracing::warn!(%kind, %key, %error, "an actor's messages cannot be forwarded; the node keeps retrying");
            }
            self.may_retry(engine, error, mode, unsent.lock().as_mut())
        };

        let answer = self.at_owner(engine, began, timeout, once, may_retry).await.unwrap_or_else(|| {
            Err(if unsent.lock().is_some() { unserved(self.partition(engine)) } else { timed_out(mode, timeout) })
        });
        if answer.as_ref().is_err_and(has_not_run) {
            engine.node.kinds.activity.count(Metric::LiveCalls, &self.kind, "not_run");
        }
        answer.map_err(|error| engine.name_unreachable_owner(error))
    }

    /// Makes a request at the key's owner, and repeats it after the errors that `may_retry` accepts. `once` gets the
    /// owning peer, or `None` for this node. Returns `None` if a try is still under way at `timeout` from `began`.
    async fn at_owner<T, F: Future<Output = EngineResult<T>>>(
        &self,
        engine: &EngineHandle,
        began: Duration,
        timeout: Duration,
        once: impl Fn(Option<Arc<Peer>>) -> F + Copy,
        mut may_retry: impl FnMut(&EngineError) -> bool,
    ) -> Option<EngineResult<T>> {
        let clock = &engine.env.clock;
        let timeout = timeout.min(TIMEOUT_MAX);
        let retrying = async {
            check_name("kind", &self.kind)?;
            check_name("key", &self.key)?;
            let partition = self.partition(engine);
            loop {
                let error = match engine.router.at_owner(partition, once).await {
                    Ok(reply) => return Ok(reply),
                    Err(error) => error,
                };

                let waited = clock.monotonic().saturating_sub(began);
                // The pause grows with the wait, and reaches its maximum after a minute.
                let pause = (waited / 30).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                // Keep time in reserve for the last try. The caller then gets the real error, instead of a timeout that
                // does not say whether the message ran.
                let last_try = (timeout / 10).clamp(LOOK_EVERY, RETRY_PAUSE_MAX);
                if waited + pause + last_try >= timeout || !may_retry(&error) {
                    return Err(for_caller(error));
                }
                clock.sleep(pause).await;
            }
        };
        let expired = async {
            engine.node.kinds.ticks.sleep(&**clock, (began + timeout).saturating_sub(clock.monotonic())).await;
        };
        tokio::select! {
            biased;
            answer = retrying => Some(answer),
            () = expired => None,
        }
    }

    /// Returns true if an error means that the message has not started, and that another try may succeed.
    fn may_retry(&self, engine: &EngineHandle, error: &EngineError, mode: Mode, message: Option<&mut Message>) -> bool {
        let phases = &engine.node.kinds.activity.phases;
        let is_forwarded = matches!(mode, Mode::Forward(_));
        // Says whether this node could decode the message. It is `None` if this node lacks the actor's kind.
        let could_run_here = || {
            let (kind, message) = engine.node.kinds.get(&self.kind).zip(message)?;
            Some(kind.prepare(message).is_ok())
        };

        match error {
            // These messages have no caller who could retry them.
            EngineError::ResourceExhausted { .. } => is_forwarded || mode == Mode::Outbox,
            EngineError::PartitionUnavailable { .. } if mode == Mode::Outbox => !phases.closed.is_set(),
            EngineError::PartitionUnavailable { .. } => {
                is_forwarded || !(phases.begun.is_set() || engine.env.terms.node_ended.is_set())
            }
            // If this node has the code, the owner is probably starting, or about to be replaced in a rollout.
            EngineError::Transport { backend: LACKS_CODE, .. } => could_run_here().unwrap_or(false),
            // The owner cannot decode the argument. A forwarded message is not retried here, because the next instance
            // would wait for it. The supervisor offers it again later.
            EngineError::Transport { backend: UNREADABLE, .. } => !is_forwarded && could_run_here().unwrap_or(true),
            _ => false,
        }
    }

    /// Returns the request that carries a call to another node.
    fn request(&self, call: MethodCall, mode: Mode) -> ToActor {
        ToActor {
            kind: self.kind.to_string(),
            key: self.key.to_string(),
            call,
            is_ask: mode == Mode::Ask,
            forwarded_from: mode.forwarded_from(),
            is_json: false,
            followers: Vec::new(),
            stamp: None,
        }
    }

    /// Sends a message to the peer that owns the key.
    async fn deliver_at(
        &self,
        engine: &EngineHandle,
        peer: Arc<Peer>,
        message: &mut Option<Message>,
        followers: &[MethodCall],
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let unknown = || EngineError::OutcomeUnknown { op: mode.op() };
        let small = message.as_ref().ok_or_else(unknown)?.encode_within(LARGE_BYTES);
        if let Ok(call) = small {
            return self.call_at(engine, &peer, call, followers.to_vec(), mode).await;
        }

        // The argument is large, or has no encoding at all.
        let (target, large, followers) = (self.clone(), message.take().ok_or_else(unknown)?, followers.to_vec());
        let shared_engine = engine.node.kinds.shared(engine);
        let deliver = async move {
            let answer = match large.encode() {
                Ok(call) => target.call_at(&shared_engine, &peer, call, followers, mode).await,
                Err(error) => Err(error),
            };
            (large, answer)
        };
        let (large, answer) = engine.env.tasks.background().begin_apart(deliver.boxed()).await.ok_or_else(unknown)?;
        *message = Some(large);
        answer
    }

    async fn call_at(
        &self,
        engine: &EngineHandle,
        peer: &Peer,
        call: MethodCall,
        followers: Vec<MethodCall>,
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let stamped = matches!(mode, Mode::Forward(_) | Mode::Outbox).then(|| engine.node.kinds.stamps.next());
        let stamp = stamped.as_ref().map(|stamped| stamped.stamp);
        let request = ToActor { followers, stamp, ..self.request(call, mode) };
        let reply = match mode {
            Mode::Forward(_) => peer.call_once(mode.op(), &request).await,
            _ => peer.ask_once(mode.op(), &request).await,
        };

        match (reply, stamp) {
            (Err(unknown @ EngineError::OutcomeUnknown { .. }), Some(stamp)) => {
                let followers = Box::pin(stamps::ask_arrived(engine, peer, stamp, unknown)).await?;
                // The count takes the place of the lost answer. If nothing has arrived, the error causes a retry.
                Ok(Some(Box::new(followers.ok_or_else(|| unserved(self.partition(engine)))?)))
            }
            (reply, _) => Ok(reply?.map(|reply| Box::new(Encoded(reply)) as Payload)),
        }
    }
}
