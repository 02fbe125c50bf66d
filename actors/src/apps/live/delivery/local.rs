//! Puts a message into a mailbox on this node, after the key's earlier owners have forwarded theirs.
//!
//! When a key moves to this node, its previous owner forwards the messages that were queued there. New messages wait
//! for those, so that each sender's messages keep their order.
//!
//! A mailbox belongs to one [ownership term](crate::apps::ownership_term), and `supervisor.rs` has the task that runs
//! its actor. An [ask](crate::apps::live) also carries a channel for its reply.

use super::{ASK, Mode, Target, is_inside_actor, supervisor};
use crate::apps::live::envelope::{Delivery, Envelope, MessagePermit, Receipt};
use crate::apps::live::errors::{full, not_registered};
use crate::apps::live::handover::{self, Until};
use crate::apps::live::kind::{Kind, Opened};
use crate::apps::live::mailbox::Mailbox;
use crate::apps::live::payload::{Message, Payload};
use crate::apps::ownership_term::OwnershipTerm;
use crate::cluster::protocol::ToActor;
use crate::engine::EngineHandle;
use crate::write::router::unserved;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;

impl Target {
    /// Delivers a message to an actor on this node, and returns the reply to an ask.
    ///
    /// After any error that may be retried, the message is still in `message`. If a mailbox closes before the message
    /// starts, the delivery starts over.
    pub async fn deliver_here(
        &self,
        engine: &EngineHandle,
        message: &mut Option<Message>,
        mode: Mode,
    ) -> EngineResult<Option<Payload>> {
        let partition = self.partition(engine);
        // A forwarded message waits only for the owners after the one that accepted it.
        let until = Until::Forwarded { after_epoch: mode.forwarded_from().unwrap_or(0) };
        loop {
            let term = engine.term(partition).await?;
            let kind = engine.node.kinds.get(&self.kind);
            if let (Some(kind), Some(message)) = (&kind, &mut *message) {
                kind.prepare(message)?;
                if mode.forwarded_from().is_some() {
                    // Keep the partition from moving on while the previous owner is still forwarding.
                    term.departure.note_forwarding(engine.env.clock.monotonic());
                }
                handover::wait(engine, &term, Some((&self.kind, &self.key)), until).await;
            }
            if engine.env.terms.node_ended.is_set() || self.is_closed(engine, mode) {
                return Err(unserved(partition));
            }
            // The partition has moved meanwhile. The next call of `term` fails, unless it has come back.
            if term.ended.is_set() {
                continue;
            }

            let kind = kind.ok_or_else(|| not_registered(&self.kind))?;
            match self.post(engine, &kind, term, message, mode).await? {
                Delivery::Done(reply) => return Ok(reply),
                Delivery::Returned(returned) => *message = Some(returned),
            }
        }
    }

    /// Returns true if a shutdown rejects the message. Work that has been accepted may still send messages.
    fn is_closed(&self, engine: &EngineHandle, mode: Mode) -> bool {
        let activity = &engine.node.kinds.activity;
        let continues_work = || match mode {
            Mode::Forward(_) => true,
            // A stop hook may ask from a spawned task or through another node.
            Mode::Ask => is_inside_actor() || activity.lock().awaited_stop_hooks > 0,
            // An actor that keeps telling itself would use the whole grace period.
            Mode::Tell => is_inside_actor() && !self.is_caller(),
            Mode::Subscribe => false,
        };
        activity.phases.closed.is_set() && (activity.phases.expired.is_set() || !continues_work())
    }

    /// Puts a message into its mailbox, and waits for the reply to an ask. Leaves the message in `unsent` at a limit.
    async fn post(
        &self,
        engine: &EngineHandle,
        kind: &Arc<Kind>,
        term: OwnershipTerm,
        unsent: &mut Option<Message>,
        mode: Mode,
    ) -> EngineResult<Delivery> {
        let take = |unsent: &mut Option<Message>| unsent.take().ok_or(EngineError::OutcomeUnknown { op: mode.op() });
        let Some((mailbox, opened)) = kind.mailbox(&self.key, term)? else {
            return take(unsent).map(Delivery::Returned);
        };
        // This message has waited for all earlier owners, so later senders may use the fast path.
        if mode.forwarded_from().is_none() {
            mailbox.is_direct.store(true, Ordering::Release);
        }

        // A new supervisor ends at once if its mailbox is empty, so it starts only after the first message is queued.
        let mut unstarted = Unstarted { engine, mailbox: &mailbox, opened };
        let room = match mailbox.room.try_acquire() {
            Ok(room) => Ok(room),
            Err(_) => {
                // A waiting sender holds no permit, or one flooded actor could use up those of its whole kind. So this
                // only checks the kind's limit.
                drop(MessagePermit::take(mailbox.clone())?);
                unstarted.start();
                tokio::select! {
                    biased;
                    room = mailbox.room.acquire() => room,
                    () = engine.env.clock.sleep(engine.env.options.permit_wait) => {
                        return Err(full("actor_mailbox", kind.options.mailbox));
                    }
                }
            }
        };
        // The mailbox has closed.
        let Ok(room) = room else { return take(unsent).map(Delivery::Returned) };

        let (reply_to, reply) = matches!(mode, Mode::Ask | Mode::Subscribe).then(oneshot::channel).unzip();
        let receipt = Receipt { reply_to, permit: MessagePermit::take(mailbox.clone())? };
        let pushed = mailbox.push(room, Envelope { message: take(unsent)?, span: self.message_span(mode), receipt });
        unstarted.start();
        match (pushed, reply) {
            (Err(message), _) => Ok(Delivery::Returned(message)),
            (Ok(()), Some(reply)) => reply.await.map_err(|_| EngineError::OutcomeUnknown { op: ASK })?,
            (Ok(()), None) => Ok(Delivery::Done(None)),
        }
    }
}

/// Starts the supervisor of a new mailbox, at the latest when it is dropped.
struct Unstarted<'a> {
    engine: &'a EngineHandle,
    mailbox: &'a Arc<Mailbox>,
    opened: Option<Opened>,
}

impl Unstarted<'_> {
    fn start(&mut self) {
        if let Some(opened) = self.opened.take() {
            supervisor::start(self.engine, self.mailbox.clone(), opened);
        }
    }
}

impl Drop for Unstarted<'_> {
    fn drop(&mut self) {
        self.start();
    }
}

/// Delivers the message of a peer. It is never passed on: the peer finds the next owner itself.
pub(crate) async fn answer(engine: EngineHandle, request: ToActor) -> EngineResult<Option<Bytes>> {
    let target = Target { kind: request.kind.into(), key: request.key.into() };
    let mut message = Some(Message::received(request.call));
    let mode = if request.is_ask { Mode::Ask } else { request.forwarded_from.map_or(Mode::Tell, Mode::Forward) };
    let reply = target.deliver_here(&engine, &mut message, mode).await?;
    reply.map(|reply| reply.encode()).transpose().map_err(|error| {
        tracing::error!(
            kind = &*target.kind,
            %error,
            "the reply of a live actor cannot be encoded; the message was handled, but the caller gets \
             `outcome_unknown`"
        );
        EngineError::OutcomeUnknown { op: ASK }
    })
}
