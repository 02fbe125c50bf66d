//! The removal of executions with journals, and of their relatives.

use super::fixture::{result, running, spawn, undoable};
use crate::fixture::World;
use leasehold_core::command::{PurgeExecution, RemoveExecutions, RemoveFlow};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::retention::{CleanupMarker, Cutoffs, Reminded};
use leasehold_core::search::SearchCursor;
use serde_json::json;
use std::sync::Arc;

impl World {
    /// Returns rules that give up all that has ended.
    fn cuts(&self) -> Arc<Cutoffs> {
        let last = SearchCursor(self.now.plus(1), ExecutionId::from_parts(0, uuid::Uuid::nil()));
        Arc::new(Cutoffs { at: self.now, rules: Arc::default(), places: vec![Some(last)] })
    }

    pub fn hide(&mut self, id: ExecutionId) -> bool {
        self.run(RemoveExecutions { partition: id.home(), ids: vec![id], cuts: self.cuts() }).unwrap().executions == 1
    }

    /// Deletes a hidden execution with the records of its ranges.
    fn purge(&mut self, execution_id: ExecutionId) {
        let execution = self.execution(execution_id);
        let prefixes: Vec<_> = execution.ranges().iter().map(|kind| kind.under(execution_id.uuid()).prefix()).collect();
        let is_under = |record: &&Record| {
            record.key().kept().is_some_and(|(_, name)| prefixes.iter().any(|prefix| name.starts_with(prefix)))
        };
        let records = self.records.values().filter(is_under).cloned().map(Record::stand_in).collect();
        self.hot = true;
        self.run(PurgeExecution { execution_id, ended_at: execution.ended_at(), records, last: true }).unwrap();
    }

    fn is_reminded_of(&self, id: ExecutionId) -> bool {
        let mut reminders = self.records.values().filter_map(Record::named::<CleanupMarker>);
        reminders.any(|reminder| reminder.of == Reminded::Execution(id) && reminder.due_at > self.now)
    }
}

#[test]
fn a_journal_goes_with_its_execution() {
    let (mut world, id) = running();
    world.write(id, [json!({"kind": "result", "name": "a", "value": "x".repeat(70_000)})]);
    world.message(id, Some("k")).unwrap();
    world.succeed(id);
    assert!(world.hide(id));
    world.purge(id);
    let kinds = [RecordKind::StepEntry, RecordKind::StepBytes, RecordKind::MessageKey];
    assert!(!world.records.keys().any(|key| matches!(key, RecordKey::Named(key) if kinds.contains(&key.kind))));
}

#[test]
fn an_execution_stays_while_it_unwinds_or_trims() {
    let (mut world, id) = running();
    world.write(id, [undoable("a")]);
    world.give_up(id);
    world.turns(id);
    assert!(!world.hide(id) && world.is_reminded_of(id));
    world.undo_all(id);
    assert!(world.hide(id));

    let (mut world, id) = running();
    world.write(id, [result("a")]);
    world.write(id, [json!({"kind": "forget", "floor": 2})]);
    world.cancel(id);
    assert!(!world.hide(id));
    world.turns(id);
    assert!(world.hide(id));
}

#[test]
fn a_flow_stays_while_a_member_unwinds() {
    let mut world = World::new();
    let flow_id = world.create_flow();
    let id = world.member(flow_id);
    world.take(id);
    world.write(id, [undoable("a")]);
    world.give_up(id);
    let remove = RemoveFlow { flow_id, cuts: world.cuts(), checked: None };
    assert!(!world.run(remove.clone()).unwrap().begun && world.is_reminded_of(id));
    world.undo_all(id);
    assert!(world.run(remove).unwrap().begun);
}

#[test]
fn a_removed_parent_and_the_next_holder_of_its_id_get_no_end() {
    let (mut world, id) = running();
    let children = world.write(id, ["a", "b", "c"].map(spawn));
    world.succeed(id);
    assert!(world.hide(id));
    world.complete(children[0]);
    assert_eq!(world.head(id).length, 3);
    world.purge(id);
    world.complete(children[1]);
    world.pass(1);
    world.create_with(|args| args.execution_id = id);
    world.take(id);
    world.write(id, ["a", "b", "c"].map(spawn));
    world.complete(children[2]);
    assert_eq!((world.head(id).length, world.head(id).open_children), (3, 3));
}

#[test]
fn an_unwinding_passes_over_a_child_that_was_removed() {
    let (mut world, id) = running();
    let children = world.write(id, ["a", "b"].map(spawn));
    world.complete(children[0]);
    assert!(world.hide(children[0]));
    world.give_up(id);
    world.turns(id);
    assert_eq!(world.kinds(id), "spawn spawn ended ended");
}
