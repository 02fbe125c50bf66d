//! Tests a wait that is interrupted during its notification, after which new code starts another wait first.

use super::fixture::{at, count};
use crate::fixture::World;
use crate::situation::{complete_args, fail_args};
use leasehold_core::approval::personal_key;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::{GiveBack, PromoteDelayed, Rebase, Suspend};
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::suspension::CountKind;
use leasehold_core::suspension::note::Note;
use leasehold_core::suspension::note::Notification::{self, Sent, Started};

/// Returns the arguments of a step that waits for a signal at each of these waitpoints.
fn wait(world: &mut World, id: ExecutionId, step: &str, keys: &[&str]) -> Suspend {
    let pointer = step.trim_start_matches(OF_WORKFLOW);
    Suspend {
        waitpoints: keys.iter().map(|key| world.fresh(key)).collect(),
        resume_condition: count(keys.len() as u32, CountKind::DistinctWaitpoints, keys),
        note: Note { pointer: Some(pointer.into()), is_step: pointer != step, ..Note::default() },
        ..world.suspend_args(id)
    }
}

/// Makes [`wait`] return the step of a workflow.
const OF_WORKFLOW: &str = "workflow:";

fn workflow_step(pointer: &str) -> String {
    format!("{OF_WORKFLOW}{pointer}")
}

/// Calls `suspend`, and returns the waitpoints in the response.
fn call(world: &mut World, wait: &Suspend, stage: Option<Notification>) -> Vec<WaitpointId> {
    let note = Note { notification: stage, ..wait.note.clone() };
    let outcome = world.run(Suspend { note, ..wait.clone() }).unwrap();
    let details = outcome.details();
    [&details.primary].into_iter().chain(&details.additional_waitpoints).map(|issued| issued.waitpoint_id).collect()
}

fn claim(world: &mut World, id: ExecutionId) {
    world.pass(1);
    let args = world.take_args(id);
    world.run(args).unwrap();
    world.pass(1);
}

/// Starts a step's notification, and moves the execution to another worker. The wait times out 100 ms later.
fn interrupt(world: &mut World, id: ExecutionId, step: &str, keys: &[&str]) -> Vec<WaitpointId> {
    let args = Suspend { timeout_at: Some(world.now.plus(100)), ..wait(world, id, step, keys) };
    let waitpoints = call(world, &args, Some(Started));
    let mut give_back = GiveBack::new(id, world.execution(id).lease.as_ref().unwrap().fence());
    give_back.started = true;
    world.run(give_back).unwrap();
    claim(world, id);
    waitpoints
}

/// Runs a wait that the new code has added. `meanwhile` runs while the execution is suspended there.
fn pass_added_wait(world: &mut World, id: ExecutionId, meanwhile: impl FnOnce(&mut World)) {
    let added = wait(world, id, "added", &["ann"]);
    let waitpoint = call(world, &added, None)[0];
    meanwhile(world);
    assert_eq!(world.vector(id).1, "suspended");
    world.deliver(id, waitpoint, |_| {});
    claim(world, id);
}

#[test]
fn the_wait_keeps_its_waitpoints_and_votes_and_gets_a_new_timeout() {
    for stages in [&[Some(Started), Some(Sent)][..], &[None]] {
        let (mut world, id, _) = World::leased();
        let keys = ["ann", "ben", "cleo"];
        let waitpoints = interrupt(&mut world, id, "vote", &keys);
        world.deliver(id, waitpoints[0], |_| {});
        pass_added_wait(&mut world, id, |world| {
            assert_eq!(world.deliver(id, waitpoints[1], |_| {}).1, "appended_to_waitpoint");
            world.pass(200);
            let late = world.approval_args(id, waitpoints[2], "approved");
            assert_eq!(world.run(late).unwrap_err().code(), "waitpoint_closed");
        });

        let again = Suspend { timeout_at: at(1000), ..wait(&mut world, id, "vote", &keys) };
        for stage in stages {
            assert_eq!(call(&mut world, &again, *stage), waitpoints);
        }
        assert_eq!(world.find_waits(id).unwrap().due_at(), at(1000));
        assert_eq!(world.deliver(id, waitpoints[2], |_| {}).1, "resume_condition_satisfied");
        assert_eq!((world.vector(id).1, world.suspension(id).observed().len()), ("resumable", 3));
    }
}

