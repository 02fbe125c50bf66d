//! Numbers the children, undos and failure hooks that one execution creates under the same name.
//!
//! The number goes into the hash from which the idempotency keys of the work's steps derive (see `seeds.rs`). Work that
//! is repeated on purpose must get new keys. Work that is repeated because the store was restored from a backup must
//! get the same keys as before.
//!
//! A name is used again after a replay, after an actor's message yields to break a deadlock, or after a `forget` entry
//! in the journal makes stored steps run again. Such an event may happen in the history that a restore loses but not in
//! the repeated one, or the reverse. So each name has its own counters: if a replay repeats the child `charge`, that
//! child gets number 1, while a later child `ship` still gets number 0.
//!
//! A name is tracked only once it can be used again, so an execution without failures stores nothing.
//!
//! Keys still change after a restore in these cases:
//!
//! * The payload differs, which includes turning a codec on or off.
//! * A different caller is now the first to send an actor's message with a shared idempotency key.
//! * A replay happened on only one side of the restore, and it replaced this child, concerned over 1,024 failed,
//!   cancelled or undone steps, or discarded over 256 entries.
//!
//! The `transact` steps of an execution that is created again also run again.

use crate::error::EngineError;
use crate::partition::fnv1a64;
use crate::record::{Execution, Extension, Tag};
use crate::steps::{EntryKind, NewEntry, StepEntry, StoredStep};
use crate::view::View;
use bincode::{Decode, Encode};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The most names that an execution tracks.
const NAMES_MAX: usize = 1024;

/// The most entries that a replay reads to find the names that it forgets.
const ENTRIES_READ_MAX: u64 = 256;

/// Distinguishes a piece of work from all others with the same creator, role and name.
#[derive(Clone, Copy)]
pub(crate) enum Occurrence {
    /// The number of earlier occurrences.
    Counted(u64),
    /// The fallback for an untracked name. The pair is unique, since a name recurs only after a replay or a `forget`.
    Uncounted { replays: u32, forgets: u64 },
}

impl Occurrence {
    /// Returns the bytes that are hashed into the seed.
    pub fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::Counted(number) => number.to_be_bytes().to_vec(),
            // Timing can decide which names fit within `NAMES_MAX`, so a first run gets the same bytes either way.
            Self::Uncounted { replays: 0, forgets: 0 } => Self::Counted(0).to_bytes(),
            Self::Uncounted { replays, forgets } => [&replays.to_be_bytes()[..], &forgets.to_be_bytes()].concat(),
        }
    }
}

/// The numbers that the next child and the next undo of a name get.
#[derive(Clone, PartialEq, Encode, Decode)]
struct NextNumbers {
    child: u64,
    undo: u64,
}

/// The work that an execution has repeated or may repeat, since its last restart.
#[derive(Clone, Default, PartialEq, Encode, Decode)]
pub(crate) struct Occurrences {
    /// The names that can be used again, by their hashes.
    names: BTreeMap<u64, NextNumbers>,
    /// True if `names` may lack a name that has been used, because of a size limit or a forgotten range.
    is_incomplete: bool,
    /// The number of `forget` entries that workers have written.
    forgets: u64,
    /// True if a `forget` has covered a range of steps, whose names are unknown.
    has_range: bool,
    /// The number of failure hooks.
    hooks: u64,
}

impl Extension for Occurrences {
    const TAG: u16 = Tag::Occurrences as u16;
}

fn take_next(next: &mut u64) -> Occurrence {
    *next += 1;
    Occurrence::Counted(*next - 1)
}

impl Occurrences {
    /// Applies `change` to an execution's stored occurrences.
    pub fn update<T>(execution: &mut Execution, change: impl FnOnce(&mut Self) -> T) -> Result<T, EngineError> {
        let mut occurrences = execution.extension::<Self>()?.unwrap_or_default();
        let result = change(&mut occurrences);
        if occurrences != Self::default() {
            execution.set_extension(&occurrences)?;
        }
        Ok(result)
    }

