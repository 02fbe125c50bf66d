//! Keeps the intents of a partition from their commit to their delivery, in order for each target.
//!
//! An intent is stored in the same commit as its cause, is delivered once that commit is durable, and is deleted after
//! the target has stored it. It carries effects to one target partition, such as posts or the release of a quota's
//! slot. Their total size, or `weight`, is limited for each intent.

use crate::write::slot::Slot;
use leasehold_core::command::Command;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::error::EngineError;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::limits::effects;
use leasehold_core::record::{Effect, Intent, Kinded, Named};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// A placeholder commit number, used between [`Outbox::pack`] and [`Outbox::staged`].
const STAGING: u64 = u64::MAX;

/// The size of undelivered posts at which workers can no longer post new executions.
const POST_BYTES_MAX: usize = 16 << 20;

fn post_bytes(effects: &[Effect]) -> usize {
    effects.iter().filter_map(Effect::as_post).map(|post| post.size()).sum()
}

fn weight(effects: &[Effect]) -> usize {
    effects.iter().map(Effect::weight).sum()
}

/// Splits off the first effects that fit into one intent.
fn take_chunk<'e>(effects: &mut &'e [Effect]) -> Option<&'e [Effect]> {
    let mut sum = 0;
    let fitting = effects.iter().take_while(|effect| {
        sum += effect.weight();
        sum <= Intent::WEIGHT_MAX
    });
    effects.split_off(..fitting.count().max(1))
}

/// The undelivered intents of one partition.
#[derive(Default)]
pub(crate) struct Outbox {
    /// The intents for each target, with the numbers of the commits that store them. No queue is empty.
    queues: BTreeMap<Partition, VecDeque<(u64, Arc<Intent>)>>,
    /// The targets with a delivery in progress. Allowing one per target keeps intents in order.
    sending: BTreeSet<Partition>,
    /// The deletions of delivered intents.
    delivered: Vec<Change>,
    /// The highest intent number used so far.
    number: u64,
    /// The bytes of the posts in all queues.
    post_bytes: usize,
    /// True while the metric for the oldest post is up to date.
    is_metered: bool,
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Rejects a worker's command that posts a new execution while the outbox is full. Other commands always pass.
    pub fn check_room(&self, command: &Command, set: &ChangeSet) -> Result<(), EngineError> {
        let is_of_worker = matches!(command, Command::AppendSteps(_) | Command::FinishMessages(_));
        if self.post_bytes >= POST_BYTES_MAX && is_of_worker && set.posts.iter().any(|post| post.creates()) {
            let pool = "undelivered_post_bytes";
            let max = POST_BYTES_MAX as u64;
            return Err(EngineError::ResourceExhausted { pool, max, retry_after_ms: Some(100) });
        }
        Ok(())
    }

    /// Returns itself if its oldest post may have changed since the last call.
    pub fn if_changed(&mut self) -> Option<&Self> {
        (!std::mem::replace(&mut self.is_metered, true)).then_some(self)
    }

    /// Returns the time of the oldest post that is not delivered.
    pub fn oldest_post(&self) -> Option<TimestampMs> {
        let queues = self.queues.values().take_while(|_| self.post_bytes > 0);
        let first = queues.filter_map(|queue| queue.iter().flat_map(|(_, one)| &one.effects).find_map(Effect::as_post));
        first.map(|post| post.at).min()
    }

    /// Returns an empty outbox that continues the numbering of this one.
    ///
    /// A partition that is being handed over still gives tasks back, in the same epoch. A repeated number would
    /// overwrite a stored intent.
    pub fn successor(&self) -> Self {
        Self { number: self.number, ..Self::default() }
    }

    /// Queues an intent that recovery found in the store.
    pub fn inherit(&mut self, intent: Arc<Intent>) {
        self.number = self.number.max(intent.number);
        self.post_bytes += post_bytes(&intent.effects);
        self.queues.entry(intent.target).or_default().push_back((0, intent));
    }

