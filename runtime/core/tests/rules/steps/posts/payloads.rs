//! A replayed parent adopts its child unless the payload is known to be another, whatever the codec.

use super::adopting;
use crate::fixture::World;
use crate::steps::fixture::{result, running};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use leasehold_core::envelope::{PayloadComparison, compare, unkeyed_digest};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Record;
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

/// Replaces the identity of the posted child in the stored bytes of a parent's first entry.
fn set_identity(world: &mut World, id: ExecutionId, identity: u128) {
    let key = StoredStep::key_of(id, 1);
    let tag = format!("{:?}", world.records[&key].named::<StoredStep>().unwrap().posted().unwrap());
    let current: u128 = tag.split_once("identity: ").unwrap().1.split_once(',').unwrap().0.parse().unwrap();

    let mut bytes = world.records[&key].kept_bytes().unwrap().unwrap();
    let at = bytes.windows(16).position(|window| window == current.to_le_bytes()).unwrap();
    bytes[at..at + 16].copy_from_slice(&identity.to_le_bytes());
    let (kind, name) = key.kept().unwrap();
    let record = Record::from_kept(kind, &name, &bytes).unwrap();
    world.records.insert(key, record);
}

/// Returns true if the replay keeps the child's charge. `identity` is what an older release has stored for the child.
fn adopts(identity: Option<u128>, earlier: &str, later: &str, is_posted: bool) -> bool {
    let (mut world, id) = running();
    let child = world.landed(id, spawn(earlier, is_posted));
    if let Some(identity) = identity {
        set_identity(&mut world, id, identity);
    }

    world.take(child);
    world.write(child, [result("charge")]);
    world.give_up(child);
    world.land_all();
    world.give_up(id);
    world.land_all();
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
            let is_adopted = adopts(None, &earlier, &later, is_posted);
            assert_eq!(is_adopted, likeness != Different, "{earlier} {later} {is_posted}");
        }
    }
}

#[test]
fn a_child_that_was_posted_under_format_5_is_adopted_after_the_switch() {
    // Each payload comes with the identity that 0.3.0 stores for it.
    let plain = (REORDERED.to_owned(), 17_785_516_058_507_969_346_964_752_098_193_129_465);
    let keyed = (encrypted("x", &["k1"]), 220_504_834_627_835_860_873_612_662_778_523_027_013);
    let opaque = (bare("n1"), 17_785_516_058_507_969_344_942_043_804_695_718_556);
    let empty = ("null".to_owned(), 82_617_011_462_631_909_157_646_093_856_024_884_899);
    for ((earlier, identity), later, is_adopted) in [
        (&plain, PLAIN.to_owned(), true),
        (&plain, OTHER.to_owned(), false),
        (&plain, stored("n1", PLAIN), true),
        (&plain, encrypted("x", &["k1"]), true),
        (&opaque, bare("n1"), true),
        (&opaque, stored("n1", PLAIN), true),
        (&opaque, bare("n2"), false),
        (&keyed, encrypted("y", &["k2", "k1"]), true),
        (&keyed, encrypted("y", &["k2"]), false),
        (&empty, "null".to_owned(), true),
    ] {
        assert_eq!(adopts(Some(*identity), earlier, &later, true), is_adopted, "{earlier} {later}");
    }
}