    /// Starts counting a name that has been used and can be used again. Returns `None` if `names` is full.
    fn track(&mut self, name: &str) -> Option<&mut NextNumbers> {
        let hash = fnv1a64(name.as_bytes());
        if self.names.len() == NAMES_MAX && !self.names.contains_key(&hash) {
            self.is_incomplete = true;
            return None;
        }
        // The name's first use had child number 0, but no undo has been numbered yet.
        Some(self.names.entry(hash).or_insert(NextNumbers { child: 1, undo: 0 }))
    }

    /// Notes a worker's `forget` entry.
    pub fn note_forget(&mut self, entry: &NewEntry) {
        self.forgets += 1;
        self.has_range |= entry.from.is_some();
        self.is_incomplete |= self.has_range;
        for name in entry.names.iter().flatten() {
            self.track(name);
        }
    }

    /// Numbers a new child. `replaces` is true if the worker asked to reuse an earlier child, and that was not
    /// possible.
    pub fn next_child(&mut self, name: &str, replaces: bool, replays: u32) -> Occurrence {
        if replaces {
            self.track(name);
        }

        match self.names.get_mut(&fnv1a64(name.as_bytes())) {
            Some(next) => take_next(&mut next.child),
            // Every reusable name is tracked, so this is a first use.
            None if !self.is_incomplete => Occurrence::Counted(0),
            // The name may have been used before, even since the last replay.
            None if replaces || self.has_range => self.uncounted(replays),
            // Leave out the `forget` count, so that forgetting other steps does not change this seed.
            None => Occurrence::Uncounted { replays, forgets: 0 },
        }
    }

    /// Numbers a new undo. Its step can run again afterwards.
    pub fn next_undo(&mut self, name: &str, replays: u32) -> Occurrence {
        self.track(name).map_or(Occurrence::Uncounted { replays, forgets: 0 }, |next| take_next(&mut next.undo))
    }

    /// Numbers a new failure hook.
    pub fn next_hook(&mut self) -> Occurrence {
        take_next(&mut self.hooks)
    }

    /// Identifies a later child of some name without using up a number.
    pub const fn uncounted(&self, replays: u32) -> Occurrence {
        Occurrence::Uncounted { replays, forgets: self.forgets }
    }

    /// Starts counting the name of a step that a replay forgets, if that step has created a child or declared an
    /// undo.
    fn note_forgotten_step(&mut self, step: &StepEntry) {
        let creates_work = step.kind == EntryKind::Spawn || step.undo.is_some();
        if let Some(name) = step.name.as_deref().filter(|_| creates_work)
            && let Some(next) = self.track(name)
        {
            // The step will run again and have a second effect. Undo number 0 stays reserved for the first effect,
            // because a restore may return to a state in which that one must be undone.
            next.undo = next.undo.max(1);
        }
    }
}

/// Starts counting the name of a child that was cancelled with its parent, because a worker may create a new child
/// under that name without referring to the old one.
///
/// `spawn` is the number of the journal entry that created the child.
pub(crate) fn note_cancelled_child(view: &mut View<'_>, parent: &mut Execution, spawn: u64) -> Result<(), EngineError> {
    if let Some(spawn) = view.named::<StoredStep>(&StoredStep::key_of(parent.id, spawn))
        && let Some(name) = &spawn.entry.name
    {
        Occurrences::update(parent, |all| _ = all.track(name))?;
    }
    Ok(())
}

/// Notes the entries that a replay forgets.
pub(crate) fn note_forgotten_range(
    view: &mut View<'_>,
    execution: &mut Execution,
    seqs: RangeInclusive<u64>,
) -> Result<(), EngineError> {
    if seqs.end().saturating_sub(*seqs.start()) >= ENTRIES_READ_MAX {
        return Occurrences::update(execution, |all| all.is_incomplete = true);
    }

    // If an entry is not in memory, the rule runs again after one load for all of them.
    let steps: Vec<_> =
        seqs.filter_map(|seq| view.named::<StoredStep>(&StoredStep::key_of(execution.id, seq))).collect();
    Occurrences::update(execution, |all| {
        for step in &steps {
            all.note_forgotten_step(&step.entry);
        }
    })
}
