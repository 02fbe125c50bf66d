//! Puts a message into a mailbox on this node, after the key's earlier owners have forwarded theirs.
//!
//! When a key moves to this node, its previous owner forwards the messages that were queued there. New messages wait
//! for those, so that each sender's messages keep their order.
//!
//! A mailbox belongs to one [ownership term](crate::apps::ownership_term), and `supervisor.rs` has the task that runs
//! its actor. An [ask](crate::apps::live) also carries a channel for its reply.

use super::json::deliver_json;
use super::stamps;
use super::{ASK, Mode, Target, supervisor};
use crate::apps::live::direct::post;
use crate::apps::live::envelope::{Delivery, MessageCount, ReplyChannel, Reserved};
use crate::apps::live::errors::{full, not_registered, not_run};
use crate::apps::live::handover::{self, Until};
use crate::apps::live::kind::Opened;
use crate::apps::live::mailbox::Mailbox;
use crate::apps::live::payload::{LARGE_BYTES, Message, Payload};
use crate::apps::live::{check_name, scope};
use crate::apps::ownership_term::OwnershipTerm;
use crate::cluster::protocol::{MethodCall, ToActor};
use crate::engine::EngineHandle;
use crate::write::router::unserved;
use bytes::Bytes;
use futures::FutureExt;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::NodeId;
use leasehold_core::wire;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tracing::Instrument;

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
        // A forwarded message must always wait for its own set of earlier owners.
        let mut direct = engine.node.kinds.activity.find(&self.kind, &self.key).filter(|mailbox| {
            mode.forwarded_from().is_none()
                && message.as_mut().is_some_and(|message| mailbox.admits_directly(message, engine.env.clock.coarse()))
        });
        loop {
            let open = match direct.take() {
                Some(mailbox) => Open::running(&mailbox),
                None => Box::pin(self.open_here(engine, mode, message.as_mut())).await?,
            };
            match open.post(message, mode).await? {
                Delivery::Done(reply) => return Ok(reply),
                Delivery::Returned(returned) => *message = Some(*returned),
            }
        }
    }

    /// The fast path for an actor that is not running: opens its mailbox and queues the message, like [`post`].
    pub fn post_first(
        &self,
        engine: &EngineHandle,
        mut message: Message,
        reply_to: Option<ReplyChannel>,
    ) -> Result<usize, Message> {
        let mode = if reply_to.is_some() { Mode::Ask } else { Mode::Tell };
        let is_valid = check_name("kind", &self.kind).and_then(|()| check_name("key", &self.key)).is_ok();
        let term = is_valid.then(|| engine.env.terms.holding(self.partition(engine))).flatten();
        // Opening needs no wait if the term holds and has no earlier actors.
        let term = term.filter(|term| term.predecessors.are_gone.load(Ordering::Acquire));
        match term.and_then(|term| self.open_in(engine, term, mode, Some(&mut message)).now_or_never()) {
            Some(Ok(Some(open))) => post(&open.mailbox, message, reply_to),
            _ => Err(message),
        }
    }

    /// Finds or opens the key's mailbox on this node, and converts `message` to the actor's types.
    pub(super) async fn open_here(
        &self,
        engine: &EngineHandle,
        mode: Mode,
        mut message: Option<&mut Message>,
    ) -> EngineResult<Open> {
        let partition = self.partition(engine);
        loop {
            // If the partition has moved meanwhile, the next call of `term` fails, unless it has come back.
            if let Some(open) =
                self.open_in(engine, engine.term(partition).await?, mode, message.as_deref_mut()).await?
            {
                return Ok(open);
            }
        }
    }

    /// Like [`Self::open_here`], within one ownership term. Returns `None` if that has ended.
    async fn open_in(
        &self,
        engine: &EngineHandle,
        term: OwnershipTerm,
        mode: Mode,
        message: Option<&mut Message>,
    ) -> EngineResult<Option<Open>> {
        let kind = engine.node.kinds.get(&self.kind);
        if let Some(kind) = &kind {
            message.map_or(Ok(()), |message| kind.prepare(message))?;
            if mode.forwarded_from().is_some() {
                // Keep the partition from moving on while the previous owner is still forwarding.
                term.departure.note_forwarding(engine.env.clock.monotonic());
            }
            // A forwarded message waits only for the owners after the one that accepted it.
            let until = Until::Forwarded { after_epoch: mode.forwarded_from().unwrap_or(0) };
            handover::wait(engine, &term, Some((&self.kind, &self.key)), until).await;
        }
        if engine.env.terms.node_ended.is_set() || self.is_closed(engine, mode) {
            return Err(unserved(term.partition));
        }
        if term.ended.is_set() {
            return Ok(None);
        }

        let kind = kind.ok_or_else(|| not_registered(&self.kind))?;
        let Some((mailbox, opened)) = kind.mailbox(engine, &self.key, term)? else { return Ok(None) };
        // This caller has waited for all earlier owners, so later senders may use the fast path.
        if mode.forwarded_from().is_none() {
            mailbox.is_direct.store(true, Ordering::Release);
        }
        Ok(Some(Open { mailbox, opened }))
    }

    /// Returns true if a shutdown rejects the message. Until the grace period ends, a shutdown still admits the
    /// messages that already accepted work needs in order to finish.
    fn is_closed(&self, engine: &EngineHandle, mode: Mode) -> bool {
        let activity = &engine.node.kinds.activity;
        let continues_work = || match mode {
            Mode::Forward(_) => true,
            // A stop hook may ask from a spawned task or through another node.
            // So while such a hook runs, asks from outside an actor are admitted too.
            Mode::Ask => scope::is_inside(|_| true) || activity.lock().awaited_stop_hooks > 0,
            // Admit only tells from other actors. One that keeps telling itself would use the whole grace period.
            Mode::Tell | Mode::Outbox => scope::is_inside(|caller| caller != self),
            Mode::Subscribe => false,
        };
        activity.phases.closed.is_set() && (activity.phases.expired.is_set() || !continues_work())
    }

    /// Returns the encoded reply for another process. The method has run, so a failure leaves the outcome unknown.
    pub(super) fn encoded_reply(&self, reply: Option<EngineResult<Bytes>>) -> EngineResult<Option<Bytes>> {
        reply.transpose().map_err(|error| {
            tracing::error!(
                kind = &*self.kind,
                %error,
                "the reply of a live actor cannot be encoded; the message was handled, but the caller gets \
                 `outcome_unknown`"
            );
            EngineError::OutcomeUnknown { op: ASK }
        })
    }
}

