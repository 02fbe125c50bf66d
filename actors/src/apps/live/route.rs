//! Sends messages to one key. While the key's mailbox is on this node and has room, a message goes straight into it.
//!
//! That fast path needs no lookup of the owner and no waiting. In every other case, the message takes the slow path,
//! `Target::send`, which also produces all errors. `ask` waits for a reply, and `tell` does not.

use super::delivery::{ASK, Mode, TIMEOUT_MAX, timed_out};
use super::envelope::{Delivery, Envelope, LaterSlot, MessagePermit, Receipt, ReplyChannel};
use super::errors::not_run;
use super::mailbox::Mailbox;
use super::payload::{Message, Payload};
use super::scope::Caller;
use super::subscription::{self, Receiver};
use super::target::Target;
use crate::engine::EngineHandle;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::oneshot;

/// The way to the actor of one kind and key, wherever it runs.
pub struct Route {
    engine: Arc<EngineHandle>,
    target: Target,
    /// The key's mailbox when it was last found on this node, which saves looking it up.
    last_mailbox: Mutex<Weak<Mailbox>>,
}

impl Route {
    /// Creates the route to an actor. The kind and the key are validated only when the route is used.
    pub fn new(engine: &EngineHandle, kind: &str, key: &str) -> Self {
        Self::to(engine.node.kinds.shared(engine), Target::new(kind, key))
    }

    pub(super) fn to(engine: Arc<EngineHandle>, target: Target) -> Self {
        Self { engine, target, last_mailbox: Mutex::default() }
    }

    /// Returns the caller's node.
    pub fn engine(&self) -> &EngineHandle {
        &self.engine
    }

