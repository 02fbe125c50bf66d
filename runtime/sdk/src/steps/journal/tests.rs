//! Tests the reading of journals, which are written here as on the wire.

use super::*;

/// Reads one entry from each line, and numbers them from 1. `at` is 0 unless a line names it.
pub fn entries(lines: &str) -> Vec<StepEntry> {
    let entry = |(line, seq): (&str, u64)| {
        let at = if line.contains("\"at\"") { "" } else { "\"at\":0," };
        serde_json::from_str(&format!("{{\"seq\":{seq},{at}{line}}}")).unwrap()
    };
    lines.trim().lines().zip(1..).map(entry).collect()
}

pub fn journal(lines: &str) -> Journal {
    let mut journal = Journal::from_floor(1);
    journal.extend(&entries(lines));
    journal
}

fn oldest(journal: &Journal, topic: &str) -> Option<u64> {
    journal.untaken_of(&topic.into()).next()
}

#[test]
fn an_error_is_final_unless_it_has_a_time() {
    let journal = journal(
        r#""kind":"error","name":"a","reason":"busy","category":"net","wake_at":10
           "kind":"error","name":"b","reason":"busy","category":"net","wake_at":10
           "kind":"error","name":"a","reason":"gone","category":"net""#,
    );
    let stored = Stored::Failed(Failure { reason: "gone".to_owned(), category: "net".to_owned() });
    assert_eq!(journal.record("a"), Some(&Record { seq: 3, errors: 2, stored }));
    assert_eq!((journal.wake_at("a"), journal.wake_at("b")), (None, Some(TimestampMs(10))));
}

#[test]
fn only_a_later_entry_ends_a_sleep() {
    let journal = journal(
        r#""kind":"sleep","name":"none","at":5,"wake_at":5
           "kind":"sleep","name":"day","at":5,"wake_at":900
           "kind":"woke","at":6,"until":900
           "kind":"sleep","name":"hour","at":7,"wake_at":40
           "kind":"message","topic":"t","at":39"#,
    );
    assert_eq!(["none", "day", "hour"].map(|name| journal.ended_by(name)), [Some(2), Some(3), None]);
}

#[test]
fn a_forgotten_sleep_does_not_end_its_successor() {
    let journal = journal(
        r#""kind":"sleep","name":"s","wake_at":10
           "kind":"forget","from":1
           "kind":"sleep","name":"s","wake_at":50
           "kind":"woke","at":20"#,
    );
    assert_eq!(journal.wake_at("s"), Some(TimestampMs(50)));
}

#[test]
fn a_forgotten_result_changes_the_key_and_a_forgotten_error_does_not() {
    let lines = r#""kind":"result","name":"kept","value":1
           "kind":"result","name":"again","value":2
           "kind":"error","name":"failed","reason":"r","category":"c"
           "kind":"forget","from":2"#;
    let names = ["kept", "again", "failed"];
    let forgotten = journal(lines);
    assert_eq!(names.map(|name| forgotten.stored(name).is_some()), [true, false, false]);
    assert_eq!(names.map(|name| forgotten.generation(name).seq), [0, 2, 0]);
    let restarted = journal(&format!("{lines}\n\"kind\":\"forget\",\"floor\":5"));
    assert_eq!(names.map(|name| restarted.generation(name).seq), [5; 3]);
}

#[test]
fn an_unwinding_forgets_undone_steps_and_the_children_that_it_cancels() {
    let journal = journal(
        r#""kind":"result","name":"charge","value":1
           "kind":"spawn","name":"cut"
           "kind":"spawn","name":"cancelled"
           "kind":"ended","of":3,"outcome":"cancelled"
           "kind":"ended","of":2,"outcome":"cancelled","by_parent":true
           "kind":"spawn","name":"charge","undoes":1
           "kind":"ended","of":6,"outcome":"completed""#,
    );
    assert_eq!((journal.stored("charge"), journal.generation("charge").seq, journal.stored("cut")), (None, 1, None));
    let Some(Stored::Child { end: Some((4, Err(failure))), .. }) = journal.stored("cancelled") else { panic!() };
    assert_eq!(failure.category, "cancelled");
}

#[test]
fn the_end_of_a_forgotten_child_is_not_that_of_its_successor() {
    let journal = journal(
        r#""kind":"spawn","name":"c"
           "kind":"forget","names":["c"]
           "kind":"spawn","name":"c"
           "kind":"ended","of":1,"outcome":"completed""#,
    );
    assert_eq!((journal.record("c").unwrap().seq, journal.ended_by("c")), (3, None));
}

#[test]
fn a_replay_frees_a_taken_message_and_a_restart_does_not() {
    let lines = r#""kind":"message","topic":"other","value":0
           "kind":"message","topic":"t","value":1
           "kind":"message","topic":"t","value":2
           "kind":"result","name":"ask","value":"message","of":2"#;
    let taken = journal(lines);
    assert_eq!((oldest(&taken, "t"), taken.untaken_of(&"t".into()).nth(1)), (Some(3), None));
    assert_eq!(oldest(&journal(&format!("{lines}\n\"kind\":\"forget\",\"from\":1")), "t"), Some(2));
    let restarted = journal(&format!("{lines}\n\"kind\":\"forget\",\"floor\":1\n\"kind\":\"forget\",\"from\":1"));
    assert_eq!((oldest(&restarted, "t"), restarted.next_floor()), (Some(3), 1));
}

#[test]
fn a_journal_that_is_read_from_its_floor_gives_the_same_answers() {
    let all = entries(
        r#""kind":"message","topic":"t","value":1
           "kind":"spawn","name":"c"
           "kind":"message","topic":"t","value":2
           "kind":"result","name":"ask","value":"message","of":1
           "kind":"forget","floor":3,"value":[7]
           "kind":"ended","of":2,"outcome":"completed""#,
    );
    for floor in [1, 3] {
        let mut journal = Journal::from_floor(floor);
        journal.extend(&all);
        assert_eq!((journal.length, journal.carried.as_deref()), (6, Some(&b"[7]"[..])));
        assert_eq!((oldest(&journal, "t"), journal.stored("c"), journal.stored("ask")), (Some(3), None, None));
    }
}

#[test]
fn entries_count_once_and_never_across_a_gap() {
    let all = entries(&"\"kind\":\"error\"\n".repeat(4));
    let mut journal = Journal::from_floor(1);
    for part in [&all[..2], &all[1..2], &all[3..]] {
        journal.extend(part);
    }
    assert_eq!((journal.length, journal.misuses), (2, 2));
}

#[test]
fn another_last_entry_is_another_journal() {
    let journal = journal(r#""kind":"result","name":"a","value":1"#);
    assert!(journal.is_continued_by(&entries(r#""kind":"result","name":"a","value":1"#)));
    for other in [r#""name":"a","value":2"#, r#""name":"b","value":1"#, r#""name":"a","value":1,"at":1"#] {
        assert!(!journal.is_continued_by(&entries(&format!("\"kind\":\"result\",{other}"))), "{other}");
    }
    assert!(!journal.is_continued_by(&[]));
}
