//! Sets the timers that delete the SDKs' own idempotency keys, which keeps the index of keys small.
//!
//! The SDKs generate a key for a submit so that they can retry it safely, and that key is useless after a few minutes.
//! One timer deletes many keys. The list of keys that have no timer yet is only in memory. If a restart loses it, those
//! keys stay as long as their executions, like user-supplied keys.

use crate::env::Env;
use leasehold_core::command::DismissReminders;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Idempotency, Kinded, Named, Record, StoredCommand, Timer};
use leasehold_core::retention::{CleanupMarker, Reminded};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// The maximum number of keys for one timer.
const TIMER_KEYS: usize = 64;

/// The deduplication window that the SDKs set for generated keys.
const WINDOW_MS: u64 = 600_000;

/// The keys that wait for a timer, oldest first.
#[derive(Default)]
pub(crate) struct GeneratedKeys(Vec<Arc<Idempotency>>);

impl GeneratedKeys {
    /// Gathers the keys of changes that are about to be staged, and adds the timers to them.
    pub fn follow(&mut self, env: &Env, partition: Partition, set: &mut ChangeSet, now: TimestampMs) {
        // `keeps_all` means that retention is turned off.
        if env.keeps_all {
            return;
        }

        let mut timers = Vec::new();
        for change in &set.changes {
            if let Some(Record::Idempotency(known)) = &change.new
                && known.key.is_generated()
                && known.expires_at.since(now) <= WINDOW_MS
            {
                self.0.push(known.clone());
                timers.extend(self.timer_if_due(partition, now));
            }
        }
        set.changes.extend(timers);
    }

    /// Returns a timer for all collected keys, if there are enough of them or the oldest has expired.
    pub fn timer_if_due(&mut self, partition: Partition, now: TimestampMs) -> Option<Change> {
        if self.0.len() < TIMER_KEYS && now < self.0.first()?.expires_at {
            return None;
        }

        let keys = std::mem::take(&mut self.0);
        let last = keys.iter().max_by_key(|known| known.expires_at)?;
        let reminders =
            keys.iter().map(|known| Arc::new(CleanupMarker::at_once(Reminded::Key(known.key.clone())))).collect();
        // Dismissing a key's cleanup marker is what deletes the key. The marker itself need not be stored.
        let command = StoredCommand::of(&DismissReminders { partition, reminders })
            .inspect_err(|error| {
                tracing::error!(
                    %partition,
                    %error,
                    "could not schedule the cleanup of generated idempotency keys; the keys will be removed with \
                     their executions"
                );
            })
            .ok()?;

        // The execution's id makes the timer's name unique.
        let name = [&b"keys"[..], &last.execution_id.uuid().as_bytes()[..]].concat();
        let timer = Arc::new(Timer::new(last.expires_at, &name, command));
        Some(Change { key: timer.key(), old: None, new: Some(timer.into_record()) })
    }
}
