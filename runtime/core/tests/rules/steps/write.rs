//! A worker's writes: their numbers, their fence, their repeats and their limits.

use super::fixture::{result, running, running_with, spawn};
use crate::fixture::{START, TTL_MS, World, detail, grant_args, refused};
use crate::situation::fail_args;
use leasehold_core::codec::{decode, encode};
use leasehold_core::command::{GiveBack, Operation};
use leasehold_core::invariant::check_journal;
use leasehold_core::log::{LogEntry, Notice};
use leasehold_core::steps::{
    EntryKind, JOURNAL_BYTES_MAX, JOURNAL_ENTRIES_MAX, NewEntry, STEPS_CAPABILITY, StepEntry, StoredStep,
    VALUE_BYTES_MAX, WriteOutcome, task_steps,
};
use serde_json::{Value, json};

fn seqs(items: &[StepEntry]) -> Vec<u64> {
    items.iter().map(|entry| entry.seq).collect()
}

#[test]
fn a_step_costs_two_rows_and_no_read() {
    let (mut world, id) = running();
    let entry = json!({"kind": "result", "name": "charge", "value": {"id": "c_7"}, "took_ms": 84});
    let written = world.try_write(id, json!({"entries": [entry]})).unwrap();
    assert_eq!((world.last.rows(), world.asked.len()), (2, 0));
    let item = json!({"seq": 1, "at": START, "kind": "result", "name": "charge", "took_ms": 84});
    assert_eq!(json!(written), json!({"outcome": "written", "length": 1, "items": [item]}));
    assert_eq!(world.last_entry(id)["value"], entry["value"]);
}