    /// Returns the actor's kind.
    pub fn kind(&self) -> &str {
        &self.target.kind
    }

    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.target.key
    }

    /// Sends a message and waits for its reply.
    pub async fn ask(&self, mut message: Message, timeout: Duration) -> EngineResult<Payload> {
        let timeout = timeout.min(TIMEOUT_MAX);
        let began = self.engine.env.clock.monotonic();
        let caller = Caller::current();
        // The actor would wait for itself for ever.
        if caller.as_ref().is_some_and(|caller| caller.is(&self.target)) {
            return Err(EngineError::invalid_input(
                "an actor cannot ask itself, because it runs one method at a time; use tell, or call the function",
            ));
        }

        // Only so many stop hooks run at once. If the caller is one, let another run while it waits (`stop_turn.rs`).
        let away = caller.as_ref().and_then(|caller| caller.leave_turn(&self.engine));
        // If the caller is an actor, the ask must not overtake its earlier writes or its messages to this key.
        if let Some(effects) = caller.as_ref().and_then(|caller| caller.earlier_effects(&self.target)) {
            Box::pin(self.wait_for(effects, timeout)).await?;
        }
        // Record who waits for whom, so that the target can detect a deadlock (`chain.rs`).
        let pending = caller.as_ref().and_then(|caller| caller.begin_ask(&mut message));
        let reply = self.send_ask(message, began, timeout).await;

        drop(pending);
        if let Some(away) = away {
            Box::pin(away.end()).await;
        }
        reply
    }

    /// Waits until the calling actor's earlier changes are durable, and its earlier messages to this key have arrived.
    async fn wait_for(&self, effects: BoxFuture<'_, EngineResult<()>>, timeout: Duration) -> EngineResult<()> {
        tokio::select! {
            biased;
            finished = effects => finished,
            () = self.engine.env.clock.sleep(timeout) => Err(not_run(format!(
                "the calling actor's earlier changes or messages to {} were still unfinished after {timeout:?}",
                self.target
            ))),
        }
    }

    async fn send_ask(&self, message: Message, began: Duration, timeout: Duration) -> EngineResult<Payload> {
        let (clock, ticks) = (&*self.engine.env.clock, &self.engine.node.kinds.ticks);
        let (reply_to, reply) = oneshot::channel();
        let delivery = match self.post(message, Mode::Ask, Some(reply_to)) {
            Err(message) => Delivery::Returned(message),
            Ok(()) => tokio::select! {
                biased;
                reply = reply => reply.map_err(|_| EngineError::OutcomeUnknown { op: ASK })??,
                () = ticks.sleep(clock, began, timeout) => return Err(timed_out(Mode::Ask, timeout)),
            },
        };

        let reply = match delivery {
            Delivery::Done(reply) => reply,
            // The fast path was not possible, or the mailbox closed before the message started.
            Delivery::Returned(message) => {
                Box::pin(self.target.send(&self.engine, &mut Some(message), Mode::Ask, began, timeout)).await?
            }
        };
        reply.ok_or(EngineError::OutcomeUnknown { op: ASK })
    }

    /// Sends a message and waits until it is in the actor's mailbox.
    pub async fn tell(&self, mut message: Message) -> EngineResult<()> {
        let caller = Caller::current();
        let effects = caller.as_ref().and_then(|caller| caller.earlier_effects(&self.target));
        // Try the fast path, unless the caller is an actor whose earlier writes or messages must finish first.
        if effects.is_none() {
            let Err(unsent) = self.post(message, Mode::Tell, None) else {
                // A loop of tells would otherwise never let other tasks run.
                tokio::task::coop::consume_budget().await;
                return Ok(());
            };
            message = unsent;
        }

        // The slow path. As in `ask`, a stop hook lets another one run while it waits.
        Box::pin(async {
            let env = &self.engine.env;
            let (began, timeout) = (env.clock.monotonic(), env.options.command_deadline);
            let away = caller.as_ref().and_then(|caller| caller.leave_turn(&self.engine));
            if let Some(effects) = effects {
                self.wait_for(effects, timeout).await?;
            }
            let sent = self.target.send(&self.engine, &mut Some(message), Mode::Tell, began, timeout).await;
            if let Some(away) = away {
                away.end().await;
            }
            sent.map(drop)
        })
        .await
    }

    /// Subscribes to a topic, and waits until the actor's owner has registered that.
    pub async fn subscribe(&self, topic: Cow<'static, str>) -> EngineResult<Receiver> {
        subscription::subscribe(&self.engine, &self.target, topic).await
    }

    /// The fast path: queues the message in a local mailbox. Returns the message if it needs a wait or an error.
    #[inline]
    pub(super) fn post(&self, mut message: Message, mode: Mode, reply_to: Option<ReplyChannel>) -> Result<(), Message> {
        let Some(mailbox) = self.direct_mailbox() else { return Err(message) };
        let kind = &mailbox.kind;
        let is_open = !kind.activity.phases.closed.is_set() && !self.engine.env.terms.node_ended.is_set();
        if !is_open || !mailbox.term.holds() || kind.definition.prepare(&mut message).is_err() {
            return Err(message);
        }

        let later = message.may_reply_late.then(|| LaterSlot::try_take(&mailbox)).flatten();
        if message.may_reply_late && later.is_none() {
            return Err(message);
        }
        let Ok(room) = mailbox.room.try_acquire() else { return Err(message) };
        let Ok(permit) = MessagePermit::take(mailbox.clone()) else { return Err(message) };
        let span = self.target.message_span(mode);
        mailbox.push(room, Envelope { message, span, receipt: Receipt { reply_to, permit, later } })
    }

    /// Returns the key's mailbox if it is on this node, and a sender need not wait for earlier owners.
    #[inline]
    fn direct_mailbox(&self) -> Option<Arc<Mailbox>> {
        let mut last = self.last_mailbox.lock();
        if let Some(mailbox) = last.upgrade().filter(|mailbox| !mailbox.room.is_closed()) {
            return Some(mailbox);
        }

        let mailbox = self.engine.node.kinds.get(&self.target.kind)?.find(&self.target.key);
        let mailbox = mailbox.filter(|mailbox| mailbox.is_direct.load(Ordering::Acquire))?;
        *last = Arc::downgrade(&mailbox);
        Some(mailbox)
    }
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.target.fmt(f)
    }
}
