//! Stages commands for a later time or for another partition.

use super::View;
use crate::ids::ExecutionId;
use crate::record::{Kinded, Post, PostBody, StoredCommand, Timer};
use crate::time::TimestampMs;
use std::sync::Arc;

impl View<'_> {
    /// Stages a timer without a read, so its time may depend on the present one.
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
