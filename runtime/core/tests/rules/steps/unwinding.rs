//! After an end without success: children are cancelled, then undos run.

use super::fixture::{detached, result, running, spawn, undoable};
use crate::fixture::{World, refused};
use leasehold_core::command::ActInBulk;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{BulkId, ExecutionId};
use leasehold_core::record::bulk::{BulkAction, BulkJob, Order};
use leasehold_core::search::Filter;
use leasehold_core::state::PublicState::{Active, Cancelled, Completed, Failed, Skipped, Waiting};
use leasehold_core::steps::EntryKind;
use serde_json::json;

impl World {
    /// Lets the engine work, and returns the undo that then runs.
    pub fn open_undo(&mut self, id: ExecutionId) -> Option<ExecutionId> {
        self.turns(id);
        self.entries(id).pop().filter(|entry| entry.kind == EntryKind::Spawn && entry.undoes.is_some())?.child_id
    }

    /// Completes one undo after another, and returns their kinds.
    pub fn undo_all(&mut self, id: ExecutionId) -> String {
        let mut kinds = Vec::new();
        while let Some(undo) = self.open_undo(id) {
            kinds.push(self.execution(undo).spec.kind.to_string());
            self.complete(undo);
        }
        assert!(!self.head(id).is_unwinding());
        kinds.join(" ")
    }

    /// Lets a bulk job act on an execution. Returns true if it has changed it.
    pub fn act_on(&mut self, action: BulkAction, id: ExecutionId) -> bool {
        self.try_act_on(action, id).unwrap()
    }

    pub fn try_act_on(&mut self, action: BulkAction, id: ExecutionId) -> Result<bool, EngineError> {
        let order = Order { action, filter: Filter::default(), limit: None, priority: None, reason: None };
        let job = BulkJob::new(BulkId::from_uuid(self.mint()), order, None, self.now);
        let target = job.target(&self.execution(id)).unwrap();
        self.run(ActInBulk { job: job.into(), target })
    }
}

#[test]
fn a_failure_cancels_the_open_children_except_detached_ones() {
    let (mut world, id) = running();
    let children: [_; 4] = world.write(id, [spawn("a"), spawn("b"), spawn("c"), detached("d")]).try_into().unwrap();
    world.complete(children[0]);
    world.take(children[1]);
    world.give_up(id);
    assert_eq!((world.state(id), world.causes(id)), (Failed, vec!["failed".to_owned(), "unwinding".to_owned()]));
    assert_eq!(world.turns(id), 1);
    assert_eq!(world.states(children), [Completed, Cancelled, Cancelled, Waiting]);
    assert!(world.let_go(children[1]));
    assert_eq!(world.entries(id)[4..].iter().map(|ended| ended.by_parent).collect::<Vec<_>>(), [false, true, true]);
    assert!(!world.head(id).is_unwinding());
}

#[test]
fn success_leaves_children_running_and_starts_no_undo() {
    let (mut world, id) = running();
    let child = world.write(id, [undoable("a"), spawn("b")])[0];
    world.succeed(id);
    assert_eq!((world.turns(id), world.state(child)), (0, Waiting));
    world.complete(child);
    assert_eq!(world.kinds(id), "result spawn ended");
}

#[test]
fn an_end_with_nothing_to_unwind_sets_no_timer() {
    let (mut world, id) = running();
    world.write(id, [result("a"), detached("b")]);
    world.give_up(id);
    assert_eq!(world.turns(id), 0);
}

#[test]
fn undos_run_newest_first_one_at_a_time_and_a_failed_one_stops_nothing() {
    let (mut world, id) = running();
    world.write(id, [undoable("a"), result("plain"), undoable("b"), undoable("c")]);
    world.cancel(id);
    world.let_go(id);
    let first = world.open_undo(id).unwrap();
    assert_eq!(world.last_entry(id), json!({"seq": 5, "kind": "spawn", "name": "c", "child_id": first, "undoes": 4}));
    assert_eq!(world.execution(first).spec.policy.as_ref().unwrap().retry_policy.as_ref().unwrap().max_retries, 150);
    world.take(first);
    assert_eq!(world.turns(id), 0, "it has no timer while it waits");
    world.give_up(first);
    assert_eq!(world.undo_all(id), "unb una");
    let last = world.entries(id).pop().unwrap().child_id.unwrap();
    world.rerun(last).expect("an undo may be replayed");
    world.complete(last);
    assert_eq!(world.head(id).length, 11, "only its first success counts");
}

#[test]
fn a_cancelled_child_unwinds_before_the_undos_of_its_parent() {
    let (mut world, id) = running();
    let children = world.write(id, [undoable("outer"), spawn("open"), spawn("done")]);
    for child in &children {
        world.take(*child);
        world.write(*child, [undoable("inner")]);
    }
    world.succeed(children[1]);
    world.give_up(id);
    assert_eq!((world.open_undo(id), world.state(children[0])), (None, Cancelled));
    assert_eq!(world.kinds(id), "result spawn spawn ended");
    world.let_go(children[0]);
    assert_eq!(world.undo_all(children[0]), "uninner");
    assert_eq!(world.last_entry(id)["by_parent"], true);
    assert_eq!((world.undo_all(id), world.undo_all(children[1])), ("unouter".into(), String::new()));
}

