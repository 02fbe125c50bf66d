//! Numbers the children, undos and hooks that one execution creates under the same name.
//!
//! A replay or a yield may happen on only one side of a restore. So it must change the seeds of only the work that it
//! creates a second time. A name is tracked once it can be used again, and an execution without failures stores nothing.

use crate::error::EngineError;
use crate::format::Format;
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

/// Returns true if the store's format has seeds.
pub(super) fn has_seeds(view: &View<'_>) -> bool {
    view.format() >= Format::SEVEN
}

/// Tells a piece of work from all others with the same creator, role and name.
#[derive(Clone, Copy)]
pub(super) enum Occurrence {
    /// So many were created before it.
    Counted(u64),
    /// That number is unknown, but a replay or a `forget` lies between any two.
    Uncounted { replays: u32, forgets: u64 },
}

impl Occurrence {
    pub fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::Counted(number) => number.to_be_bytes().to_vec(),
            // Whether a name still found room can depend on timing, which must not change the keys of a first run.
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
pub(super) struct Occurrences {
    /// The names that can be used again, by their hashes.
    names: BTreeMap<u64, NextNumbers>,
    /// True if such a name may be missing.
    is_incomplete: bool,
    /// The number of `forget` entries that workers have written.
    forgets: u64,
    /// True if one of those covers a range of steps, whose names are unknown.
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
    /// Changes those of an execution. Before format 7, it does nothing and returns `None`.
    pub fn update<T>(
        view: &View<'_>,
        execution: &mut Execution,
        change: impl FnOnce(&mut Self) -> T,
    ) -> Result<Option<T>, EngineError> {
        if !has_seeds(view) {
            return Ok(None);
        }

        let mut occurrences = execution.extension::<Self>()?.unwrap_or_default();
        let result = change(&mut occurrences);
        if occurrences != Self::default() {
            execution.set_extension(&occurrences)?;
        }
        Ok(Some(result))
    }

    /// Notes that a name has been used and can be used again. Returns `None` if there is no room for it.
    fn track(&mut self, name: &str) -> Option<&mut NextNumbers> {
        let hash = fnv1a64(name.as_bytes());
        if self.names.len() == NAMES_MAX && !self.names.contains_key(&hash) {
            self.is_incomplete = true;
            return None;
        }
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

    /// Numbers a new child. `replaces` is true if the worker has named an earlier one, which could not be adopted.
    pub fn next_child(&mut self, name: &str, replaces: bool, replays: u32) -> Occurrence {
        if replaces {
            self.track(name);
        }

        match self.names.get_mut(&fnv1a64(name.as_bytes())) {
            Some(next) => take_next(&mut next.child),
            None if !self.is_incomplete => Occurrence::Counted(0),
            None if replaces || self.has_range => self.uncounted(replays),
            None => Occurrence::Uncounted { replays, forgets: 0 },
        }
    }

    /// Numbers a new undo. Its step can run again afterwards.
    pub fn next_undo(&mut self, name: &str, replays: u32) -> Occurrence {
        self.track(name).map_or(Occurrence::Uncounted { replays, forgets: 0 }, |next| take_next(&mut next.undo))
    }

    pub fn next_hook(&mut self) -> Occurrence {
        take_next(&mut self.hooks)
    }

    /// Identifies a later child of some name without using up a number.
    pub const fn uncounted(&self, replays: u32) -> Occurrence {
        Occurrence::Uncounted { replays, forgets: self.forgets }
    }

    fn note_forgotten_step(&mut self, step: &StepEntry) {
        let creates_work = step.kind == EntryKind::Spawn || step.undo.is_some();
        if let Some(name) = step.name.as_deref().filter(|_| creates_work)
            && let Some(next) = self.track(name)
        {
            // The next undo reverses another effect than the first, which a restore may bring back.
            next.undo = next.undo.max(1);
        }
    }
}

/// Notes the end of a child that was cancelled with its parent. A worker of 0.2.0 replaces it without naming it.
pub(super) fn note_cancelled_child(view: &mut View<'_>, parent: &mut Execution, spawn: u64) -> Result<(), EngineError> {
    if has_seeds(view)
        && let Some(spawn) = view.named::<StoredStep>(&StoredStep::key_of(parent.id, spawn))
        && let Some(name) = &spawn.entry.name
    {
        Occurrences::update(view, parent, |all| _ = all.track(name))?;
    }
    Ok(())
}

/// Notes the entries that a replay forgets.
pub(super) fn note_forgotten_range(
    view: &mut View<'_>,
    execution: &mut Execution,
    seqs: RangeInclusive<u64>,
) -> Result<(), EngineError> {
    if !has_seeds(view) {
        return Ok(());
    }
    if seqs.end().saturating_sub(*seqs.start()) >= ENTRIES_READ_MAX {
        return Occurrences::update(view, execution, |all| all.is_incomplete = true).map(drop);
    }

    // If an entry is not in memory, the rule runs again after one load for all of them.
    let steps: Vec<_> =
        seqs.filter_map(|seq| view.named::<StoredStep>(&StoredStep::key_of(execution.id, seq))).collect();
    Occurrences::update(view, execution, |all| {
        for step in &steps {
            all.note_forgotten_step(&step.entry);
        }
    })?;
    Ok(())
}