#[test]
fn the_wait_keeps_an_outcome_that_arrives_just_before_or_during_the_added_wait() {
    for is_early in [true, false] {
        let (mut world, id, _) = World::leased();
        let waitpoint = interrupt(&mut world, id, "vote", &["ann"])[0];
        let mut vote = is_early.then(|| world.deliver(id, waitpoint, |_| {}).0);
        pass_added_wait(&mut world, id, |world| {
            vote.get_or_insert_with(|| world.deliver(id, waitpoint, |_| {}).0);
        });

        let again = wait(&mut world, id, "vote", &["ann"]);
        call(&mut world, &again, Some(Started));
        call(&mut world, &again, Some(Sent));
        assert_eq!(world.vector(id).1, "active");
        assert_eq!(Some(world.suspension(id).observed()[0].signal_id), vote);

        // The worker has received that outcome, so a later wait with the same pointer is a new one.
        pass_added_wait(&mut world, id, |_| {});
        let later = wait(&mut world, id, "vote", &["ann"]);
        assert_ne!(call(&mut world, &later, None), [waitpoint]);
    }
}

#[test]
fn a_person_cannot_vote_twice_during_the_added_wait() {
    let (mut world, id, _) = World::leased();
    let waitpoints = interrupt(&mut world, id, "vote", &["first", "second"]);
    pass_added_wait(&mut world, id, |world| {
        let accepted = waitpoints.iter().map(|waitpoint| {
            let mut vote = world.approval_args(id, *waitpoint, "approved");
            vote.source_identity = "ann".into();
            vote.idempotency_suffix = personal_key("ann");
            world.run(vote).is_ok()
        });
        assert_eq!(accepted.collect::<Vec<_>>(), [true, false]);
    });
}

#[test]
fn only_the_latest_eight_waits_stay_open_and_only_until_the_execution_finishes() {
    let (mut world, id, _) = World::leased();
    let waitpoints: Vec<_> = (0..9).map(|step| interrupt(&mut world, id, &step.to_string(), &["ann"])[0]).collect();
    pass_added_wait(&mut world, id, |_| {});
    let open = |world: &World| -> Vec<_> {
        waitpoints.iter().copied().filter(|waitpoint| world.waitpoint(*waitpoint).is_open()).collect()
    };
    assert_eq!(open(&world), waitpoints[1..]);

    world.run(complete_args(id, world.fence(id))).unwrap();
    assert_eq!(open(&world), []);
}

