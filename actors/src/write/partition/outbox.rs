//! Keeps the intents of a partition from their commit to their delivery, in order for each target.

use crate::write::slot::Slot;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::limits::effects;
use leasehold_core::record::{Effect, Intent, Kinded, Named};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The commit of an intent that is being staged.
const STAGING: u64 = u64::MAX;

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

#[derive(Default)]
pub(super) struct Outbox {
    /// Intents with their commits. No queue is empty.
    queues: BTreeMap<Partition, VecDeque<(u64, Arc<Intent>)>>,
    sending: BTreeSet<Partition>,
    /// The deletions of delivered intents.
    delivered: Vec<Change>,
    number: u64,
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns an empty outbox whose intents follow these.
    ///
    /// A partition that is being handed over still gives tasks back, in the same epoch. A repeated number would
    /// overwrite a stored intent.
    pub fn successor(&self) -> Self {
        Self { number: self.number, ..Self::default() }
    }

    /// Takes in a stored intent.
    pub fn inherit(&mut self, intent: Arc<Intent>) {
        self.number = self.number.max(intent.number);
        self.queues.entry(intent.target).or_default().push_back((0, intent));
    }

    /// Adds the intents of a decision to its changes. An intent grows while its commit has not left.
    pub fn pack(&mut self, set: &mut ChangeSet, slot: &Slot, config: &PartitionConfig) {
        let mut found = Vec::new();
        for change in &set.changes {
            effects(change, &mut found);
        }
        found.extend(set.sends.drain(..).map(Effect::Command));
        set.changes.append(&mut self.delivered);
        let mut targets = BTreeMap::<Partition, Vec<Effect>>::new();
        for effect in found {
            targets.entry(effect.target(config)).or_default().push(effect);
        }
        for (target, found) in targets {
            let queue = self.queues.entry(target).or_default();
            let mut rest = &found[..];
            while let Some(chunk) = take_chunk(&mut rest) {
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

    /// Begins a delivery. Returns its target, the number of its intents and their effects.
    ///
    /// It takes no further intent once it has the weight of a full one.
    pub fn begin(&mut self, durable: u64) -> Option<(Partition, usize, Vec<Effect>)> {
        let (target, queue) =
            self.queues.iter().find(|(target, queue)| queue[0].0 <= durable && !self.sending.contains(*target))?;
        self.sending.insert(*target);
        let (mut count, mut effects) = (0, Vec::new());
        while let Some((_, intent)) =
            queue.get(count).filter(|(commit, _)| *commit <= durable && weight(&effects) < Intent::WEIGHT_MAX)
        {
            effects.extend_from_slice(&intent.effects);
            count += 1;
        }
        Some((*target, count, effects))
    }

    /// Ends a delivery. The next [`Self::pack`] deletes so many intents.
    pub fn end(&mut self, target: Partition, count: usize) {
        self.sending.remove(&target);
        for (_, intent) in self.queues.entry(target).or_default().drain(..count) {
            self.delivered.push(Change { key: intent.key(), old: Some(intent.into_record()), new: None });
        }
        self.queues.retain(|_, queue| !queue.is_empty());
    }
}