    /// Adds a decision's intents, and the deletions of delivered intents, to its changes.
    pub fn pack(&mut self, set: &mut ChangeSet, slot: &Slot, config: &PartitionConfig) {
        let mut found = Vec::new();
        // Derive the effects that the changes have on other partitions, such as freeing a quota's slot.
        for change in &set.changes {
            effects(change, &mut found);
        }
        found.extend(set.sends.drain(..).map(Effect::Command));
        // New posts change the oldest post only if the outbox had none.
        self.is_metered &= self.post_bytes > 0 || set.posts.is_empty();
        found.extend(set.posts.drain(..).map(Effect::Post));
        self.post_bytes += post_bytes(&found);

        set.changes.append(&mut self.delivered);

        let mut targets = BTreeMap::<Partition, Vec<Effect>>::new();
        for effect in found {
            targets.entry(effect.target(config)).or_default().push(effect);
        }
        for (target, found) in targets {
            let queue = self.queues.entry(target).or_default();
            let mut rest = &found[..];
            while let Some(chunk) = take_chunk(&mut rest) {
                // Append to the target's last intent if that has room and its commit is still open.
                let open = queue.pop_back_if(|(commit, open)| {
                    *commit == slot.commit() && weight(&open.effects) + weight(chunk) <= Intent::WEIGHT_MAX
                });
                let old = open.map(|(_, intent)| intent);
                self.number += 1;
                let fresh = || Intent { epoch: slot.epoch(), number: self.number, target, effects: Vec::new() };
                let mut intent = old.as_deref().map_or_else(fresh, Intent::clone);
                intent.effects.extend_from_slice(chunk);
                let intent = Arc::new(intent);
                queue.push_back((STAGING, Arc::clone(&intent)));
                set.changes.push(Change {
                    key: intent.key(),
                    old: old.map(Kinded::into_record),
                    new: Some(intent.into_record()),
                });
            }
        }
    }

    /// Notes the commit that took the intents of [`Self::pack`].
    pub fn staged(&mut self, commit: u64) {
        for queue in self.queues.values_mut() {
            queue.iter_mut().rev().take_while(|(at, _)| *at == STAGING).for_each(|(at, _)| *at = commit);
        }
    }

    /// Begins a delivery. Returns its target and its intents.
    ///
    /// Only durable intents are delivered. The batch ends once it reaches the maximum weight of one intent.
    pub fn begin(&mut self, durable: u64) -> Option<(Partition, Vec<Arc<Intent>>)> {
        let (target, queue) =
            self.queues.iter().find(|(target, queue)| queue[0].0 <= durable && !self.sending.contains(*target))?;
        self.sending.insert(*target);

        let mut sum = 0;
        let first = queue.iter().take_while(|(commit, intent)| {
            let has_room = sum < Intent::WEIGHT_MAX;
            sum += weight(&intent.effects);
            has_room && *commit <= durable
        });
        Some((*target, first.map(|(_, intent)| Arc::clone(intent)).collect()))
    }

    /// Ends a delivery of `count` intents. The next [`Self::pack`] deletes them.
    ///
    /// Returns true if they only release quota slots. Repeating a release writes nothing, so their deletion can wait.
    pub fn end(&mut self, target: Partition, count: usize) -> bool {
        let mut can_wait = true;
        self.sending.remove(&target);
        self.is_metered &= self.post_bytes == 0;
        for (_, intent) in self.queues.entry(target).or_default().drain(..count) {
            self.post_bytes -= post_bytes(&intent.effects);
            can_wait &= intent.effects.iter().all(|effect| matches!(effect, Effect::Release(..)));
            self.delivered.push(Change { key: intent.key(), old: Some(intent.into_record()), new: None });
        }
        self.queues.retain(|_, queue| !queue.is_empty());
        can_wait
    }

    /// Makes all deliveries that are under way due again.
    pub fn abandon(&mut self) {
        self.sending.clear();
    }

    /// Returns true if the next [`Self::pack`] deletes an intent.
    pub fn has_delivered(&self) -> bool {
        !self.delivered.is_empty()
    }
}