#[test]
fn a_pointer_that_has_gained_the_result_of_the_added_wait_continues_its_step() {
    let after = r#"{"step":"vote","kept":{"added":1}}"#;
    let (mut world, id, _) = World::leased();
    let waitpoints = interrupt(&mut world, id, r#"{"step":"vote"}"#, &["ann", "ben"]);
    pass_added_wait(&mut world, id, |_| {});

    let again = wait(&mut world, id, after, &["ann", "ben"]);
    assert_eq!(call(&mut world, &again, None), waitpoints);
    assert!(world.waitpoint(waitpoints[0]).is_open());
    assert_eq!(world.suspension(id).note.pointer.as_deref(), Some(after));
}

#[test]
fn a_single_call_starts_an_interrupted_wait_again() {
    let (mut world, id, _) = World::leased();
    let interrupted = interrupt(&mut world, id, "vote", &["ann"])[0];

    let again = wait(&mut world, id, "vote", &["ann"]);
    let waitpoint = call(&mut world, &again, None)[0];
    assert!(!world.waitpoint(interrupted).is_open());
    assert_eq!(world.deliver(id, waitpoint, |_| {}).1, "resume_condition_satisfied");
}

#[test]
fn a_restart_of_the_workflow_closes_the_wait() {
    let (mut world, id, _) = World::leased();
    let waitpoint = interrupt(&mut world, id, "vote", &["ann"])[0];
    pass_added_wait(&mut world, id, |_| {});
    world.write(id, [serde_json::json!({"kind": "forget", "floor": 1})]);
    assert!(!world.waitpoint(waitpoint).is_open());
}

#[test]
fn a_retry_before_the_first_stored_step_keeps_the_wait_of_a_workflow() {
    let key = "8c1f6a52-3b7e-5d40-9a26-0e5f4c7b1d93";
    for (pointer, is_workflow) in [(&*workflow_step(key), true), (key, false), (r#"{"step":"vote"}"#, false)] {
        let mut world = World::keyed();
        let policy = r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":1}}}"#;
        let id = world.create_with_policy(policy);
        claim(&mut world, id);
        let waitpoints = interrupt(&mut world, id, pointer, &["ann", "ben"]);
        world.deliver(id, waitpoints[0], |_| {});
        pass_added_wait(&mut world, id, |_| {});

        world.run(fail_args(id, world.fence(id))).unwrap();
        world.pass(1);
        world.run(PromoteDelayed { execution_id: id }).unwrap();
        claim(&mut world, id);

        let again = wait(&mut world, id, pointer, &["ann", "ben"]);
        let second = call(&mut world, &again, Some(Started))[1];
        call(&mut world, &again, Some(Sent));
        assert_eq!(world.waitpoint(waitpoints[1]).is_open(), is_workflow);
        world.deliver(id, second, |_| {});
        assert_eq!(world.vector(id).1, if is_workflow { "resumable" } else { "suspended" });
    }
}

#[test]
fn the_deciding_vote_survives_a_clock_jump_after_the_claim() {
    for is_postponed in [true, false] {
        let (mut world, id, _) = World::leased();
        let waitpoint_id = interrupt(&mut world, id, "vote", &["vote"])[0];
        let (vote, _) = world.deliver(id, waitpoint_id, |_| {});
        let suspension_id = world.suspension(id).suspension_id;
        world.pass(3_600_000);
        world.run(Rebase { execution_id: id, by_ms: 3_600_000 }).unwrap();
        if is_postponed {
            pass_added_wait(&mut world, id, |_| {});
        }

        let again = Suspend { suspension_id, ..wait(&mut world, id, "vote", &["vote"]) };
        assert_eq!(call(&mut world, &again, Some(Started)), [waitpoint_id]);
        call(&mut world, &again, Some(Sent));
        assert_eq!((world.vector(id).1, world.suspension(id).observed()[0].signal_id), ("active", vote));
    }
}

#[test]
fn a_vote_during_the_backoff_of_a_workflow_counts_and_starts_the_resume_delay() {
    let mut world = World::keyed();
    let id = world.create_with_policy(r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":1}}}"#);
    claim(&mut world, id);
    let mut args = wait(&mut world, id, &workflow_step("vote"), &["ann"]);
    args.resume_policy.resume_delay_ms = Some(50);
    let waitpoint = call(&mut world, &args, Some(Started))[0];
    world.run(fail_args(id, world.fence(id))).unwrap();
    let (vote, _) = world.deliver(id, waitpoint, |_| {});

    for (pause_ms, state) in [(1, "delayed"), (50, "active")] {
        world.pass(pause_ms);
        world.run(PromoteDelayed { execution_id: id }).unwrap();
        claim(&mut world, id);
        assert_eq!(world.vector(id).1, state);
    }
    assert_eq!(world.suspension(id).observed()[0].signal_id, vote);
}

#[test]
fn a_retry_closes_the_waits_of_a_workflow_only_after_a_forgotten_step_or_a_hung_notification() {
    for (cause, expected) in [("failure", [true, true]), ("timeout", [true, false]), ("forget", [false, false])] {
        let mut world = World::keyed();
        let id = world.create_with_policy(r#"{"retry_policy":{"max_retries":1}}"#);
        claim(&mut world, id);
        let postponed = interrupt(&mut world, id, &workflow_step("vote"), &["ann"])[0];
        let current = interrupt(&mut world, id, &workflow_step("added"), &["ben"])[0];
        if cause == "forget" {
            world.write(id, [serde_json::json!({"kind": "forget", "names": ["quote"]})]);
        }

        let mut failure = fail_args(id, world.fence(id));
        failure.failure_class = (cause == "timeout").then_some(FailureClass::Timeout);
        world.run(failure).unwrap();
        assert_eq!([postponed, current].map(|id| world.waitpoint(id).is_open()), expected, "{cause}");
    }
}
