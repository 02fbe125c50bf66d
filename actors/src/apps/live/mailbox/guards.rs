//! Guards that keep a live actor running, or keep it stopped.
//!
//! A subscription, or a reply that is still being computed, has a [`Keeper`], so that the actor does not stop as idle.
//! An operator's stop has a [`Holder`]. Both are counted in the mailbox, where the key's task checks them.

use super::{Mailbox, Status};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Prevents an idle stop. The idle time starts again when it is dropped.
pub(in crate::apps::live) struct Keeper {
    mailbox: Arc<Mailbox>,
    is_subscriber: bool,
}

/// Stops the actor, and lets none start until it is dropped.
pub(in crate::apps::live) struct Holder(Arc<Mailbox>);

impl Mailbox {
    pub fn keep(self: &Arc<Self>) -> Keeper {
        self.queue().keepers += 1;
        Keeper { mailbox: self.clone(), is_subscriber: false }
    }

    /// Like [`Self::keep`], but also starts the actor whenever it has no instance. Returns `None` if it is closed.
    pub fn keep_for_subscriber(self: &Arc<Self>) -> Option<Keeper> {
        let mut queue = self.queue();
        if self.is_closed() {
            return None;
        }
        queue.keepers += 1;
        queue.subscribers += 1;
        // A test clock skips ahead while actors are `Waiting`. This one is about to start, so it must count as busy.
        if matches!(queue.status, Status::Waiting(_)) {
            queue.status = Status::Between;
        }
        self.wake();
        Some(Keeper { mailbox: self.clone(), is_subscriber: true })
    }

    pub fn has_subscriber(&self) -> bool {
        self.queue().subscribers > 0
    }

    /// Asks the actor to stop. Returns the guard, and whether an instance is running or starting.
    ///
    /// Returns `None` if the mailbox is closed.
    pub fn hold(self: &Arc<Self>) -> Option<(Holder, bool)> {
        let queue = self.queue();
        if self.is_closed() {
            return None;
        }
        self.holders.fetch_add(1, Ordering::AcqRel);
        self.wake();
        Some((Holder(self.clone()), queue.started_at.is_some() || matches!(queue.status, Status::Running { .. })))
    }

    #[inline]
    pub fn is_held(&self) -> bool {
        self.holders.load(Ordering::Acquire) > 0
    }

    /// Returns true if a [`Holder`] forbids a start, and in that case tells the holders that the actor has stopped.
    ///
    /// The key's task calls this while it has no instance.
    pub fn enter_hold(&self) -> bool {
        let mut queue = self.queue();
        if self.is_held() {
            queue.status = Status::Held;
            self.stopped.notify_waiters();
        } else if matches!(queue.status, Status::Held) {
            queue.status = Status::Between;
        }
        self.is_held()
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let mut queue = self.mailbox.queue();
        queue.keepers -= 1;
        queue.subscribers -= u32::from(self.is_subscriber);
        queue.was_released = true;
        self.mailbox.wake();
    }
}

impl Holder {
    /// Waits until the instance has stopped and its writes are settled. Returns false if the mailbox closes first.
    pub async fn until_stopped(&self) -> bool {
        loop {
            let stopped = self.0.stopped.notified();
            {
                let queue = self.0.queue();
                let is_closed = self.0.is_closed();
                if is_closed || matches!(queue.status, Status::Held) {
                    return !is_closed;
                }
            }
            stopped.await;
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let _queue = self.0.queue();
        self.0.holders.fetch_sub(1, Ordering::AcqRel);
        self.0.wake();
    }
}
