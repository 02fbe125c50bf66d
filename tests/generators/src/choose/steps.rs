//! Chooses calls on journals.

use super::{Batches, Chooser};
use crate::call::Call;
use crate::model::State;
use crate::{arguments, ending};
use leasehold_contract::{
    CheckJournals, ChildRequest, CreateExecution, EntryKind, GiveBack, IssueGrantAndClaim, ListSteps, NewEntry,
    ReplaySteps, SendMessage, StepPark, WriteSteps,
};
use leasehold_core::ids::{ExecutionId, LeaseEpoch, LeaseFence};

const NAMES: &[&str] = &["a", "A", "größe", "page/1"];

impl Chooser<'_> {
    /// Chooses a write under any lease, or another call on a journal.
    pub(super) fn journaling(&mut self) -> Vec<Call> {
        let dice = self.dice;
        vec![match (dice.below(14), self.lease()) {
            (0..=6, Some(held)) => return self.writing(held.lease.execution_id, held.lease.fence()),
            (0..=7, _) => Call::PollTasks(self.poll_args()),
            (8..=10, _) => self.message(self.with_journal(State::Interrupted)),
            (11, _) => ReplaySteps::new(self.with_journal(State::Ended), 1 + dice.below(2)).into(),
            (12, _) => {
                let mut args = ListSteps::new(self.with_journal(State::Leased));
                (args.after, args.limit) = (dice.pick(&[None, Some(1)]), dice.pick(&[None, Some(0), Some(2)]));
                args.into()
            }
            _ => CheckJournals::default().into(),
        }]
    }

    /// Chooses a new execution that gets children and an undo, may restart, is cancelled and is replayed.
    ///
    /// All its timers are due within the step, so they race with no other.
    pub(super) fn tree(&mut self) -> Vec<Call> {
        let dice = self.dice;
        let create = arguments::create(dice, self.now, &self.profile.partitions);
        let create = CreateExecution { idempotency_key: None, policy_json: None, delay_until: None, ..create };
        let (execution_id, lane_id) = (create.execution_id, create.lane_id.clone());
        let (lease_id, attempt_id) = (dice.uuid().into(), dice.uuid().into());
        let claim = IssueGrantAndClaim { execution_id, lane_id, lease_id, attempt_id, lease_duration_ms: 30_000 };
        let mut write =
            WriteSteps::new(execution_id, LeaseFence { lease_id, lease_epoch: LeaseEpoch(1), attempt_id }, 0, 1);
        write.entries = vec![self.result(dice.one_in(2))];
        write.entries.extend((0..dice.below(3)).map(|_| self.spawn()));
        write.entries.extend(dice.one_in(4).then(|| self.restart(1)));
        write.park = dice.one_in(2).then(|| StepPark::new(6));
        let (list, end) = (ListSteps::new(execution_id), ending::cancel(execution_id));
        let (first, replay) = (SendMessage::new(execution_id, "news"), ReplaySteps::new(execution_id, 2));
        let mut late = WriteSteps::new(execution_id, write.fence, 1, 1);
        (late.entries, late.linger_ms) = (vec![self.result(dice.one_in(2))], Some(1000));
        let letting_go = [late.into(), GiveBack::new(execution_id, write.fence).into(), replay.into()];
        [create.into(), first.into(), claim.into(), write.into(), list.into(), end]
            .into_iter()
            .chain(letting_go)
            .collect()
    }

    /// Chooses an execution that has a journal, most likely in this state.
    fn with_journal(&self, state: State) -> ExecutionId {
        let all: Vec<_> = self.model.journals.keys().copied().collect();
        let these: Vec<_> = all.iter().copied().filter(|id| self.model.states.get(id) == Some(&state)).collect();
        let id = self.dice.any(&these).or_else(|| self.dice.any(&all));
        id.filter(|_| !self.dice.one_in(4)).unwrap_or_else(|| self.target())
    }

    fn message(&self, id: ExecutionId) -> Call {
        let mut args = SendMessage::new(id, self.dice.pick(&["news", "news", "ä b", ""])).with_value(self.bytes());
        args.idempotency_key = self.dice.one_in(2).then(|| self.name());
        args.into()
    }

    /// Chooses a write, at times its repeat, and a read that shows its children.
    fn writing(&mut self, id: ExecutionId, fence: LeaseFence) -> Vec<Call> {
        let dice = self.dice;
        let seen = self.model.journals.get(&id).copied().filter(|_| !dice.one_in(12)).unwrap_or(0);
        self.model.writes += u64::from(!dice.one_in(12));
        let mut write = WriteSteps::new(id, fence, self.model.writes, seen);
        // These set timers when the execution ends. Those race with the timers of other executions.
        let unwinds = self.profile.batches == Batches::Any;
        write.entries.extend((0..dice.below(4)).map(|_| self.entry(seen, unwinds)));
        write.entries.extend((unwinds && dice.one_in(10)).then(|| self.restart(seen)));
        if dice.one_in(3) {
            let mut park = StepPark::new(seen + write.entries.len() as u64 + dice.below(3));
            park.wake_at = dice.one_in(2).then(|| self.now.plus(dice.below(3000)));
            write.park = Some(park);
        }
        let repeats = if dice.one_in(5) { 2 } else { 1 };
        std::iter::repeat_n(write.into(), repeats).chain([ListSteps::new(id).into()]).collect()
    }

    fn name(&self) -> String {
        self.dice.pick(NAMES).to_owned()
    }

    fn entry(&self, seen: u64, unwinds: bool) -> NewEntry {
        let (dice, mut entry) = (self.dice, NewEntry::named(EntryKind::Sleep, self.name()));
        match dice.below(14) {
            0 | 1 => entry.sleep_ms = Some(dice.below(3000)),
            2 | 3 => {
                (entry.kind, entry.reason) = (EntryKind::Error, Some(self.text()));
                entry.sleep_ms = dice.one_in(2).then(|| dice.below(3000));
            }
            4 => (entry.kind, entry.names) = (EntryKind::Forget, entry.name.take().map(|name| vec![name])),
            5 => (entry.kind, entry.name, entry.from) = (EntryKind::Forget, None, Some(dice.below(seen + 1) + 1)),
            6 => return NewEntry::new(EntryKind::Woke),
            7 | 8 if unwinds => {
                entry = self.spawn();
                entry.of = (seen > 0 && dice.one_in(2)).then(|| 1 + dice.below(seen));
            }
            9 => entry.kind = EntryKind::GaveUp,
            10 => (entry.kind, entry.topic) = (EntryKind::Close, Some("news".to_owned())),
            _ => return self.result(unwinds && dice.one_in(2)),
        }
        entry
    }

    fn child(&self) -> Box<ChildRequest> {
        let mut child = ChildRequest::new("work").with_payload(self.text());
        child.priority = self.dice.one_in(3).then_some(2);
        Box::new(child)
    }

    fn result(&self, has_undo: bool) -> NewEntry {
        let value = if self.dice.one_in(2) { self.bytes() } else { "[1.10]".into() };
        let mut entry = NewEntry::named(EntryKind::Result, self.name()).with_value(value);
        entry.undo = has_undo.then(|| self.child());
        entry
    }

    fn spawn(&self) -> NewEntry {
        let (mut entry, mut child) = (NewEntry::named(EntryKind::Spawn, self.name()), self.child());
        child.detached = self.dice.one_in(4);
        entry.child = Some(child);
        entry
    }

    fn restart(&self, seen: u64) -> NewEntry {
        let mut entry = NewEntry::new(EntryKind::Forget).with_value("7");
        entry.floor = Some(seen + 1 - self.dice.below(2).min(seen));
        entry
    }
}