/// A mailbox on this node. If it is new, its supervisor starts at the latest when this is dropped.
///
/// A supervisor ends at once if nobody wants its actor, so the caller first queues its message or subscribes.
pub(in crate::apps::live) struct Open {
    pub mailbox: Arc<Mailbox>,
    opened: Option<Opened>,
}

impl Open {
    /// Wraps a mailbox whose supervisor has been started.
    pub fn running(mailbox: &Arc<Mailbox>) -> Self {
        Self { mailbox: mailbox.clone(), opened: None }
    }

    fn start(&mut self) {
        if let Some(opened) = self.opened.take() {
            supervisor::start(self.mailbox.clone(), opened);
        }
    }

    /// Queues a message, and waits for the reply to an ask. Leaves the message in `unsent` if it is refused.
    pub async fn post(mut self, unsent: &mut Option<Message>, mode: Mode) -> EngineResult<Delivery> {
        let take = |unsent: &mut Option<Message>| unsent.take().ok_or(EngineError::OutcomeUnknown { op: mode.op() });
        let mailbox = &self.mailbox.clone();
        let options = &mailbox.kind.options;

        // Refuse an ask that would deadlock.
        if let Some(cycle) = unsent.as_ref().and_then(|message| mailbox.cycle(message)) {
            return Err(not_run(format!(
                "these actors would wait for each other: {cycle}; use tell for one of the calls"
            )));
        }

        // Reserve capacity: for the reply if the method computes it after returning, and then for the message.
        let mut later = None;
        if unsent.as_ref().is_some_and(|message| mailbox.kind.method_of(message).may_reply_late) {
            later = self.acquire(&mailbox.later_room, full("actor_laters", options.laters)).await?;
        }
        let mut room = None;
        if let Some(_waiting) = mailbox.begin_wait_for_room() {
            room = self.acquire(&mailbox.room, full("actor_mailbox", options.mailbox)).await?;
        }

        // Queue the message. Dropping `self` then starts the supervisor of a new mailbox.
        let (reply_to, reply) = (mode == Mode::Ask).then(oneshot::channel).unzip();
        let reserved = Reserved { count: count_message(mailbox)?, room, later };
        let span = mailbox.target.message_span(mode);
        let pushed = mailbox.push(reserved, take(unsent)?, span, reply_to);
        drop(self);
        match (pushed, reply) {
            (Err(message), _) => Ok(Delivery::Returned(Box::new(message))),
            (Ok(_), Some(reply)) => {
                reply.await.map_err(|_| EngineError::OutcomeUnknown { op: ASK })?.map_err(|error| *error)
            }
            (Ok(_), None) => Ok(Delivery::Done(None)),
        }
    }

