//! Sends messages to one key. While the key's mailbox is on this node and has room, a message goes straight into it.
//!
//! That fast path needs no lookup of the owner and no waiting. In every other case, the message takes the slow path,
//! `Target::send`, which also produces all errors. `ask` waits for a reply, and `tell` does not.

use super::delivery::{ASK, Mode, TIMEOUT_MAX, timed_out};
use super::envelope::{Delivery, Envelope, MessagePermit, Receipt, ReplyChannel};
use super::kinds::shared;
use super::mailbox::Mailbox;
use super::payload::{Message, Payload};
use super::subscription::{self, Receiver};
use super::target::Target;
use crate::engine::EngineHandle;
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
    /// Names an actor. The first call checks the names.
    pub fn new(engine: &EngineHandle, kind: &str, key: &str) -> Self {
        let target = Target { kind: kind.into(), key: key.into() };
        Self { engine: shared(engine), target, last_mailbox: Mutex::default() }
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
    pub async fn ask(&self, message: Message, timeout: Duration) -> EngineResult<Payload> {
        // The actor would wait for itself for ever.
        if self.target.is_caller() {
            return Err(EngineError::invalid_input(
                "an actor cannot ask itself, because it runs one method at a time; use tell, or call the function",
            ));
        }

        let (clock, ticks) = (&*self.engine.env.clock, &self.engine.node.kinds.ticks);
        let timeout = timeout.min(TIMEOUT_MAX);
        let began = clock.monotonic();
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
    pub async fn tell(&self, message: Message) -> EngineResult<()> {
        let Err(message) = self.post(message, Mode::Tell, None) else {
            // A loop of tells would otherwise never let other tasks run.
            tokio::task::coop::consume_budget().await;
            return Ok(());
        };

        let env = &self.engine.env;
        let (began, timeout) = (env.clock.monotonic(), env.options.command_deadline);
        Box::pin(self.target.send(&self.engine, &mut Some(message), Mode::Tell, began, timeout)).await.map(drop)
    }

    /// Subscribes to a topic, and waits until the actor's owner has registered that.
    pub async fn subscribe(&self, topic: Cow<'static, str>) -> EngineResult<Receiver> {
        subscription::subscribe(&self.engine, &self.target, topic).await
    }

    /// The fast path: queues the message in a local mailbox. Returns the message if it needs a wait or an error.
    #[inline]
    fn post(&self, mut message: Message, mode: Mode, reply_to: Option<ReplyChannel>) -> Result<(), Message> {
        let Some(mailbox) = self.direct_mailbox() else { return Err(message) };
        let kind = &mailbox.kind;
        let is_open = !kind.activity.phases.closed.is_set() && !self.engine.env.terms.node_ended.is_set();
        if !is_open || !mailbox.term.holds() || kind.definition.prepare(&mut message).is_err() {
            return Err(message);
        }

        let Ok(room) = mailbox.room.try_acquire() else { return Err(message) };
        let Ok(permit) = MessagePermit::take(mailbox.clone()) else { return Err(message) };
        let span = self.target.message_span(mode);
        mailbox.push(room, Envelope { message, span, receipt: Receipt { reply_to, permit } })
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
