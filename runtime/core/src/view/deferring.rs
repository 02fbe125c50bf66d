//! Lets a rule stage the work that it cannot do in its own commit: a timer for a later time, and an intent or a post
//! for another partition. They are committed together with the rule's other changes, so a crash cannot lose them.

use super::View;
use crate::ids::ExecutionId;
use crate::record::{Kinded, Post, PostBody, StoredCommand, Timer};
use crate::time::TimestampMs;
use std::sync::Arc;

impl View<'_> {
    /// Stages a timer without checking for an existing one. The key may therefore depend on the current time: a read
    /// would need a load, after which the rule would run again with another time.
    ///
    /// No stored timer may have its time and name. Cancel the earlier timer first to replace it.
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