    /// Waits briefly for a permit, and then fails with `full`. Returns `None` if the mailbox has closed.
    async fn acquire<'s>(
        &mut self,
        room: &'s Semaphore,
        full: EngineError,
    ) -> EngineResult<Option<SemaphorePermit<'s>>> {
        if let Ok(permit) = room.try_acquire() {
            return Ok(Some(permit));
        }

        // Fail at once if the whole kind is at its message limit. Do not keep that permit during the wait, or the
        // senders to one flooded actor could use up the permits of all actors of its kind.
        drop(count_message(&self.mailbox)?);
        self.start();
        let env = &self.mailbox.engine.env;
        tokio::select! {
            biased;
            permit = room.acquire() => Ok(permit.ok()),
            () = async { env.clock.sleep(env.options.permit_wait).await } => Err(full),
        }
    }
}

fn count_message(mailbox: &Mailbox) -> EngineResult<MessageCount<'_>> {
    MessageCount::take(mailbox).ok_or_else(|| full("actor_messages", mailbox.kind.options.messages_max))
}

impl Drop for Open {
    fn drop(&mut self) {
        self.start();
    }
}

/// Delivers the message of a peer. It is never passed on: the peer finds the next owner itself.
pub(crate) async fn answer(engine: &EngineHandle, from: NodeId, request: ToActor) -> EngineResult<Option<Bytes>> {
    let target = Target::new(&request.kind, &request.key);
    let mode = if request.is_ask { Mode::Ask } else { request.forwarded_from.map_or(Mode::Tell, Mode::Forward) };
    let span = leasehold_fleet::remote_call_span(request.call.trace.as_ref());

    if request.is_json {
        return Box::pin(deliver_json(engine, &target, &request.call, mode)).instrument(span).await;
    }
    let mut arrival = match request.stamp {
        Some(stamp) => Some(Box::pin(stamps::begin(engine, from, stamp)).await?),
        None => None,
    };
    // This future may be dropped at any wait, so each step is noted as soon as it has happened.
    let mut note_queued = |followers| {
        if let Some(arrival) = &mut arrival {
            arrival.followers = Some(followers);
        }
    };
    let mut message = Some(Message::received(request.call));
    let reply = target.deliver_here(engine, &mut message, mode).instrument(span).await?;
    note_queued(0);

    if request.followers.is_empty() {
        let Some(reply) = reply else { return Ok(None) };
        return target.encoded_reply(Some(encode_reply(engine, reply).await));
    }
    let followers = Box::pin(post_followers(engine, &target, request.followers, mode)).await;
    note_queued(followers);
    wire::encode_value(&followers).map(Some)
}

/// Encodes a reply. This runs in the task of the link, which a large one must not hold up.
async fn encode_reply(engine: &EngineHandle, reply: Payload) -> EngineResult<Bytes> {
    if let Ok(small) = reply.encode_within(LARGE_BYTES) {
        return Ok(small);
    }
    let large = engine.env.tasks.background().begin_apart(async move { reply.encode() }.boxed());
    Box::pin(large).await.unwrap_or(Err(EngineError::OutcomeUnknown { op: ASK }))
}

/// Queues a peer's [followers](super::followers), up to the first that needs a wait or an error. Returns the number queued.
async fn post_followers(engine: &EngineHandle, target: &Target, followers: Vec<MethodCall>, mode: Mode) -> usize {
    // While a previous owner forwards its queue, the mailbox admits nobody directly.
    let is_forwarded = mode.forwarded_from().is_some();
    let open = if is_forwarded { target.open_here(engine, mode, None).await.ok() } else { None };
    let mailbox = match &open {
        Some(open) => Some(open.mailbox.clone()),
        None => engine.node.kinds.activity.find(&target.kind, &target.key).filter(|_| !is_forwarded),
    };
    let Some(mailbox) = mailbox else { return 0 };

    let is_queued = |call: MethodCall| {
        let _span = leasehold_fleet::remote_call_span(call.trace.as_ref()).entered();
        let mut message = Message::received(call);
        let is_admitted = if is_forwarded {
            mailbox.kind.prepare(&mut message).is_ok()
        } else {
            mailbox.admits_directly(&mut message, engine.env.clock.coarse())
        };
        is_admitted && post(&mailbox, message, None).is_ok()
    };
    followers.into_iter().map(is_queued).take_while(|is_queued| *is_queued).count()
}