#[test]
fn a_forgotten_step_is_not_undone() {
    let from = |from| json!({"kind": "forget", "from": from});
    let names = |name| json!({"kind": "forget", "names": [name]});
    let cases = [
        (vec![from(2)], "una"),
        (vec![from(1), undoable("d")], "und"),
        (vec![names("b")], "unc una"),
        (vec![names("b"), undoable("b")], "unb unc una"),
        // The second one covers the first, which still counts.
        (vec![from(2), undoable("d"), from(4)], "una"),
    ];
    for (later, undone) in cases {
        let (mut world, id) = running();
        world.write(id, ["a", "b", "c"].map(undoable));
        for entry in later {
            world.write(id, [entry]);
        }
        world.give_up(id);
        assert_eq!(world.undo_all(id), undone);
    }
}

#[test]
fn an_undo_starts_once_although_its_execution_fails_again() {
    let (mut world, id) = running();
    world.write(id, [undoable("a")]);
    world.give_up(id);
    refused(world.rerun(id), "execution_not_terminal");
    assert_eq!(world.undo_all(id), "una");
    world.rerun(id).unwrap();
    world.take(id);
    world.write(id, [undoable("b")]);
    world.give_up(id);
    assert_eq!(world.undo_all(id), "unb");
}

#[test]
fn a_large_unwinding_goes_in_bounded_turns() {
    let (mut world, id) = running();
    world.write(id, [undoable("a")]);
    let children: Vec<_> = (0..2).flat_map(|_| world.write(id, vec![spawn("b"); 96])).collect();
    world.write(id, [undoable("c")]);
    world.give_up(id);
    world.largest = 0;
    assert_eq!(world.turns(id), 3 + 1);
    assert!(world.largest <= 3 * 64 + 2, "{}", world.largest);
    assert!(children.iter().all(|child| world.state(*child) == Cancelled));
    assert_eq!(world.undo_all(id), "unc una");
}

#[test]
fn a_bulk_cancel_skips_an_undo() {
    let (mut world, id) = running();
    world.write(id, [undoable("a")]);
    assert!(world.act_on(BulkAction::Cancel, id));
    world.let_go(id);
    let undo = world.open_undo(id).unwrap();
    world.take(undo);
    assert!(!world.act_on(BulkAction::Cancel, undo));
    assert_eq!(world.state(undo), Active);
}

#[test]
fn a_flow_sees_the_end_at_once_and_is_replayed_only_after_the_unwinding() {
    let mut world = World::new();
    let flow_id = world.create_flow();
    let [first, second] = world.members(flow_id);
    world.edge(flow_id, first, second);
    world.take(first);
    world.write(first, [undoable("a")]);
    world.give_up(first);
    assert_eq!(world.state(second), Skipped);
    let replay = leasehold_core::command::flow::ReplayFlow::new(flow_id);
    refused(world.run(replay.clone()), "execution_not_terminal");
    world.undo_all(first);
    world.run(replay).unwrap();
    world.check(flow_id);
}

#[test]
fn children_that_joined_a_flow_are_cancelled_with_its_cascade() {
    let (mut world, id) = running();
    let (children, flow_id) = (world.write(id, ["a", "b"].map(spawn)), world.create_flow());
    let downstream = world.member(flow_id);
    for &execution_id in &children {
        world.run(leasehold_core::command::flow::AddExecutionToFlow { flow_id, partition: 7, execution_id }).unwrap();
        world.edge(flow_id, execution_id, downstream);
    }
    world.give_up(id);
    world.turns(id);
    assert_eq!(world.states([children[0], children[1], downstream]), [Cancelled, Cancelled, Skipped]);
    world.check(flow_id);
}

#[test]
fn a_step_that_was_given_up_is_still_undone() {
    let (mut world, id) = running();
    let entries = [json!({"kind": "gave_up", "name": "a"}), undoable("a")];
    world.write(id, entries);
    assert!(world.bars_older_workers(id));
    world.write(id, [json!({"kind": "forget", "of": 1})]);
    world.give_up(id);
    assert_eq!(world.undo_all(id), "una");
}

#[test]
fn a_step_that_a_later_one_has_reversed_is_not_undone_unless_that_one_is_forgotten() {
    for is_forgotten in [false, true] {
        let (mut world, id) = running();
        let release = json!({"kind": "result", "name": "release", "names": ["reserve"]});
        world.write(id, [undoable("charge"), undoable("reserve"), release]);
        if is_forgotten {
            world.write(id, [json!({"kind": "forget", "names": ["release"]})]);
        }
        world.give_up(id);
        world.turns(id);
        let first = world.open_undo(id).unwrap();
        assert_eq!(&*world.execution(first).spec.kind, if is_forgotten { "unreserve" } else { "uncharge" });
    }
}
