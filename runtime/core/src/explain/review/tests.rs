//! Checks which replays a journal allows.

use super::*;
use serde_json::json;

const ID: ExecutionId = ExecutionId::from_parts(0, uuid::Uuid::nil());

/// Folds entries that are written as a kind, a name and the number of the entry that they refer to.
fn review(entries: &str) -> Review {
    let mut review = Review { failure_reason: Some("step \"ship\" failed".to_owned()), ..Review::default() };
    for (text, seq) in entries.split(", ").zip(1..) {
        let words: Vec<_> = text.split(' ').collect();
        let (name, of) = (words.get(1), words.last().unwrap().parse::<u64>().ok());
        let mut entry = match words[0] {
            "make" => json!({"kind": "result", "name": name, "undo": {"execution_kind": "drop"}}),
            "body" => json!({"kind": "result", "name": name, "took_ms": 0}),
            "undo" => json!({"kind": "spawn", "name": name, "undoes": of, "child_id": ID}),
            "child" => json!({"kind": "spawn", "name": name, "child_id": ID}),
            "kept" => json!({"kind": "kept", "name": name, "undoes": of}),
            "failed" => json!({"kind": "ended", "of": of, "outcome": "failed"}),
            "cut" => json!({"kind": "ended", "of": of, "outcome": "cancelled", "by_parent": true}),
            "from" => json!({"kind": "forget", "from": of}),
            "names" => json!({"kind": "forget", "names": [name]}),
            "restart" => json!({"kind": "forget", "floor": 1}),
            "final" => json!({"kind": "error", "name": name}),
            "retry" => json!({"kind": "error", "name": name, "wake_at": 1}),
            "reverse" => json!({"kind": "result", "name": name, "took_ms": 0, "names": [words[2]]}),
            "marker" => json!({"kind": "result", "name": format!("{FALLBACK_MARKER}{seq}"), "value": name}),
            kind => json!({"kind": kind, "name": name, "topic": name, "of": of}),
        };
        (entry["seq"], entry["at"]) = (json!(seq), json!(0));
        review.push(&serde_json::from_str(&entry.to_string()).unwrap());
    }
    review
}

#[test]
fn only_a_kept_body_or_child_after_an_undone_step_is_stale() {
    for (entries, from, advised) in [
        ("make a, body b, undo a 1", None, Some(1)),
        ("body z, error a, make a, spawn b, undo a 3", None, Some(2)),
        ("make a, body b, undo a 1, make a, undo a 4", None, Some(1)),
        ("make a, body b, body c, undo a 1", Some(3), Some(1)),
        ("make a, body b, undo a 1", Some(2), None),
        ("body b, make a, sleep c, result choice, error d, undo a 2", None, None),
        ("make a, make b, undo b 2, undo a 1", None, None),
        ("make a, spawn b, spawn c, names b, cut 3, undo a 1", None, None),
        ("make a, body b, undo a 1, failed 3, kept a 1", None, None),
        ("make a, body b, undo a 1, from 1, make a, undo a 5", None, None),
        ("gave_up a, make a, body b, undo a 2", None, None),
        ("gave_up a, make a, body b, forget 1, undo a 2", None, Some(2)),
    ] {
        assert_eq!(review(entries).stale(from).map(|(from, _)| from.seq), advised, "{entries}");
    }
}

#[test]
fn a_replay_starts_from_a_step_that_the_handler_reversed_after_a_failure() {
    const REFUNDED: &str = "body z, make charge, final ship, reverse refund charge";
    for (entries, from, advised) in [
        (REFUNDED.to_owned(), None, Some(2)),
        (REFUNDED.to_owned(), Some(3), Some(2)),
        (REFUNDED.to_owned(), Some(2), None),
        // Workers of 0.5.0 forget the failure.
        (format!("{REFUNDED}, names ship"), None, Some(2)),
        (format!("{REFUNDED}, names ship, final ship"), None, Some(2)),
        // The handler has gone on, and a plain replay repeats only its last step.
        (format!("{REFUNDED}, final mail, names mail"), None, None),
        (format!("{REFUNDED}, body alert"), None, Some(2)),
        ("make a, final b, reverse refund a, body next".to_owned(), None, None),
        (format!("{REFUNDED}, from 2, make charge"), None, None),
        ("make charge, spawn ship, failed 2, reverse refund charge".to_owned(), None, Some(1)),
        ("make charge, retry ship, body ship, reverse refund charge".to_owned(), None, None),
        ("final ship, body lock, reverse unlock lock, names ship".to_owned(), None, None),
    ] {
        assert_eq!(review(&entries).stale(from).map(|(from, _)| from.seq), advised, "{entries} from {from:?}");
    }
}

