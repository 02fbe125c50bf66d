//! Lets a rule stage the work that it cannot do in its own commit: a timer for a later time, and an intent or a post
//! for another partition. They are committed together with the rule's other changes, so a crash cannot lose them.

use super::View;
use crate::ids::ExecutionId;
use crate::record::{Kinded, Post, PostBody, StoredCommand, Timer};
use crate::time::TimestampMs;
use std::sync::Arc;

impl View<'_> {
    /// Stages a new timer. No stored timer may have the same time and name, so cancel a timer before replacing it.
    ///
    /// This does not check for an existing timer, so that the timer's time may depend on the current time. A check
    /// would need a load, after which the rule would run again with a later time, and so look for yet another key.
    pub fn set_timer(&mut self, timer: Timer) {
        self.put_new(Arc::new(timer).into_record());
    }

    /// Deletes a timer, unless it has fired or never existed.
    pub fn cancel_timer(&mut self, at: TimestampMs, name: &[u8]) {
        let key = Timer::key_of(at, name);
        if self.get(&key).is_some() {
            self.set(key, None);
        }
    }

    /// Stages a command for another partition. It is sent at least once, so a repeat must do no harm.
    pub fn send(&mut self, command: StoredCommand) {
        self.set.sends.push(command);
    }

    /// Stages a post for an execution of any partition. It takes effect once.
    pub(crate) fn post(&mut self, to: ExecutionId, at: TimestampMs, body: PostBody) {
        self.set.posts.push(Arc::new(Post { to, at, body }));
    }
}
