//! Decides the next move of a run: a write, a park, a suspension or its end.

use super::state::{Need, Source, State, Stop, error_entry, refusal_entry};
use crate::worker::category;
use leasehold_core::steps::{
    AWAITED_MAX, Awaited, EntryKind, NewEntry, StepPark, VALUE_BYTES_MAX, WRITE_ENTRIES_MAX, WRITE_SPAWNS_MAX,
};
use leasehold_core::time::TimestampMs;
use std::collections::HashSet;

/// The pause after a first misuse. It doubles with each further one.
const MISUSE_PAUSE_MIN_MS: u64 = 1_000;

const MISUSE_PAUSE_MAX_MS: u64 = 3_600_000;

/// The entries and the park of one write.
#[derive(Debug, Default)]
pub(super) struct Write {
    pub entries: Vec<NewEntry>,
    pub park: Option<StepPark>,
}

pub(super) enum Move {
    Write(Write),
    /// Waits for a branch to move, or for news.
    Rest,
    End(Stop),
}

impl Write {
    /// Returns the write that records a misuse. Only its time ends the park.
    pub fn misuse(reason: &str, earlier: usize) -> Self {
        let mut entry = error_entry(None, reason, category::STEP_MISUSED);
        entry.sleep_ms = Some((MISUSE_PAUSE_MIN_MS << earlier.min(16)).min(MISUSE_PAUSE_MAX_MS));
        let mut park = StepPark::new(u64::MAX);
        park.waits_for.push(Awaited::new(EntryKind::Error, ""));
        Self { entries: vec![entry], park: Some(park) }
    }
}

impl State {
    /// Returns the next move. `is_quiet` says that every branch that can run has run.
    pub fn plan(&mut self, is_quiet: bool) -> Move {
        if self.bodies.is_empty() && !self.final_errors.is_empty() {
            self.queue.extend(self.final_errors.drain(..));
            self.must_write = true;
        }
        if let Some(names) = self.forgetting.take_if(|_| self.queue.is_empty()) {
            self.forget(names);
        }
        if let Some(Stop::StepBug { failed, .. }) = &self.stop
            && self.queue.is_empty()
        {
            self.resume_siblings(&failed.clone());
        }
        let entries = self.next_entries();
        // The final error of a refused child or sleep ends the wait for it, and a `forget` may free a message.
        let is_final =
            |entry: &NewEntry| matches!(entry.kind, EntryKind::Error | EntryKind::Forget) && entry.sleep_ms.is_none();
        let may_wait = is_quiet
            && self.is_idle()
            && self.queue.is_empty()
            && !entries.iter().any(|entry| is_final(entry) || entry.kind == EntryKind::Woke);
        let park = if may_wait { self.park_or_suspend(entries.len()) } else { None };
        if !entries.is_empty() || park.is_some() || self.must_write {
            return Move::Write(Write { entries, park });
        }
        self.stop.take_if(|_| self.bodies.is_empty()).map_or(Move::Rest, Move::End)
    }

    /// Returns the earliest time for which a branch waits.
    pub fn wake_at(&self) -> Option<TimestampMs> {
        let sources = self.needs().filter(|need| !matches!(need, Need::All(..))).flat_map(Need::sources);
        let timers = sources.filter(|(kind, _)| matches!(kind, EntryKind::Sleep | EntryKind::Error));
        timers.filter_map(|(_, name)| self.journal.wake_at(name)).min()
    }

    /// Returns the entries of a refused write to the front of the queue.
    pub fn requeue(&mut self, entries: Vec<NewEntry>) {
        entries.into_iter().rev().for_each(|entry| self.queue.push_front(entry));
    }

    /// Narrows a refused write down to one entry, and fails the step of that entry. Returns false if it has no step.
    pub fn refuse(&mut self, mut entries: Vec<NewEntry>, reason: &str) -> bool {
        if entries.len() > 1 {
            self.suspects = entries.len();
            self.requeue(entries);
            return true;
        }
        let Some(NewEntry { name: Some(name), category, .. }) = entries.pop().filter(|it| it.kind != EntryKind::GaveUp)
        else {
            return false;
        };
        if category.as_deref() == Some(category::STEP_REFUSED) {
            self.stop(Stop::Misuse(format!("step {name:?} cannot be stored in the journal: {reason}")));
        } else {
            self.suspects += 1;
            self.queue.push_front(refusal_entry(&name, reason));
        }
        true
    }

    pub fn restart_write(&self, carried: bytes::Bytes) -> Write {
        let mut entry = NewEntry::new(EntryKind::Forget).with_value(carried);
        entry.floor = Some(self.journal.next_floor());
        Write { entries: vec![entry], park: None }
    }

