//! Decides the next move of a run: a write, a park, a suspension or its end.
//!
//! The [driver](super::driver) asks after each poll of the handler, and carries the move out. Nothing here does I/O.
//! The `Need` of each blocked branch says what it waits for. A mistake in the handler's use of steps parks the
//! execution for a growing time, so that a deployment can fix it.

use super::entries::{error_entry, is_final_error, refusal_entry};
use super::state::{RunState, Stop};
use super::waiters::{Need, Source};
use crate::worker::category;
use leasehold_core::steps::{AWAITED_MAX, Awaited, EntryKind, NewEntry, StepPark};
use leasehold_core::time::TimestampMs;
use std::collections::HashSet;

/// The pause after a first misuse. It doubles with each further one.
const MISUSE_PAUSE_MIN_MS: u64 = 1_000;

const MISUSE_PAUSE_MAX_MS: u64 = 3_600_000;

/// Returns the pause after a misuse or a bug. `earlier` counts those in a row before this one.
pub(super) fn misuse_pause_ms(earlier: u64) -> u64 {
    (MISUSE_PAUSE_MIN_MS << earlier.min(16)).min(MISUSE_PAUSE_MAX_MS)
}

/// The entries and the park of one write.
#[derive(Debug, Default)]
pub(super) struct Write {
    pub entries: Vec<NewEntry>,
    pub park: Option<StepPark>,
}

/// Says whether the handler could still move by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// Every branch that can run has run, and nothing holds the park off.
    Quiet,
    /// A branch may still move, so the run must not park.
    Busy,
}

/// The next action of the driver.
pub(super) enum Move {
    Write(Write),
    /// Waits for a branch to move, or for entries that others add to the journal.
    Rest,
    End(Stop),
}

impl Write {
    /// Returns true if the engine may end the lease with this write, because it parks or restarts.
    pub fn may_end_lease(&self) -> bool {
        self.park.is_some() || self.entries.iter().any(|entry| entry.floor.is_some())
    }

    /// Returns the write that records a misuse and parks. `earlier` counts the misuses in a row before this one.
    pub fn misuse(reason: &str, earlier: usize) -> Self {
        Self::park_for_fix(reason, Some(misuse_pause_ms(earlier as u64)))
    }

    /// Returns the write that records a reason and parks for this time, or else until the execution is promoted.
    pub fn park_for_fix(reason: &str, sleep_ms: Option<u64>) -> Self {
        let mut entry = error_entry(None, reason, category::STEP_MISUSED);
        entry.sleep_ms = sleep_ms;
        // The journal never reaches this length, so no new entry wakes the execution.
        let mut park = StepPark::new(u64::MAX);
        park.waits_for.push(Awaited::new(EntryKind::Error, ""));
        Self { entries: vec![entry], park: Some(park) }
    }
}

impl RunState {
    /// Returns the next move.
    pub fn plan(&mut self, handler: Activity) -> Move {
        self.queue_deferred_entries();
        let entries = self.writes.take_batch();

        // Some entries wake a branch, so their write must not park. The final error of a refused child or sleep ends
        // the wait for it, a `forget` may free a message, and a `woke` ends a sleep.
        let wakes_branch =
            |entry: &NewEntry| is_final_error(entry) || matches!(entry.kind, EntryKind::Forget | EntryKind::Woke);
        let may_wait =
            handler == Activity::Quiet && self.is_idle() && self.writes.is_empty() && !entries.iter().any(wakes_branch);
        let park = if may_wait { self.park_or_suspend(entries.len()) } else { None };

        if !entries.is_empty() || park.is_some() || self.writes.blocks_bodies() {
            return Move::Write(Write { entries, park });
        }
        self.take_stop().map_or(Move::Rest, Move::End)
    }

    /// Queues the entries that had to wait for bodies to end, or for other entries to be stored.
    fn queue_deferred_entries(&mut self) {
        if self.bodies.is_empty() {
            for error in self.failures.release() {
                self.writes.push_before_bodies(error);
            }
        }

        // Both of these read the journal, so it must have all earlier entries of this run.
        if self.writes.is_empty()
            && let Some(names) = self.failures.take_to_forget()
        {
            self.forget_failures(names);
        }
        if self.writes.is_empty()
            && let Some(Stop::StepBug { failed, .. }) = self.stop_cause()
        {
            self.resume_siblings(&failed.clone());
        }
    }

    /// Returns the earliest time for which a branch waits.
    pub fn wake_at(&self) -> Option<TimestampMs> {
        let sources = self.waiters.needs().filter(|need| !matches!(need, Need::All { .. })).flat_map(Need::sources);
        let timers = sources.filter(|(kind, _)| matches!(kind, EntryKind::Sleep | EntryKind::Error));
        timers.filter_map(|(_, name)| self.journal.wake_at(name)).min()
    }

