//! Compares the notes of the workers with the executions and the journals in the store.
//!
//! A result holds the epoch of the lease that wrote it, and a fence refuses writes of earlier leases. It was therefore
//! durable before any later lease began. Only a start under an earlier lease is a try that a kill has cut off.

use super::worker::{CHILD, Note, ORDER, REJECTED, UNDO, bodies, is_rejected};
use leasehold_contract::{EntryKind, StepEntry};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use std::collections::BTreeMap;
use std::fmt;

/// An execution as the store shows it.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub id: ExecutionId,
    pub kind: String,
    /// The number of its order.
    pub number: u32,
    pub state: PublicState,
    /// Its result, or the reason of its failure.
    pub said: String,
    pub journal: Vec<StepEntry>,
}

impl Found {
    fn entries(&self, kind: EntryKind) -> impl Iterator<Item = &StepEntry> {
        self.journal.iter().filter(move |entry| entry.kind == kind)
    }

    fn has(&self, step: &str) -> bool {
        self.entries(EntryKind::Result).any(|entry| entry.name.as_deref() == Some(step))
    }
}

/// The fate of all orders.
#[derive(Debug, Default)]
pub(super) struct Account {
    orders: u32,
    completed: usize,
    undone: usize,
    children: usize,
    undos: usize,
    results: usize,
    starts: usize,
    /// Bodies that started under a lease before the one that stored their result.
    pub cut_off: usize,
    /// Bodies that started after their result was durable.
    late: usize,
    /// Orders that have both the dropped and the added step.
    pub mixed: usize,
    pub problems: Vec<String>,
}

impl Account {
    pub fn draw_up(orders: u32, found: &[Found], notes: &[Note]) -> Self {
        let mut account = Self { orders, ..Self::default() };
        let mut families = BTreeMap::<_, Vec<_>>::new();
        for one in found {
            families.entry(one.number).or_default().push(one);
        }
        for number in 0..orders {
            account.add_order(number, &families.remove(&number).unwrap_or_default());
        }
        account.problems.extend(families.keys().map(|number| format!("order {number} was never submitted")));
        account.add_steps(found, notes);
        account
    }

    fn add_order(&mut self, number: u32, family: &[&Found]) {
        let of_kind = |kind: &str| family.iter().copied().filter(|one| one.kind == kind).collect::<Vec<_>>();
        let [order] = of_kind(ORDER)[..] else {
            return self.problems.push(format!("order {number} exists {} times", of_kind(ORDER).len()));
        };
        let (planned, version) = if is_rejected(number) {
            (PublicState::Failed, order.said.strip_prefix(REJECTED))
        } else {
            (PublicState::Completed, Some(order.said.as_str()))
        };
        let is_whole = |version| bodies(version).iter().all(|step| order.has(step));
        if order.state == planned && version.and_then(|version| version.parse().ok()).is_some_and(is_whole) {
            *(if is_rejected(number) { &mut self.undone } else { &mut self.completed }) += 1;
        } else {
            self.problems
                .push(format!("order {} is {:?} with `{}`, or lacks a step", order.id, order.state, order.said));
        }
        self.mixed += usize::from(order.has("label") && order.has("screen"));
        for (kind, planned) in [(CHILD, 1), (UNDO, usize::from(is_rejected(number)))] {
            let spawns = order.entries(EntryKind::Spawn).filter(|entry| entry.undoes.is_some() == (kind == UNDO));
            let (spawned, stored): (Vec<_>, _) = (spawns.map(|entry| entry.child_id).collect(), of_kind(kind));
            *(if kind == UNDO { &mut self.undos } else { &mut self.children }) += stored.len();
            let is_right = |one: &&Found| one.state == PublicState::Completed && spawned.contains(&Some(one.id));
            if spawned.len() != planned || stored.len() != planned || !stored.iter().all(is_right) {
                let states: Vec<_> = stored.iter().map(|one| one.state).collect();
                let spawned = spawned.len();
                self.problems.push(format!("order {} has spawned `{kind}` {spawned} times: {states:?}", order.id));
            }
        }
    }

