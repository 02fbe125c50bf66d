//! Tracks the durable end of each partition's event log, and pushes new entries to subscribers.
//!
//! An entry's id is an epoch and a number, which starts at 1 in each epoch. The *head* of a log is its latest position:
//! the id of its last entry, or number 0 of an epoch that has no entries yet. Committers advance the heads of this
//! node's partitions, and `cluster/relay.rs` those of other nodes. A subscriber that has missed pushes compares its
//! position with the heads, and reads the missing entries from the store.
//!
//! A `Tip` holds a log's head, and what else the node knows about the log's end.

use crate::shared::watched::Watched;
use leasehold_backend::{LoggedEvent, Part, Taken};
use leasehold_contract::SUBSCRIPTIONS_MAX;
use leasehold_core::event::EventId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Semaphore, broadcast, watch};
use uuid::Uuid;

/// The most reads of the store that all subscribers have under way.
pub(crate) const READS_MAX: usize = 4;

/// An entry that has become durable.
pub(crate) struct Pushed {
    pub partition: Partition,
    pub logged: LoggedEvent,
    /// False for an entry that another node has committed.
    pub is_own: bool,
}

impl Pushed {
    /// Returns true if a subscriber at the position `place` has missed no entry before this one.
    ///
    /// Returns false if `place` is in an earlier epoch, because only the store knows where that epoch ended.
    pub fn continues(&self, place: Option<EventId>) -> bool {
        place >= Some(EventId { number: self.logged.id.number - 1, ..self.logged.id })
    }
}

/// An entry, or `None` if a head or an owner has changed without an entry.
pub(crate) type Push = Option<Arc<Pushed>>;

/// The end of one log, as far as this node knows it.
#[derive(Clone, Copy)]
pub(crate) struct Tip {
    /// The last durable entry, or number 0 of an epoch that has none.
    pub head: EventId,
    /// The first epoch of the partition and its time, if this node was the first owner.
    pub born: Option<(u64, TimestampMs)>,
    /// A head with the number 0, and the id of the last entry of the earlier epochs. This saves a read of the store.
    pub before: Option<(EventId, EventId)>,
    /// The number of actors for the partition on this node. One may start before its predecessor is dropped.
    pub owners: u32,
}

/// The logs of a node.
pub(crate) struct Logs {
    tips: BTreeMap<Partition, Mutex<Tip>>,
    /// Broadcasts each new entry to the subscribers.
    pub pushes: broadcast::Sender<Push>,
    /// The identity of the store, which cursors carry.
    pub store: OnceLock<Uuid>,
    /// Limits the number of subscriptions.
    pub permits: Arc<Semaphore>,
    /// Limits their concurrent reads of the store.
    pub reads: Semaphore,
    /// Counts the subscribers that need the entries of other nodes, which are relayed only while there is one.
    pub audience: SubscriberCount,
    /// Has a receiver for each other node that follows this one's logs.
    pub relays: watch::Sender<()>,
}

impl Logs {
    /// Creates logs whose subscribers read the store once they are `buffer` entries behind.
    pub fn new(partitions: &PartitionConfig, buffer: usize) -> Arc<Self> {
        let tip = Tip { head: EventId { epoch: 0, number: 0 }, born: None, before: None, owners: 0 };
        Arc::new(Self {
            tips: partitions.all().map(|partition| (partition, Mutex::new(tip))).collect(),
            pushes: broadcast::Sender::new(buffer.max(1)),
            store: OnceLock::new(),
            permits: Arc::new(Semaphore::new(SUBSCRIPTIONS_MAX)),
            reads: Semaphore::new(READS_MAX),
            audience: SubscriberCount::default(),
            relays: watch::Sender::new(()),
        })
    }

    /// Returns the number of subscriptions on this node.
    pub fn subscribers(&self) -> usize {
        SUBSCRIPTIONS_MAX - self.permits.available_permits()
    }

    pub fn tips(&self) -> Vec<(Partition, Tip)> {
        self.tips.iter().map(|(partition, tip)| (*partition, *tip.lock())).collect()
    }

    /// Returns the id of the last entry at or before `head`, or `head` itself if the log has never had an entry.
    ///
    /// Returns `None` if the caller must read the store to find out.
    pub fn last_entry(&self, partition: Partition, head: EventId) -> Option<EventId> {
        let tip = *self.tips.get(&partition)?.lock();
        if head.number > 0 || tip.born.is_some_and(|(epoch, _)| epoch == head.epoch) {
            return Some(head);
        }
        tip.before.filter(|(known, _)| *known == head).map(|(_, last)| last)
    }