    /// Handles a write that the engine has refused. Several entries are sent again one by one, and a single entry fails
    /// its step, or parks the execution if it is a body's result. Returns false if that entry belongs to no step.
    pub fn refuse(&mut self, mut entries: Vec<NewEntry>, reason: &str) -> bool {
        if entries.len() > 1 {
            self.writes.retry_one_by_one(entries);
            return true;
        }
        let Some(NewEntry { name: Some(name), kind, category, took_ms, .. }) =
            entries.pop().filter(|it| it.kind != EntryKind::GaveUp)
        else {
            return false;
        };

        // Only the result of a body has `took_ms`. That body has taken effect, so its step must not simply fail.
        if kind == EntryKind::Result && took_ms.is_some() {
            self.stop_unstored(&name, reason);
        } else if category.as_deref() == Some(category::STEP_REFUSED) {
            // The refused entry is already the error that reports a refusal, so nothing can be stored for this step.
            self.stop(Stop::Misuse(format!("step {name:?} cannot be stored in the journal: {reason}")));
        } else {
            self.writes.replace_refused(refusal_entry(&name, reason));
        }
        true
    }

    /// Returns the write of `Steps::restart`. Its floor tells the engine to delete the entries before that position.
    pub fn restart_write(&self, carried: bytes::Bytes) -> Write {
        let mut entry = NewEntry::new(EntryKind::Forget).with_value(carried);
        entry.floor = Some(self.journal.next_floor());
        Write { entries: vec![entry], park: None }
    }

    /// Returns the cause and the remedy if a branch would wait for ever.
    pub fn dead_end(&self, need: &Need) -> Option<String> {
        let is_closed = |(kind, topic): &Source| *kind == EntryKind::Message && self.journal.closed.contains_key(topic);
        match need {
            Need::GivenUp(name, line) => Some(format!(
                "step {name:?} at {line}: the workflow is waiting for a step that an earlier run abandoned; restore \
                 the race or timeout around the step, or give the step a new name"
            )),
            Need::Any(sources) if sources.iter().all(is_closed) => {
                let (_, topic) = sources.first()?;
                Some(format!("the topic {topic:?} is closed and empty; receive before Steps::close, or with a timeout"))
            }
            _ => None,
        }
    }

    /// Returns the park for a run that can only wait. `written` is the number of entries in the same write. Returns
    /// `None` if the run suspends instead, or stops for a misuse.
    fn park_or_suspend(&mut self, written: usize) -> Option<StepPark> {
        let is_backoff = |need: &Need| matches!(need, Need::One((EntryKind::Error, _)));
        // Leave out the waits that can never end. If there are no others, the handler has a mistake.
        let waits: Vec<&Need> = self.waiters.needs().filter(|need| self.dead_end(need).is_none()).collect();
        if waits.is_empty() {
            let reason = self.waiters.needs().find_map(|need| self.dead_end(need))?;
            self.stop(Stop::Misuse(reason));
            return None;
        }

        // A suspension must be the only wait. Backoffs are the exception: the run parks for them first.
        if let Some(Need::Suspension(name)) = waits.iter().find(|need| matches!(need, Need::Suspension(_))) {
            if waits.iter().filter(|need| !is_backoff(need)).count() > 1 {
                let reason = format!("step {name:?} cannot suspend during another wait; move one of them into a child");
                self.stop(Stop::Misuse(reason));
                return None;
            }
            if waits.len() == 1 {
                // A suspension ends the lease, so all queued entries must be stored first.
                if written == 0 {
                    self.waiters.allow_suspension();
                }
                return None;
            }
        }

        // List what the branches still wait for, each source once.
        let sources = waits.iter().flat_map(|need| need.sources());
        let mut seen = HashSet::new();
        let is_open = |kind, name: &str| kind != EntryKind::Spawn || self.journal.ended_by(name).is_none();
        let open: Vec<_> = sources.filter(|source| is_open(source.0, &source.1) && seen.insert(*source)).collect();

        // The engine ends the park when the journal reaches a length. Any new entry may end a wait, except that a lone
        // `all` needs one for each open child.
        let more = if matches!(waits[..], [Need::All { .. }]) { open.len() } else { 1 };
        let mut park = StepPark::new(self.journal.length + (written + more) as u64);
        park.wake_at = self.wake_at();
        park.waits_for = open.iter().take(AWAITED_MAX).map(|(kind, name)| Awaited::new(*kind, &**name)).collect();
        Some(park)
    }
}

#[cfg(test)]
mod tests {
    use super::super::journal::tests::journal;
    use super::*;
    use leasehold_core::steps::WRITE_SPAWNS_MAX;
    use std::task::Waker;

