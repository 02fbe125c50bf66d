//! A replayed parent adopts its child unless the payload is known to be another, whatever the codec.

use super::adopting;
use crate::fixture::World;
use crate::steps::fixture::{result, running};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use leasehold_core::envelope::{PayloadComparison, compare, unkeyed_digest};
use leasehold_core::format::Format;
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::StoredStep;
use serde_json::{Value, json};

const PLAIN: &str = r#"{"a":1,"b":20}"#;
const REORDERED: &str = r#"{"b": 20, "a": 1}"#;
const FLOAT: &str = r#"{"a":1,"b":20.0}"#;
const OTHER: &str = r#"{"a":1,"b":21}"#;

/// As 0.3.0 writes it.
fn bare(name: &str) -> String {
    format!(r#"{{"$leasehold":{{"codec":"stored","name":"{name}"}}}}"#)
}

fn stored(name: &str, value: &str) -> String {
    let digest = unkeyed_digest(value.as_bytes());
    format!(r#"{{"$leasehold":{{"codec":"stored","name":"{name}"}},"digests":["{digest}"]}}"#)
}

fn encrypted(data: &str, digests: &[&str]) -> String {
    format!(r#"{{"$leasehold":{{"codec":"c","data":"{data}"}},"digests":{digests:?}}}"#)
}

fn spawn(payload: &str, is_posted: bool) -> Value {
    let policy = if is_posted { json!({"spread": true}) } else { json!({}) };
    let child = json!({"kind": "pay", "input_payload": STANDARD.encode(payload), "policy": policy});
    json!({"kind": "spawn", "name": "pay", "child": child})
}

fn spawned(format: Format, payload: &str, is_posted: bool) -> (World, ExecutionId, ExecutionId) {
    let (mut world, id) = running();
    world.format = format;
    let child = world.landed(id, spawn(payload, is_posted));
    (world, id, child)
}

/// Returns true if the replay keeps the child's charge. The first run has the format, and the replay the newest.
fn adopts(format: Format, earlier: &str, later: &str, is_posted: bool) -> bool {
    let (mut world, id, child) = spawned(format, earlier, is_posted);
    world.take(child);
    world.write(child, [result("charge")]);
    world.give_up(child);
    world.land_all();
    world.give_up(id);
    world.land_all();
    world.format = Format::NEWEST;
    world.take_again(id);
    let next = world.landed(id, adopting(spawn(later, is_posted), 1));
    next == child && world.kinds(next) == "result"
}

#[test]
fn a_child_is_adopted_unless_its_payload_is_known_to_differ() {
    use PayloadComparison::{Different, Incomparable, Same};
    for (earlier, later, likeness) in [
        (PLAIN.to_owned(), REORDERED.to_owned(), Same),
        (PLAIN.to_owned(), FLOAT.to_owned(), Same),
        (PLAIN.to_owned(), OTHER.to_owned(), Different),
        ("9007199254740993".to_owned(), "9007199254740992".to_owned(), Different),
        (encrypted("x", &["k1"]), encrypted("y", &["k2", "k1"]), Same),
        (encrypted("x", &["k1"]), encrypted("y", &["k2"]), Different),
        (PLAIN.to_owned(), encrypted("x", &["k1"]), Incomparable),
        (encrypted("x", &["k1"]), stored("n1", PLAIN), Incomparable),
        (PLAIN.to_owned(), stored("n1", PLAIN), Same),
        (stored("n1", PLAIN), PLAIN.to_owned(), Same),
        (PLAIN.to_owned(), stored("n1", OTHER), Different),
        (stored("n1", PLAIN), stored("n2", REORDERED), Same),
        (stored("n1", PLAIN), stored("n2", OTHER), Different),
        (PLAIN.to_owned(), bare("n1"), Incomparable),
        (bare("n1"), stored("n1", PLAIN), Same),
        (bare("n1"), stored("n2", REORDERED), Incomparable),
        (bare("n1"), bare("n2"), Different),
        ("null".to_owned(), encrypted("x", &["k1"]), Different),
    ] {
        assert_eq!(compare(earlier.as_bytes(), later.as_bytes()), likeness, "{earlier} {later}");
        for is_posted in [false, true] {
            let is_adopted = adopts(Format::NEWEST, &earlier, &later, is_posted);
            assert_eq!(is_adopted, likeness != Different, "{earlier} {later} {is_posted}");
        }
    }
}

#[test]
fn a_child_that_was_posted_under_format_5_is_adopted_after_the_switch() {
    for (earlier, later, is_adopted) in [
        (PLAIN.to_owned(), REORDERED.to_owned(), true),
        (PLAIN.to_owned(), OTHER.to_owned(), false),
        (PLAIN.to_owned(), stored("n1", PLAIN), true),
        (PLAIN.to_owned(), encrypted("x", &["k1"]), true),
        (bare("n1"), bare("n1"), true),
        (bare("n1"), stored("n1", PLAIN), true),
        (bare("n1"), bare("n2"), false),
        (stored("n1", PLAIN), stored("n2", REORDERED), true),
        (encrypted("x", &["k1"]), encrypted("y", &["k2", "k1"]), true),
        (encrypted("x", &["k1"]), encrypted("y", &["k2"]), false),
    ] {
        assert_eq!(adopts(Format::FIVE, &earlier, &later, true), is_adopted, "{earlier} {later}");
    }
}

#[test]
fn format_5_keeps_the_released_identities_of_posted_children() {
    for (payload, identity) in [
        (REORDERED.to_owned(), 17_785_516_058_507_969_346_964_752_098_193_129_465_u128),
        (encrypted("x", &["k1"]), 220_504_834_627_835_860_873_612_662_778_523_027_013),
        (bare("n1"), 17_785_516_058_507_969_344_942_043_804_695_718_556),
        ("null".to_owned(), 82_617_011_462_631_909_157_646_093_856_024_884_899),
    ] {
        let (world, id, _) = spawned(Format::FIVE, &payload, true);
        let tag = world.records[&StoredStep::key_of(id, 1)].named::<StoredStep>().unwrap().posted().unwrap();
        assert!(format!("{tag:?}").contains(&format!("identity: {identity},")), "{payload} {tag:?}");
    }
}