    /// Remembers the last entry before a head without entries.
    pub fn note_last_entry(&self, partition: Partition, head: EventId, last: EventId) {
        if let Some(tip) = self.tips.get(&partition) {
            tip.lock().before = Some((head, last));
        }
    }

    /// Returns the heads of the logs that this node writes.
    pub fn own_heads(&self) -> Vec<(Partition, EventId)> {
        self.tips()
            .into_iter()
            .filter(|(_, tip)| tip.owners > 0)
            .map(|(partition, tip)| (partition, tip.head))
            .collect()
    }

    /// Advances the known heads to those that another node has reported.
    pub fn raise(&self, heads: Vec<(Partition, EventId)>) {
        let mut has_risen = false;
        for (partition, head) in heads {
            if let Some(mut tip) = self.tips.get(&partition).map(Mutex::lock).filter(|tip| tip.head < head) {
                tip.head = head;
                has_risen = true;
            }
        }
        if has_risen {
            drop(self.pushes.send(None));
        }
    }

    /// Pushes an entry that another node has committed.
    pub fn relayed(&self, partition: Partition, logged: LoggedEvent) {
        if let Some(mut tip) = self.tips.get(&partition).map(Mutex::lock) {
            tip.head = tip.head.max(logged.id);
            drop(self.pushes.send(Some(Arc::new(Pushed { partition, logged, is_own: false }))));
        }
    }

    /// Marks a partition as written by this node for as long as the result lives.
    pub fn own(self: &Arc<Self>, taken: &Taken, now: TimestampMs) -> Owned {
        self.change(taken.partition, |tip| {
            tip.owners += 1;
            tip.head = tip.head.max(EventId { epoch: taken.epoch, number: 0 });
            tip.born = taken.previous_owner.is_none().then_some((taken.epoch, now));
        });
        Owned { logs: self.clone(), partition: taken.partition }
    }

    /// Changes a tip, and tells the subscribers to compare their positions with the heads.
    fn change(&self, partition: Partition, change: impl FnOnce(&mut Tip)) {
        if let Some(tip) = self.tips.get(&partition) {
            change(&mut tip.lock());
            // It fails only without subscribers.
            drop(self.pushes.send(None));
        }
    }

    /// Records the events of a commit. Call this before any response is sent, so that a later subscription from "now"
    /// starts after these events.
    pub fn committed(&self, part: &Part) {
        let partition = part.expected.partition;
        let entries = &part.changes.events;
        if entries.is_empty() {
            return;
        }

        let Some(mut tip) = self.tips.get(&partition).map(Mutex::lock) else { return };
        let has_listeners = self.subscribers() > 0 || self.relays.receiver_count() > 0;
        for (number, entry) in (part.first_event..).zip(entries) {
            let id = EventId { epoch: part.expected.epoch, number };
            tip.head = tip.head.max(id);
            if has_listeners {
                let logged = LoggedEvent { id, event: entry.clone() };
                drop(self.pushes.send(Some(Arc::new(Pushed { partition, logged, is_own: true }))));
            }
        }
    }
}

/// Counts subscribers.
#[derive(Default)]
pub(crate) struct SubscriberCount(Watched<usize>);

/// Counts as one subscriber while it lives.
#[derive(Debug)]
pub(crate) struct SubscriberGuard(Watched<usize>);

impl SubscriberCount {
    /// Adds a subscriber, until the guard is dropped.
    pub fn attend(&self) -> SubscriberGuard {
        self.0.change(|count| *count += 1);
        SubscriberGuard(self.0.clone())
    }

    /// Waits until there is a subscriber.
    pub async fn present(&self) {
        self.0.until(|count| (*count > 0).then_some(())).await;
    }

    /// Waits until there is no subscriber.
    pub async fn absent(&self) {
        self.0.until(|count| (*count == 0).then_some(())).await;
    }
}

impl Drop for SubscriberGuard {
    fn drop(&mut self) {
        self.0.change(|count| *count -= 1);
    }
}

/// Marks a log as written by this node, for as long as the partition's actor holds it.
pub(crate) struct Owned {
    logs: Arc<Logs>,
    partition: Partition,
}

impl Drop for Owned {
    fn drop(&mut self) {
        self.logs.change(self.partition, |tip| tip.owners -= 1);
    }
}