#[test]
fn a_replay_is_refused_if_a_step_may_have_reversed_what_it_needs() {
    const REFUNDED: &str = "body load, body charge, final ship, marker refund, body refund, names ship";
    const WITHDRAWN: &str = "body load, make charge, result choice, reverse refund charge";
    for (entries, from, named) in [
        (REFUNDED, None, Some("ran \"refund\" after")),
        (REFUNDED, Some(3), Some("ran \"refund\" after")),
        (REFUNDED, Some(2), Some("ran \"refund\" after")),
        (REFUNDED, Some(1), None),
        ("final ship, body refund, names ship, final ship, names ship", None, Some("\"refund\"")),
        ("spawn ship, body other, failed 1, body refund, names ship", None, Some("ran \"refund\" after")),
        ("final ship, body refund, names ship", Some(1), Some("\"refund\"")),
        // The refund lost its response, and the handler returned the shipment's error.
        ("make charge, final ship, marker refund, final refund, names ship", None, Some("ran \"refund\" after")),
        // The handler returned the refund's error, so a plain replay only repeats the refund.
        ("make charge, final ship, marker refund, final refund, names refund", None, None),
        ("make charge, final ship, marker refund, final refund, names refund", Some(2), Some("\"refund\"")),
        ("body load, make charge, final ship, marker refund, reverse refund charge", Some(2), None),
        (WITHDRAWN, Some(3), Some("\"charge\", which \"refund\" reversed")),
        (WITHDRAWN, Some(2), None),
        ("final ship, body fallback", None, None),
        ("retry ship, body sibling, final ship, names ship", None, None),
        ("final ship, body alert, names ship, body ship, final mail, names mail", None, None),
        // A parallel batch fails in part, twice.
        ("body a, final b, final c, names b, names c", None, None),
        ("body a, final b, final c, names b, names c, body b, final c, names c", None, None),
    ] {
        let review = review(entries);
        let refusal = review.check_replay(ID, from, false).err().map(|error| error.to_string());
        assert_eq!(refusal.is_some(), named.is_some(), "{entries} from {from:?}: {refusal:?}");
        assert!(refusal.iter().zip(named).all(|(text, names)| text.contains(names)), "{refusal:?}");
        assert_eq!(review.check_replay(ID, from, true).unwrap().is_empty(), named.is_none(), "{entries}");
    }
}

#[test]
fn only_a_replay_that_repeats_no_standing_effect_is_suggested() {
    for (entries, verb, option) in [
        ("make charge, final ship, reverse refund charge", "replay", Some("--from=charge")),
        ("make hold, body charge, final ship, names ship, undo hold 1", "steps", None),
        ("body charge, final ship, body refund, names ship", "steps", None),
    ] {
        let words = review(entries).next_command(ID);
        assert_eq!((words[0].as_str(), words.get(2).map(String::as_str)), (verb, option), "{entries}");
    }
}

#[test]
fn a_child_is_not_replayed_alone_after_its_parent_may_have_reversed_work() {
    for (parent, is_refused) in [
        ("make charge, spawn ship, failed 2, names ship, undo charge 1", true),
        ("make charge, spawn ship, failed 2, reverse refund charge", true),
        ("body charge, spawn ship, failed 2, body refund", true),
        ("body charge, spawn ship, body mail, failed 2", false),
    ] {
        let mut child = Review::default();
        assert_eq!(child.note_ancestor(ID, &review(parent), 2), is_refused, "{parent}");
        assert_eq!(child.check_replay(ID, None, false).is_err(), is_refused, "{parent}");
    }
}

#[test]
fn a_warning_names_at_most_twenty_steps() {
    let all = ["make a#", "body b#", "undo a# #"].map(|it| (1..=30).map(|n| it.replace('#', &n.to_string())));
    let warnings = review(&all.into_iter().flatten().collect::<Vec<_>>().join(", ")).hazards(None);
    assert_eq!([warnings[0].matches('"').count(), warnings[0].matches("and 20 more").count()], [40, 2]);
}

#[test]
fn a_failed_undo_says_whether_the_replay_repeats_its_step() {
    for (rest, from, fate) in [(", kept a 1", None, "keeps"), (", kept a 1", Some(1), "repeats"), ("", None, "repeats")]
    {
        let review = review(&format!("make a, undo a 1, failed 2{rest}"));
        assert!(review.check_replay(ID, from, true).unwrap().last().unwrap().contains(fate));
        assert!(review.check_replay(ID, from, false).unwrap_err().to_string().contains("first run `leasehold replay"));
    }
}

#[test]
fn a_journal_that_was_not_fully_checked_is_replayed_only_by_force() {
    let unread_child = review("child ship, failed 1, names ship");
    for (review, text) in [(Review::after(7), "first 7 journal entries"), (unread_child, "1 of the children")] {
        assert!(review.check_replay(ID, None, false).unwrap_err().to_string().contains(text));
        assert!(review.check_replay(ID, None, true).unwrap()[0].contains(text));
    }
}

#[test]
fn a_forget_frees_a_message_and_a_restart_does_not() {
    for (rest, count) in [("close t", 1), ("from 3", 2), ("restart, from 1", 1)] {
        let review = review(&format!("message t, message t, result r 1, {rest}"));
        assert_eq!(review.untaken(), Some((count, "\"t\"".to_owned())), "{rest}");
    }
}