    /// Takes as many queued entries as one write holds.
    pub fn next_entries(&mut self) -> Vec<NewEntry> {
        let most = if self.suspects > 0 { 1 } else { WRITE_ENTRIES_MAX };
        self.suspects = self.suspects.saturating_sub(1);
        let (mut spawns, mut bytes) = (0, 0);
        let fitting = self.queue.iter().take(most).take_while(|entry| {
            let children: usize = entry.child.iter().chain(&entry.undo).map(|child| child.size()).sum();
            spawns += usize::from(entry.kind == EntryKind::Spawn);
            bytes += children + entry.bytes().map_or(0, bytes::Bytes::len);
            spawns <= WRITE_SPAWNS_MAX && bytes <= VALUE_BYTES_MAX
        });
        let count = fitting.count().max(1).min(self.queue.len());
        self.queue.drain(..count).collect()
    }

    /// Returns the cause and the remedy if nothing can meet a need.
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

    /// Returns the park of an idle run whose write has `written` entries, unless the run suspends instead.
    fn park_or_suspend(&mut self, written: usize) -> Option<StepPark> {
        let is_backoff = |need: &Need| matches!(need, Need::One((EntryKind::Error, _)));
        let waits: Vec<&Need> = self.needs().filter(|need| self.dead_end(need).is_none()).collect();
        if waits.is_empty() {
            let reason = self.needs().find_map(|need| self.dead_end(need))?;
            self.stop(Stop::Misuse(reason));
            return None;
        }
        if let Some(Need::Suspension(name)) = waits.iter().find(|need| matches!(need, Need::Suspension(_))) {
            if waits.iter().filter(|need| !is_backoff(need)).count() > 1 {
                let reason = format!("step {name:?} cannot suspend during another wait; move one of them into a child");
                self.stop(Stop::Misuse(reason));
                return None;
            }
            if waits.len() == 1 {
                if written == 0 {
                    self.may_suspend = true;
                    self.wake(None);
                }
                return None;
            }
        }
        let sources = waits.iter().flat_map(|need| need.sources());
        let mut seen = HashSet::new();
        let is_open = |kind, name: &str| kind != EntryKind::Spawn || self.journal.ended_by(name).is_none();
        let open: Vec<_> = sources.filter(|source| is_open(source.0, &source.1) && seen.insert(*source)).collect();
        let more = if matches!(waits[..], [Need::All(..)]) { open.len() } else { 1 };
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
    use std::task::Waker;

    fn state(lines: &str, needs: impl IntoIterator<Item = Need>) -> State {
        let mut state = State::new(journal(lines));
        for need in needs {
            state.block(need, Waker::noop().clone());
        }
        state
    }

    fn write(state: &mut State) -> Write {
        let Move::Write(write) = state.plan(true) else { panic!("no write") };
        write
    }

    fn all(names: &[&str]) -> Need {
        Need::All(names.iter().map(|name| (EntryKind::Spawn, (*name).into())).collect(), 0)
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
        assert!(matches!(state(CHILDREN, [all(&["a"])]).plan(false), Move::Rest));
        assert!(matches!(state(CHILDREN, [all(&["a"]), Need::Write("w".into())]).plan(true), Move::Rest));
        let mut refused = state("", [all(&["a"])]);
        refused.queue.push_back(refusal_entry("a", "no such lane"));
        assert_eq!(write(&mut refused).park, None);
        let mut running = state(CHILDREN, [all(&["a"])]);
        running.begin_body();
        assert!(matches!(running.plan(true), Move::Rest));
    }

    #[test]
    fn only_the_last_write_of_many_spawns_parks() {
        let mut state = state("", [all(&["a"])]);
        state.queue.extend(std::iter::repeat_n(NewEntry::named(EntryKind::Spawn, "a"), WRITE_SPAWNS_MAX + 1));
        let writes = [write(&mut state), write(&mut state)].map(|write| (write.entries.len(), write.park.is_some()));
        assert_eq!(writes, [(WRITE_SPAWNS_MAX, false), (1, true)]);
    }

    #[test]
    fn a_suspension_begins_after_backoffs_and_beside_no_other_wait() {
        let suspension = || Need::Suspension("ask".into());
        let mut alone = state("", [suspension()]);
        assert!(matches!(alone.plan(true), Move::Rest) && alone.may_suspend);
        let mut retrying = state("", [suspension(), Need::One((EntryKind::Error, "a".into()))]);
        assert!(write(&mut retrying).park.is_some() && !retrying.may_suspend);
        assert!(matches!(state("", [suspension(), all(&["a"])]).plan(true), Move::End(Stop::Misuse(_))));
    }

    #[test]
    fn a_refused_entry_fails_only_its_own_step() {
        let mut state = state("", []);
        state.queue.extend(["a", "bad", "c"].map(|name| NewEntry::named(EntryKind::Spawn, name)));
        let mut stored = Vec::new();
        while let Move::Write(Write { entries, .. }) = state.plan(true) {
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
