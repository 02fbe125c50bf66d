//! Passes envelopes from the senders to the actor's task.
//!
//! A sender takes a permit from `room`, and appends to `incoming`. The task takes all incoming envelopes at once, as
//! its *batch*, so it meets the senders at their lock only once for many messages. It also returns the permits
//! together: for each [`PORTION`] of messages, before it takes the next batch, and whenever it waits.
//!
//! A busy task wakes only one waiting sender for each portion. If it woke all of them, most would queue one message
//! and wait again. Before the task itself waits, it wakes as many senders as there is room for.

use super::{CallName, Demand, Incoming, Mailbox, Popped, Queue, Status};
use crate::apps::live::envelope::{Envelope, MessageSpan, Queued, ReplyChannel, Reserved};
use crate::apps::live::payload::Message;
use parking_lot::MutexGuard;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The number of permits that a busy task returns at once.
const PORTION: u32 = 128;

/// Counts a sender that waits for room, until it is dropped.
pub(in crate::apps::live) struct WaitingSender<'a>(&'a Mailbox);

impl Drop for WaitingSender<'_> {
    fn drop(&mut self) {
        self.0.incoming.lock().waiting_senders -= 1;
    }
}

impl Mailbox {
    #[inline]
    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Returns `None` if a message fits now. Otherwise the caller must keep the result while it waits for `room`.
    pub fn begin_wait_for_room(&self) -> Option<WaitingSender<'_>> {
        let mut incoming = self.incoming.lock();
        let is_full = incoming.spare_room == 0 && self.room.available_permits() == 0;
        incoming.waiting_senders += u32::from(is_full);
        is_full.then(|| WaitingSender(self))
    }

    /// Queues a message, and returns the number of incoming messages.
    ///
    /// Returns the message instead if the mailbox is closed or full, or if it is an ask that would deadlock (`chain.rs`).
    #[inline(always)]
    pub fn push(
        &self,
        reserved: Reserved<'_>,
        message: Message,
        span: MessageSpan,
        reply_to: Option<ReplyChannel>,
    ) -> Result<usize, Message> {
        let Reserved { count, room, later } = reserved;
        let is_cycle = self.cycle(&message).is_some();
        let mut incoming = self.incoming.lock();
        if is_cycle || self.is_closed() {
            return Err(message);
        }
        if room.is_none() && incoming.spare_room > 0 {
            incoming.spare_room -= 1;
        } else {
            let Some(room) = room.or_else(|| self.room.try_acquire().ok()) else { return Err(message) };
            room.forget();
        }

        // `Receipt::take_over` takes these over.
        mem::forget((count, later));
        incoming.envelopes.push_back(Queued::new(message, span, reply_to));
        let (count, wakes_task) = (incoming.envelopes.len(), mem::take(&mut incoming.is_awaited));
        drop(incoming);
        if wakes_task {
            self.wake();
        }
        Ok(count)
    }

    /// Moves the first message that somebody still wants to `taken`, if `may_start` is true. Drops the asks before it
    /// whose callers have given up.
    ///
    /// The caller must at once fill the message's `Receipt`. If the queue is empty, the next push wakes the task.
    #[inline]
    pub fn pop(self: &Arc<Self>, may_start: bool, taken: &mut Option<Queued>) -> Popped {
        let mut queue = loop {
            let mut queue = self.queue();
            let is_closed = queue.batch.is_empty() && self.refill(&mut queue);
            let Some(first) = queue.batch.front() else {
                queue.status = Status::Between;
                let was_released = mem::take(&mut queue.was_released);
                return Popped::Empty { is_closed, is_kept: queue.keepers > 0, was_released };
            };
            if !first.is_abandoned() {
                break queue;
            }
            self.settle_first(queue);
        };

        if queue.unreturned_room >= PORTION {
            self.pass_on_room(&mut queue, &mut self.incoming.lock(), 1);
        }
        *taken = if may_start { queue.pop_front() } else { None };
        let Some(first) = taken else {
            queue.status = Status::Between;
            self.pass_on_room(&mut queue, &mut self.incoming.lock(), u32::MAX);
            return Popped::Blocked;
        };
        queue.status = Status::running(CallName::Method(first.method));
        queue.waits.chain = mem::take(&mut first.chain);
        Popped::Message
    }

    /// Takes the next batch, once the last one is used up. Returns true if it has found the mailbox closed.
    fn refill(&self, queue: &mut Queue) -> bool {
        let mut incoming = self.incoming.lock();
        incoming.is_awaited = incoming.envelopes.is_empty();
        let senders_max = if incoming.is_awaited { u32::MAX } else { 1 };
        self.pass_on_room(queue, &mut incoming, senders_max);
        if incoming.is_awaited {
            queue.batch.free_buffer();
            incoming.envelopes.free_buffer();
        } else {
            mem::swap(&mut queue.batch, &mut incoming.envelopes);
        }
        self.is_closed()
    }

    /// Returns the permits of the envelopes that the task has taken. It calls this before it waits.
    pub fn return_room(&self) {
        self.release_room(&mut self.queue());
    }

    #[inline]
    fn release_room(&self, queue: &mut Queue) {
        if queue.unreturned_room > 0 {
            self.pass_on_room(queue, &mut self.incoming.lock(), u32::MAX);
        }
    }

    /// Returns the task's permits, and wakes up to `senders_max` of the senders that wait for one.
    #[inline]
    fn pass_on_room(&self, queue: &mut Queue, incoming: &mut Incoming, senders_max: u32) {
        incoming.spare_room += mem::take(&mut queue.unreturned_room);
        let woken = incoming.waiting_senders.min(senders_max).min(incoming.spare_room);
        if woken > 0 {
            incoming.spare_room -= woken;
            self.room.add_permits(woken as usize);
        }
    }

    /// Takes the envelope that [`Self::first_demand`] has seen, which fails because its actor cannot start.
    pub fn take_first(self: &Arc<Self>) -> Option<Envelope> {
        self.queue().pop_front().map(|first| first.into_envelope(self))
    }

    /// Returns whether the first message is an ask or a tell. Drops the asks whose callers have given up. If there is no
    /// message, the next push wakes the task.
    ///
    /// The message stays queued while the actor starts, so that a handover can still forward it first. But it returns
    /// its permit to `room` now, so it no longer counts toward the mailbox's capacity.
    pub fn first_demand(self: &Arc<Self>) -> Option<Demand> {
        loop {
            let mut queue = self.queue();
            if queue.batch.is_empty() {
                self.refill(&mut queue);
            }
            let first = queue.batch.front()?;
            if first.is_abandoned() {
                self.settle_first(queue);
                continue;
            }

            let demand = if first.reply_to.is_some() { Demand::Ask } else { Demand::Tell };
            // Whoever waits for this message also waits for the start hook.
            queue.waits.chain = first.chain.clone();
            queue.unreturned_room += u32::from(!mem::replace(&mut queue.has_first_returned_room, true));
            self.release_room(&mut queue);
            return Some(demand);
        }
    }

    /// Drops the first message as handled. The lock is released first, because that drops a value of the application.
    fn settle_first(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue>) {
        let abandoned = queue.pop_front();
        drop(queue);
        if let Some(abandoned) = abandoned {
            abandoned.into_envelope(self).receipt.permit.settle();
        }
    }

    /// Closes the mailbox if nobody wants its actor, and returns true in that case.
    pub fn retire(&self, ignores_subscribers: bool) -> bool {
        let queue = self.queue();
        let incoming = self.incoming.lock();
        let is_empty = queue.batch.is_empty() && incoming.envelopes.is_empty();
        let is_unwanted = is_empty && !self.is_held() && (ignores_subscribers || queue.subscribers == 0);
        self.is_closed.fetch_or(is_unwanted, Ordering::Release);
        is_unwanted
    }

    /// Closes the mailbox. Returns asks to their callers, and collects the tells in their order.
    pub fn close(self: &Arc<Self>) -> Vec<Envelope> {
        let envelopes = {
            let mut queue = self.queue();
            let mut incoming = self.incoming.lock();
            self.is_closed.store(true, Ordering::Release);
            queue.batch.take_all().chain(incoming.envelopes.take_all())
        };
        self.room.close();
        self.later_room.close();
        self.stopped.notify_waiters();
        self.kind.activity.forget(self);
        envelopes.filter_map(|queued| queued.into_envelope(self).return_ask()).collect()
    }
}

impl Queue {
    #[inline]
    fn pop_front(&mut self) -> Option<Queued> {
        let envelope = self.batch.pop_front()?;
        self.unreturned_room += u32::from(!mem::take(&mut self.has_first_returned_room));
        Some(envelope)
    }
}
