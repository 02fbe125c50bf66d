//! Records what the live actors, their callers and their subscribers see, and what the store commits.
//!
//! Before each event, the history fetches the store's new commits. So an update was durable at an event exactly if its
//! commit comes earlier in the history.

use super::actor::STORED_KEYS;
use super::book::Book;
use super::judge;
use crate::sim::Outcome;
use leasehold_backend::Part;
use leasehold_core::mailbox::ActorState;
use leasehold_core::record::Record;
use leasehold_memory::MemoryStore;
use leasehold_sdk::live::StopReason;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;
use tokio::time::Instant;

/// A sender, and the number of its call.
pub type Call = (usize, u64);

/// One update of a [`Book`]: the position of its [`Event::Updated`].
pub type Entry = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Call(usize, u64),
    Tick,
    Quits,
    Panics,
    StopHook(Option<StopReason>),
    Dropped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Replied,
    Accepted,
    NotRun,
    Unknown,
}

#[derive(Clone, Debug)]
pub enum Event {
    /// The position of this event identifies the instance.
    Started {
        key: &'static str,
        node: usize,
        fence: u64,
    },
    Step {
        instance: u64,
        step: Step,
    },
    Answered {
        key: &'static str,
        call: Call,
        answer: Answer,
    },
    /// `None` is a gap.
    Heard {
        key: &'static str,
        node: usize,
        item: Option<(u64, u64)>,
    },
    /// An instance has read its book, which ends with this entry.
    Loaded {
        instance: u64,
        last: Option<Entry>,
    },
    /// An entry was added in memory. Without an instance, an operator has added it.
    Updated {
        instance: Option<u64>,
        /// The entry that must be committed together with this one, directly before it.
        completes: Option<Entry>,
        /// True if this entry must be committed only together with one that completes it.
        is_partial: bool,
    },
    /// The method of a call has returned.
    Returned {
        call: Call,
    },
    /// The store has changed a book.
    Committed {
        key: &'static str,
        removed: Vec<Entry>,
        added: Vec<Entry>,
    },
    /// The last entry of a book has become known outside its actor.
    Shown {
        way: &'static str,
        last: Option<Entry>,
    },
    /// A message to a witness. The position of this event identifies the letter.
    Sent {
        instance: u64,
        witness: &'static str,
        last: Option<Entry>,
    },
    /// The position of this event identifies the instance of a witness.
    WitnessStarted,
    Received {
        letter: u64,
        instance: u64,
    },
    /// From now on, the store's restarts are the only events.
    Steady,
    /// For this long, a node may be unreachable or without a lease, so a new owner need not wait for it.
    Trouble {
        until: Duration,
    },
    Left {
        lost: u64,
    },
    /// All faults are long over, and these nodes are alive.
    Calm {
        nodes: Vec<usize>,
    },
}

pub struct History {
    began: Instant,
    store: MemoryStore,
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    events: Vec<(Duration, Event)>,
    /// The entries that the store has for each key.
    books: BTreeMap<&'static str, Vec<Entry>>,
}

impl History {
    pub fn new(store: MemoryStore) -> Self {
        store.keep_commits();
        Self { began: Instant::now(), store, log: Mutex::default() }
    }

    /// Records an event, and returns its position.
    pub fn note(&self, event: Event) -> u64 {
        let (at, mut log) = (self.began.elapsed(), self.log.lock());
        for part in self.store.take_commits() {
            log.note_commit(at, &part);
        }
        log.events.push((at, event));
        log.events.len() as u64 - 1
    }

    pub fn judge(&self, outcome: &mut Outcome, is_clustered: bool) {
        let events = &self.log.lock().events;
        for (position, (at, event)) in events.iter().enumerate() {
            writeln!(outcome.trace, "{} #{position} {event:?}", at.as_millis()).expect("a string has room");
        }
        judge::judge(events, outcome, is_clustered);
    }
}

impl Log {
    /// Records the changes of stored books in one applied part of a commit.
    fn note_commit(&mut self, at: Duration, part: &Part) {
        for change in &part.changes.changes {
            let state = |record: &Option<Record>| record.as_ref()?.named::<ActorState>();
            let new = state(&change.new);
            let Some(address) = new.clone().or_else(|| state(&change.old)).map(|state| state.address.clone()) else {
                continue;
            };
            let key = STORED_KEYS.into_iter().find(|key| *key == address.key).expect("only these keys store");

            let entries = new.map_or_else(Vec::new, |state| Book::read(state.json.bytes()).entries);
            let before = self.books.insert(key, entries.clone()).unwrap_or_default();
            let kept = before.iter().zip(&entries).take_while(|(old, new)| old == new).count();
            let (removed, added) = (before[kept..].to_vec(), entries[kept..].to_vec());
            self.events.push((at, Event::Committed { key, removed, added }));
        }
    }
}
