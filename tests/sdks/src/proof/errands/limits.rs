//! Errands with sizes on both sides of the limits that the manual states. They are dear, so the seeds take them in turn.

use super::{Deed, Errand, Way};
use serde_json::json;

/// So many seeds in a row have each size once.
const ROUND: u64 = 150;

/// Room for the JSON around a text.
const MARGIN: usize = 200;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The kind of a size, its errand, the size, and true if it is too large.
type Size = (&'static str, fn(usize) -> Errand, usize, bool);

/// The long chains come first, so that they run beside the other programs.
const SIZES: [Size; 20] = [
    ("deepest children", nested, 101, false),
    ("children too deep", nested, 102, true),
    ("detached chain beyond that depth", detached, 103, false),
    ("tells beyond one commit", tells, 97, false),
    ("largest state", state, 1_000_000 - MARGIN, false),
    ("state too large", state, 1_000_000, true),
    ("largest argument", argument, 192 * KIB - MARGIN, false),
    ("argument too large", argument, 192 * KIB, true),
    ("largest result", result, 192 * KIB - MARGIN, false),
    ("result too large", result, 192 * KIB, true),
    ("most reminders", reminders, 64, false),
    ("too many reminders", reminders, 65, true),
    ("largest tells", large_tells, 4 * MIB / LARGE_TELLS - 2 * MARGIN, false),
    ("tells too large", large_tells, 4 * MIB / LARGE_TELLS, true),
    ("largest child", child, MIB - MARGIN, false),
    ("child too large", child, MIB, true),
    ("largest undo", undo, 64 * KIB - MARGIN, false),
    ("undo too large", undo, 64 * KIB, true),
    ("largest step", step, 8 * MIB - MARGIN, false),
    ("step too large", step, 8 * MIB, true),
];

/// With so many tells, their sum passes its limit before each passes its own.
const LARGE_TELLS: usize = 32;

/// Returns the kinds of all sizes.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    SIZES.iter().map(|(kind, ..)| *kind)
}

/// Returns the errand of a seed that has a size, with its kind.
pub fn errand(seed: u64) -> Option<(Errand, &'static str)> {
    let &(kind, errand, size, is_too_large) = SIZES.get((seed % ROUND) as usize)?;
    Some((Errand { name: "e".to_owned(), is_too_large, ..errand(size) }, kind))
}

fn method(deeds: Vec<Deed>) -> Errand {
    Errand { way: Way::Tell, key: "a".to_owned(), deeds, ..Errand::default() }
}

fn task(deed: Deed) -> Errand {
    Errand { way: Way::Task, deeds: vec![deed], ..Errand::default() }
}

/// Returns a method that sends pure errands.
fn sender(count: usize, way: Way, pad: usize) -> Errand {
    let key = if way == Way::Post { "b" } else { "a" };
    let errand = |number| Errand {
        name: format!("e{number}"),
        way,
        key: key.to_owned(),
        is_pure: true,
        pad,
        ..Errand::default()
    };
    method((0..count).map(errand).map(Deed::Send).collect())
}

fn nested(pages: usize) -> Errand {
    task(Deed::Chain { pages, is_detached: false, pad: 0 })
}

fn detached(pages: usize) -> Errand {
    task(Deed::Chain { pages, is_detached: true, pad: 0 })
}

fn child(pad: usize) -> Errand {
    task(Deed::Chain { pages: 2, is_detached: true, pad })
}

fn undo(bytes: usize) -> Errand {
    task(Deed::Step(json!({"undo": [{"return": "x".repeat(bytes)}]})))
}

fn step(bytes: usize) -> Errand {
    task(Deed::Step(json!({"bytes": bytes})))
}

fn state(bytes: usize) -> Errand {
    method(vec![Deed::Line(json!({"push_bytes": bytes}))])
}

fn result(bytes: usize) -> Errand {
    method(vec![Deed::Line(json!({"push_bytes": bytes})), Deed::Line(json!({"read": "items"}))])
}

fn argument(pad: usize) -> Errand {
    sender(1, Way::Post, pad)
}

fn tells(count: usize) -> Errand {
    sender(count, Way::Post, 0)
}

fn large_tells(pad: usize) -> Errand {
    sender(LARGE_TELLS, Way::Post, pad)
}

fn reminders(count: usize) -> Errand {
    sender(count, Way::Reminder, 0)
}