    fn state(lines: &str, needs: impl IntoIterator<Item = Need>) -> RunState {
        let mut state = RunState::new(journal(lines));
        for need in needs {
            state.waiters.block(need, Waker::noop().clone(), std::panic::Location::caller());
        }
        state
    }

    fn write(state: &mut RunState) -> Write {
        let Move::Write(write) = state.plan(Activity::Quiet) else { panic!("no write") };
        write
    }

    fn all(names: &[&str]) -> Need {
        Need::All { children: names.iter().map(|name| (EntryKind::Spawn, (*name).into())).collect(), first_open: 0 }
    }

    const CHILDREN: &str = r#""kind":"spawn","name":"a"
        "kind":"spawn","name":"b"
        "kind":"spawn","name":"c"
        "kind":"ended","of":2,"outcome":"completed"
        "kind":"sleep","name":"s","wake_at":70
        "kind":"sleep","name":"unused","wake_at":60"#;

    #[test]
    fn all_alone_waits_for_each_open_child_once() {
        let park = write(&mut state(CHILDREN, [all(&["a", "b", "c", "a"])])).park.unwrap();
        assert_eq!((park.until_length, park.wake_at), (6 + 2, None));
        let sleep = Need::One((EntryKind::Sleep, "s".into()));
        let park = write(&mut state(CHILDREN, [all(&["a", "b", "c"]), sleep])).park.unwrap();
        assert_eq!((park.until_length, park.wake_at), (6 + 1, Some(TimestampMs(70))));
    }

    #[test]
    fn a_run_parks_only_when_no_branch_can_move() {
        assert!(matches!(state(CHILDREN, [all(&["a"])]).plan(Activity::Busy), Move::Rest));
        assert!(matches!(state(CHILDREN, [all(&["a"]), Need::Write("w".into())]).plan(Activity::Quiet), Move::Rest));
        let mut refused = state("", [all(&["a"])]);
        refused.writes.push(refusal_entry("a", "no such lane"));
        assert_eq!(write(&mut refused).park, None);
        let mut running = state(CHILDREN, [all(&["a"])]);
        running.bodies.begin(super::super::bodies::BodyKind::Plain);
        assert!(matches!(running.plan(Activity::Quiet), Move::Rest));
    }

    #[test]
    fn only_the_last_write_of_many_spawns_parks() {
        let mut state = state("", [all(&["a"])]);
        state.writes.extend(std::iter::repeat_n(NewEntry::named(EntryKind::Spawn, "a"), WRITE_SPAWNS_MAX + 1));
        let writes = [write(&mut state), write(&mut state)].map(|write| (write.entries.len(), write.park.is_some()));
        assert_eq!(writes, [(WRITE_SPAWNS_MAX, false), (1, true)]);
    }

    #[test]
    fn a_suspension_begins_after_backoffs_and_beside_no_other_wait() {
        let suspension = || Need::Suspension("ask".into());
        let mut alone = state("", [suspension()]);
        assert!(matches!(alone.plan(Activity::Quiet), Move::Rest) && alone.waiters.take_suspension());
        let mut retrying = state("", [suspension(), Need::One((EntryKind::Error, "a".into()))]);
        assert!(write(&mut retrying).park.is_some() && !retrying.waiters.take_suspension());
        assert!(matches!(state("", [suspension(), all(&["a"])]).plan(Activity::Quiet), Move::End(Stop::Misuse(_))));
    }

    #[test]
    fn a_refused_entry_fails_only_its_own_step() {
        let mut state = state("", []);
        state.writes.extend(["a", "bad", "c"].map(|name| NewEntry::named(EntryKind::Spawn, name)));
        let mut stored = Vec::new();
        while let Move::Write(Write { entries, .. }) = state.plan(Activity::Quiet) {
            if entries.iter().any(|entry| (entry.kind, entry.name.as_deref()) == (EntryKind::Spawn, Some("bad"))) {
                assert!(state.refuse(entries, "no such budget"));
            } else {
                stored.extend(entries.iter().map(|entry| entry.kind));
            }
        }
        assert_eq!(stored, [EntryKind::Spawn, EntryKind::Error, EntryKind::Spawn]);
    }

    #[test]
    fn the_pause_after_misuse_doubles_up_to_an_hour() {
        let counted = |misuses| state(&"\"kind\":\"error\"\n".repeat(misuses), []).journal.misuses as usize;
        let pause = |misuses| Write::misuse("", counted(misuses)).entries[0].sleep_ms;
        assert_eq!([0, 1, 11, 12, 99].map(pause), [1_000, 2_000, 2_048_000, 3_600_000, 3_600_000].map(Some));
    }
}