#[test]
fn a_value_is_read_as_it_was_written() {
    let (mut world, id) = running();
    let values =
        [r#","value":null"#, r#","value":{"n": 1e400, "m":18446744073709551616}"#, r#","value_base64":"MQ==""#, ""];
    for value in values {
        let mut args = world.write_args(id, json!({}));
        args.write.entries = vec![serde_json::from_str(&format!(r#"{{"kind":"result","name":"a"{value}}}"#)).unwrap()];
        world.run(args).unwrap();
        let read = serde_json::to_string(&world.entries(id).pop()).unwrap();
        assert!(read.ends_with(&format!(r#""name":"a"{value}}}"#)), "{read}");
    }
    for (bytes, is_json) in [("[1]", true), ("[1]\n", false), ("[1", false), ("", false)] {
        let entry = NewEntry::new(EntryKind::Result).with_value(bytes);
        assert_eq!((entry.value.is_some(), &entry.bytes().unwrap()[..]), (is_json, bytes.as_bytes()));
    }
}

#[test]
fn a_large_value_is_stored_in_parts() {
    for (bytes, rows) in [(65_536, 2), (65_537, 3), (200_000, 5)] {
        let (mut world, id) = running();
        let value: Vec<_> = (0..bytes).map(|at: u32| (at % 251) as u8).collect();
        let mut args = world.write_args(id, json!({}));
        args.write.entries = vec![NewEntry::named(EntryKind::Result, "a").with_value(value.clone())];
        assert_eq!(seqs(&world.run(args).unwrap().items), [1]);
        assert_eq!(world.last.rows(), rows);
        assert_eq!(world.entries(id)[0].bytes().unwrap(), &value);
        let stored = world.records[&StoredStep::key_of(id, 1)].named::<StoredStep>().unwrap();
        assert_eq!((stored.size() as u64, stored.shown(&[]).is_ok()), (world.head(id).bytes, rows == 2));
    }
}

#[test]
fn the_journal_outlives_a_retry_a_reclaim_and_a_replay() {
    let (mut world, id) = running_with(r#"{"retry_policy":{"max_retries":1}}"#);
    world.write(id, [result("a")]);
    world.run(fail_args(id, world.fence(id))).unwrap();
    world.wait(id, 1_000);
    world.take(id);
    world.write(id, [result("b")]);
    world.wait(id, TTL_MS);
    world.take(id);
    world.write(id, [result("c")]);
    world.give_up(id);
    world.rerun(id).unwrap();
    world.take(id);
    world.write(id, [result("d")]);
    assert_eq!((seqs(&world.entries(id)), world.kinds(id).as_str()), (vec![1, 2, 3, 4], "result result result result"));
}

#[test]
fn a_write_needs_the_live_lease() {
    let (mut world, id) = running();
    let late = world.write_args(id, json!({"entries": [result("a")]}));
    world.pass(TTL_MS);
    refused(world.run(late.clone()), "lease_expired");
    world.wait(id, 0);
    world.take(id);
    refused(world.run(late.clone()), "stale_lease");
    world.cancel(id);
    refused(world.run(late), "execution_not_active");
    assert_eq!(world.execution(id).journal(), Ok(None));
}

#[test]
fn a_repeat_appends_nothing_and_an_older_write_is_refused() {
    let (mut world, id) = running();
    world.hot = true;
    let older = world.write_args(id, json!({}));
    let first = world.write_args(id, json!({"entries": [result("a"), spawn("b")]}));
    let written = world.run(first.clone()).unwrap();
    let mut repeat = first.clone();
    repeat.child_ids = vec![world.mint()];
    assert_eq!(world.run(repeat), Ok(written));
    assert!(world.last.is_empty());
    assert!(detail(&refused(world.run(older), "invalid_input")).contains("is lower than"));
    let mut other = first;
    other.write.entries.pop();
    assert!(detail(&refused(world.run(other), "invalid_input")).contains("used for another write"));
    world.wait(id, TTL_MS);
    world.take(id);
    world.try_write(id, json!({"sequence": 0, "entries": [result("c")]})).expect("each lease counts anew");
}

#[test]
fn a_write_may_have_missed_news_but_no_step() {
    let (mut world, id) = running();
    world.hot = true;
    world.write(id, [result("a")]);
    world.message(id, None).unwrap();
    for seen in [0, 3] {
        refused(world.try_write(id, json!({"seen": seen, "entries": [result("b")]})), "invalid_input");
    }
    let items = world.try_write(id, json!({"seen": 1, "entries": [result("b")]})).unwrap().items;
    assert_eq!(items.iter().map(|item| (item.seq, item.value.is_some())).collect::<Vec<_>>(), [(2, true), (3, false)]);
}

#[test]
fn an_answer_waits_for_no_entry_and_a_question_stores_nothing() {
    let (mut world, id) = running();
    world.write(id, []);
    world.message(id, None).unwrap();
    let written = world.try_write(id, json!({"seen": 0})).unwrap();
    assert_eq!((written.outcome, written.length, written.items.len()), (WriteOutcome::Written, 1, 0));
    assert!(world.last.is_empty() && world.asked.is_empty());
}

#[test]
fn only_a_result_ends_a_row_of_reclaims() {
    let (mut world, id) = running();
    world.wait(id, TTL_MS);
    world.take(id);
    world.write(id, [json!({"kind": "error", "name": "a", "reason": "no"})]);
    assert_eq!(world.execution(id).lease_reclaim_count, 1);
    world.write(id, [result("a")]);
    assert_eq!(world.execution(id).lease_reclaim_count, 0);
}

#[test]
fn each_failed_try_is_an_event() {
    let (mut world, id) = running();
    world.write(id, [json!({"kind": "error", "name": "a", "reason": "no", "category": "io", "sleep_ms": 5})]);
    let (name, category, retry_at) = (Some("a".into()), Some("io".into()), Some(START.plus(5)));
    assert_eq!(world.last.events[0].notices, [Notice::StepFailed { name, reason: "no".into(), category, retry_at }]);
    assert_eq!(world.entries(id)[0].wake_at, retry_at);
}

#[test]
fn the_records_of_the_largest_failures_can_be_stored() {
    let (mut world, id) = running();
    let (label, reason) = ("n".repeat(256), "r".repeat(4096));
    world.write(id, vec![json!({"kind": "error", "name": label, "reason": reason, "category": label}); 256]);
    let entry = &world.last.events[0];
    assert_eq!(decode::<LogEntry>(&encode(entry).unwrap()).as_ref(), Ok(entry));
    let stored = world.records[&StoredStep::key_of(id, 256)].named::<StoredStep>().unwrap();
    assert_eq!(decode::<StoredStep>(&encode(&*stored).unwrap()).as_ref(), Ok(&*stored));
}

#[test]
fn from_the_first_write_on_only_workers_with_steps_get_the_execution() {
    let mut world = World::new();
    let id = world.create();
    world.message(id, None).unwrap();
    assert!(world.execution(id).spec.requirements.is_empty());
    world.take(id);
    world.park_for(id, 1);
    world.message(id, None).unwrap();
    assert_eq!(world.execution(id).spec.requirements.to_csv(), STEPS_CAPABILITY);
    refused(world.run(grant_args(id)), "capability_mismatch");
}

#[test]
fn a_task_that_has_written_keeps_its_attempt_when_it_is_given_back() {
    let (mut world, id) = running();
    world.write(id, [result("a")]);
    world.run(GiveBack::new(id, world.execution(id).lease.as_ref().unwrap().fence())).unwrap();
    assert_eq!(world.execution(id).total_attempt_count, 1);
}

#[test]
fn a_task_carries_a_small_journal_whole_and_of_a_large_one_the_news() {
    let (mut world, id) = running();
    let carried = |world: &World| task_steps(&world.execution(id), &world.records).unwrap().items.as_deref().map(seqs);
    assert_eq!(carried(&world), Some(vec![]));
    world.write(id, [result("a"), result("b")]);
    world.park_for(id, 1);
    world.message(id, None).unwrap();
    assert_eq!(carried(&world), Some(vec![1, 2, 3]));
    world.take(id);
    world.write(id, [json!({"kind": "result", "name": "c", "value": "x".repeat(20_000)}), result("d")]);
    world.park_for(id, 1);
    world.message(id, None).unwrap();
    assert_eq!(carried(&world), Some(vec![5, 6]));
    world.records.remove(&StoredStep::key_of(id, 5));
    assert_eq!(carried(&world), None);
}

#[test]
fn a_malformed_entry_is_named_and_nothing_is_stored() {
    let (mut world, id) = running();
    let child = |child: Value| json!({"kind": "spawn", "name": "a", "child": child});
    let cases = [
        (json!({"kind": "result"}), "invalid_input", "needs name"),
        (json!({"kind": "result", "name": ""}), "invalid_input", "name: must not be empty"),
        (json!({"kind": "result", "name": "n".repeat(257)}), "invalid_input", "at most 256"),
        (json!({"kind": "result", "name": "a", "sleep_ms": 1}), "invalid_input", "does not accept sleep_ms"),
        (json!({"kind": "result", "name": "a", "value": 1, "value_base64": "MQ"}), "invalid_input", "one of them"),
        (json!({"kind": "result", "name": "a", "of": 1}), "invalid_input", "of: 1"),
        (json!({"kind": "sleep", "name": "a"}), "invalid_input", "needs sleep_ms or wake_at"),
        (json!({"kind": "sleep", "name": "a", "sleep_ms": 1, "wake_at": 1}), "invalid_input", "one of them"),
        (json!({"kind": "error", "name": "a"}), "invalid_input", "needs reason"),
        (json!({"kind": "forget"}), "invalid_input", "needs names"),
        (json!({"kind": "forget", "from": 1, "names": ["a"]}), "invalid_input", "does not accept names"),
        (json!({"kind": "forget", "from": 0}), "invalid_input", "from: 0"),
        (json!({"kind": "forget", "floor": 2}), "invalid_input", "has not read"),
        (json!({"kind": "forget", "floor": 1}), "invalid_input", "must be the last"),
        (json!({"kind": "message"}), "invalid_input", "kind: must be"),
        (json!({"kind": "reslut", "name": "a"}), "invalid_input", "kind: must be"),
        (child(json!({"kind": ""})), "invalid_input", "execution_kind: must not be empty"),
        (child(json!({"kind": "k", "priority": 9001})), "invalid_input", "priority"),
        (child(json!({"kind": "k", "policy": []})), "invalid_policy_json", "expected an object"),
        (
            json!({"kind": "result", "name": "a", "undo": {"kind": ""}}),
            "invalid_input",
            "execution_kind: must not be empty",
        ),
        (
            json!({"kind": "result", "name": "a", "undo": {"kind": "k", "payload": "x".repeat(65_536)}}),
            "payload_too_large",
            "undo",
        ),
    ];
    for (entry, code, words) in cases {
        let error = refused(world.try_write(id, json!({"entries": [spawn("ok"), entry, result("ok")]})), code);
        assert!(detail(&error).starts_with("entries[1]: ") && detail(&error).contains(words), "{error}");
        assert!(world.last.is_empty());
    }
}

#[test]
fn the_limits_of_a_write_are_inclusive() {
    let (mut world, id) = running();
    for (entry, max) in [(result("a"), 256), (spawn("a"), 96)] {
        refused(world.try_write(id, json!({"entries": vec![&entry; max + 1]})), "invalid_input");
        world.write(id, vec![entry; max]);
    }
    let value = |bytes| NewEntry::named(EntryKind::Result, "a").with_value(vec![0; bytes]);
    for (sizes, fits) in
        [([VALUE_BYTES_MAX + 1, 0], false), ([VALUE_BYTES_MAX, 1], false), ([VALUE_BYTES_MAX, 0], true)]
    {
        let mut args = world.write_args(id, json!({}));
        args.write.entries = sizes.map(value).into();
        let context = leasehold_core::decision::Context { now: world.now, random: 0.0, promised_until: None };
        let decision = leasehold_core::command::decide(&args.into_command(), &world.records, &context).decided();
        assert_eq!(crate::fixture::code(&decision.unwrap().outcome), if fits { "ok" } else { "payload_too_large" });
    }
}

#[test]
fn a_full_journal_takes_only_ends_and_wakes() {
    for is_long in [true, false] {
        let (mut world, id) = running();
        let child = world.write(id, [spawn("a")])[0];
        world.forge(id, |head| {
            if is_long {
                head.length = JOURNAL_ENTRIES_MAX - 1;
            } else {
                head.bytes = JOURNAL_BYTES_MAX - 100;
            }
        });
        world.write(id, [result("last")]);
        refused(world.try_write(id, json!({"entries": [result("more")]})), "retention_limit_exceeded");
        refused(world.message(id, None), "retention_limit_exceeded");
        let length = world.head(id).length;
        world.write(id, [json!({"kind": "woke"})]);
        world.complete(child);
        assert_eq!(world.head(id).length, length + 2);
    }
}

#[test]
fn only_a_spawn_counts_as_growth() {
    let (mut world, id) = running();
    let mut grows = |entry| world.write_args(id, json!({"entries": [entry]})).into_command().grows();
    assert_eq!([grows(result("a")), grows(spawn("a"))], [false, true]);
}

#[test]
fn the_checker_finds_a_gap_a_stray_entry_and_a_stray_timer() {
    let (mut world, id) = running();
    world.write(id, [result("a"), result("b")]);
    let holds = |seqs: &[u64], has_timer| check_journal(&world.execution(id), seqs, has_timer).is_ok();
    assert!(holds(&[1, 2], false));
    assert!(!holds(&[2], false) && !holds(&[1, 2, 3], false) && !holds(&[1, 2], true));
}