    fn add_steps(&mut self, found: &[Found], notes: &[Note]) {
        // For each result its value, and the starts under that epoch.
        let mut results = BTreeMap::new();
        for one in found {
            for entry in one.entries(EntryKind::Result) {
                let value = entry.bytes().and_then(|bytes| serde_json::from_slice::<u64>(bytes).ok());
                let step = entry.name.as_deref().unwrap_or_default();
                if results.insert((one.id, step), (value, 0)).is_some() {
                    self.problems.push(format!("{} has two results of `{step}`", one.id));
                }
            }
        }
        self.results = results.len();
        for Note { execution, step, epoch, value } in notes {
            let (stored, starts) = match results.get_mut(&(*execution, step.as_str())) {
                Some((stored, starts)) => (*stored, Some(starts)),
                // The new code has dropped the step before a try could store it.
                None => (None, None),
            };
            if value.is_some() {
                if *value != stored {
                    self.problems.push(format!("`{step}` of {execution} returned {value:?}; stored is {stored:?}"));
                }
                continue;
            }
            self.starts += 1;
            match (stored, starts) {
                (Some(stored), Some(starts @ 0)) if *epoch == stored => *starts = 1,
                (Some(stored), _) if *epoch >= stored => {
                    self.late += 1;
                    self.problems.push(format!("`{step}` of {execution} started under {epoch}, stored under {stored}"));
                }
                _ => self.cut_off += 1,
            }
        }
        let unseen = results.iter().filter(|(_, (_, starts))| *starts == 0);
        self.problems.extend(unseen.map(|((id, step), _)| format!("`{step}` of {id} has a result without a start")));
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { orders, completed, undone, children, undos, results, starts, cut_off, late, mixed, .. } = self;
        writeln!(f, "  orders: {orders}; completed: {completed}; rejected as planned: {undone}")?;
        writeln!(f, "  orders with steps of both versions: {mixed}")?;
        writeln!(f, "  children: {children}; undos: {undos}")?;
        write!(f, "  results: {results}; bodies: {starts}, of them cut off: {cut_off}, after their result: {late}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    /// Returns a rejected order, its child and its undo, with the notes of a run under epoch 2.
    fn sound() -> (Vec<Found>, Vec<Note>) {
        let id = |number| ExecutionId::from_parts(0, Uuid::from_u128(number));
        let (mut journal, mut notes) = (Vec::new(), Vec::new());
        for step in bodies(1) {
            let mut entry = StepEntry::new(EntryKind::Result).with_value("2");
            entry.name = Some(step.to_owned());
            journal.push(entry);
            notes.extend([None, Some(2)].map(|value| Note { execution: id(0), step: step.into(), epoch: 2, value }));
        }
        for (child, undoes) in [(1, None), (2, Some(2))] {
            let mut entry = StepEntry::new(EntryKind::Spawn);
            (entry.child_id, entry.undoes) = (Some(id(child)), undoes);
            journal.push(entry);
        }
        let found = |number, kind: &str, state, journal| Found {
            id: id(number),
            kind: kind.into(),
            number: 0,
            state,
            said: format!("{REJECTED}1"),
            journal,
        };
        let errands = [(1, CHILD), (2, UNDO)].map(|(id, kind)| found(id, kind, PublicState::Completed, Vec::new()));
        ([found(0, ORDER, PublicState::Failed, journal)].into_iter().chain(errands).collect(), notes)
    }

    #[test]
    fn a_try_under_an_earlier_lease_is_only_counted() {
        let (found, mut notes) = sound();
        notes.push(Note { epoch: 1, ..notes[0].clone() });
        let account = Account::draw_up(1, &found, &notes);
        assert_eq!((account.cut_off, account.undone, account.problems), (1, 1, Vec::<String>::new()));
    }

    #[test]
    fn each_violation_is_a_problem() {
        type Violation = fn(&mut Vec<Found>, &mut Vec<Note>);
        let violations: [Violation; 11] = [
            |_, notes| notes.push(notes[0].clone()),
            |_, notes| notes.push(Note { epoch: 3, ..notes[0].clone() }),
            |_, notes| notes[1].value = Some(1),
            |_, notes| drop(notes.remove(0)),
            |found, _| found.push(found[1].clone()),
            |found, _| found.push(found[2].clone()),
            |found, _| drop(found.pop()),
            |found, _| found[0].journal.extend_from_within(0..1),
            |found, _| found[0].journal.extend_from_within(6..),
            |found, _| found[0].said = format!("{REJECTED}2"),
            |found, _| found[0].state = PublicState::Cancelled,
        ];
        for (number, violate) in violations.into_iter().enumerate() {
            let (mut found, mut notes) = sound();
            violate(&mut found, &mut notes);
            assert_eq!(Account::draw_up(1, &found, &notes).problems.len(), 1, "violation {number}");
        }
    }
}
