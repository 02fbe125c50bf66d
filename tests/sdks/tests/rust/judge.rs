//! The judge on small ledgers. Each violation stands beside the nearest ledger that is right.

use leasehold_scenarios::proof::{Findings, Line, judge};
use serde_json::{Value, from_value, json};

/// A ledger of the execution `e`. Its calls follow each other, and its results are stored.
#[derive(Clone)]
struct Case {
    lines: Value,
    ledger: Value,
    now: u64,
}

fn run(name: &str) -> Value {
    json!({"run": {"name": name}})
}

fn saga() -> Value {
    json!([{"run": {"name": "pay", "undo": 0}}, run("ship")])
}

impl Case {
    fn new(lines: Value, state: &str) -> Self {
        let ledger = json!({
            "root": "e", "is_cancelled": true, "calls": [], "replays": [], "lost": [], "messages": [], "result": [],
            "ends": {"e": {"explain": {"state": state, "warnings": [], "blockers": []}, "journal": []}},
        });
        Self { lines, ledger, now: 0 }
    }

    fn push(&self, list: &str, item: Value) -> Self {
        let mut next = Self { now: self.now + 10, ..self.clone() };
        next.ledger.pointer_mut(list).unwrap().as_array_mut().unwrap().push(item);
        next
    }

    /// Adds a call whose result is not stored. Its key is its receipt, like `pay#1`.
    fn call(&self, key: &str) -> Self {
        let (step, start, end) = (key.split('#').next(), self.now, self.now + 1);
        self.push(
            "/calls",
            json!({"step": step, "key": key, "receipt": key, "execution": "e", "start": start, "end": end}),
        )
    }

    /// Sets a member of the last call.
    fn with(&self, name: &str, value: impl Into<Value>) -> Self {
        let mut next = self.clone();
        next.ledger["calls"].as_array_mut().unwrap().last_mut().unwrap()[name] = value.into();
        next
    }

    fn entry(&self, entry: Value) -> Self {
        self.push("/ends/e/journal", entry)
    }

    fn step(&self, key: &str) -> Self {
        self.call(key).entry(json!({"kind": "result", "value": key}))
    }

    fn undo(&self, key: &str) -> Self {
        self.call(&format!("undo#{key}")).with("undoes", key)
    }

    fn replay(&self, repeats: &[&str], warnings: &[&str]) -> Self {
        self.push("/replays", json!({"at": self.now, "repeats": repeats, "warnings": warnings}))
    }

    fn warning(&self, cause: &str, detail: &str) -> Self {
        self.push("/ends/e/explain/warnings", json!({"cause": cause, "detail": detail}))
    }

    #[track_caller]
    fn shows(&self, violations: &[&str]) {
        let (lines, mut findings) = (from_value::<Vec<Line>>(self.lines.clone()).unwrap(), Findings::default());
        judge(&lines, &from_value(self.ledger.clone()).unwrap(), &mut findings);
        assert_eq!(findings.violations.into_keys().collect::<Vec<_>>(), violations);
    }
}

#[test]
fn a_race_takes_one_path_unless_an_operator_knows() {
    let race = json!([{"fork": ["race", [run("a"), run("b")], [[run("ship")], [run("cancel")]]]}]);
    let raced = Case::new(race, "cancelled").step("a#1").step("b#1");
    let shipped = raced.step("ship#1");
    shipped.shows(&[]);
    shipped.step("cancel#1").shows(&["both paths of a race"]);
    shipped.replay(&[], &[]).step("cancel#1").shows(&["both paths of a race"]);
    shipped.replay(&["a", "ship"], &[]).step("cancel#1").shows(&[]);
    shipped.replay(&[], &[r#"it keeps "ship""#]).step("cancel#1").shows(&[]);
    raced.call("ship#1").replay(&[], &[]).step("cancel#1").shows(&["both paths of a race"]);
    let turned = raced.call("ship#1").replay(&["a"], &[]).step("cancel#1");
    turned.shows(&[]);
    turned.replay(&["a", "cancel"], &[]).step("ship#2").with("key", "ship#1").shows(&[]);
}

#[test]
fn each_round_of_a_loop_has_its_own_path_and_keys() {
    let lines = json!([{"loop": [{"fork": ["parity", [run("a")], [[run("x")], [run("y")]]]}]}]);
    let first = Case::new(lines, "cancelled").step("0/a#1").step("0/x#1");
    first.step("1/a#1").step("1/y#1").shows(&[]);
    first.step("0/y#1").shows(&["both paths"]);
    first.step("1/a#1").with("key", "0/a#1").shows(&["shared key"]);
}

#[test]
fn a_step_has_one_live_key() {
    let paid = Case::new(json!([{"child": ["c", [run("c.pay")]]}]), "completed").step("c.pay#1");
    paid.step("c.pay#2").with("key", "c.pay#1").shows(&[]);
    paid.step("c.pay#2").shows(&["paid twice"]);
    paid.replay(&[], &[]).step("c.pay#2").shows(&["paid twice by a replay"]);
    paid.replay(&["c"], &[]).step("c.pay#2").shows(&[]);
}

#[test]
fn a_success_leaves_each_effect_of_its_path() {
    let paid = Case::new(saga(), "completed").step("pay#1");
    paid.shows(&["missing effect"]);
    let refunded = paid.step("ship#1").undo("pay#1");
    refunded.shows(&["missing effect", "undo after a success"]);
    let repaid = refunded.replay(&[], &[]).step("pay#2");
    repaid.push("/result", json!("pay#2")).shows(&[]);
    repaid.push("/result", json!("pay#1")).shows(&["undone result"]);
    repaid.with("key", "pay#1").shows(&["missing effect"]);
    refunded.with("has_failed", true).replay(&[], &[]).step("pay#2").shows(&["paid twice by a replay"]);
}

#[test]
fn a_replay_keeps_no_step_after_an_undone_one_in_silence() {
    let refunded = Case::new(saga(), "completed").step("pay#1").step("ship#1").undo("pay#1");
    let kept = refunded.push("/result", json!(["pay#2", "ship#1"]));
    kept.replay(&[], &[]).step("pay#2").shows(&["stale step"]);
    kept.replay(&[], &[r#"it keeps "ship""#]).step("pay#2").shows(&[]);
    refunded
        .replay(&["pay", "ship"], &[])
        .step("pay#2")
        .step("ship#2")
        .push("/result", json!(["pay#2", "ship#2"]))
        .shows(&[]);
}

#[test]
fn an_effect_is_undone_once_or_reported() {
    let paid = Case::new(saga(), "cancelled").step("pay#1");
    paid.shows(&["no undo"]);
    let repeated = paid.undo("pay#1").undo("pay#1");
    repeated.shows(&[]);
    repeated.with("key", "other").shows(&["undone twice"]);
    let failed = paid.undo("pay#1").with("has_failed", true);
    failed.warning("undo_failed", r#"of "ship""#).shows(&["silent failure of an undo"]);
    failed.warning("undo_failed", r#"of "pay""#).shows(&[]);
}

#[test]
fn only_a_lost_lease_or_a_logged_drop_leaves_an_effect_unstored() {
    let paid = Case::new(saga(), "cancelled").call("pay#1");
    paid.push("/lost", json!(["e", 1])).shows(&["neither stored nor undone"]);
    paid.push("/lost", json!(["e", 0])).shows(&[]);
    paid.with("is_dropped", true).shows(&[]);
}

#[test]
fn an_undo_follows_the_bodies_and_precedes_the_successor() {
    let paid = Case::new(saga(), "cancelled").step("pay#1");
    paid.call("ship#1").undo("pay#1").call("successor#1").shows(&[]);
    paid.with("end", 999).undo("pay#1").shows(&["undo before an effect"]);
    paid.call("ship#1").with("end", 999).undo("pay#1").shows(&["undo before an effect"]);
    paid.call("successor#1").undo("pay#1").shows(&["successor before an undo"]);
    let overtaken = paid.undo("pay#1").with("end", 999).with("execution", "u").undo("pay#1").call("successor#1");
    overtaken.shows(&["successor before an undo"]);
    overtaken.push("/lost", json!(["u", 0])).shows(&[]);
}

#[test]
fn an_accepted_message_is_taken_or_reported() {
    let sent = |state| Case::new(json!([{"receive": "m"}]), state).push("/messages", json!(["m", "hi"]));
    let stored = |state| sent(state).entry(json!({"seq": 1, "kind": "message", "value": "hi"}));
    let taken = |state| stored(state).entry(json!({"seq": 2, "kind": "result", "of": 1}));
    sent("cancelled").shows(&["lost message"]);
    stored("cancelled").shows(&["lost message"]);
    stored("cancelled").warning("messages_untaken", "").shows(&[]);
    taken("cancelled").shows(&[]);
    taken("cancelled").entry(json!({"seq": 3, "kind": "forget", "from": 2})).shows(&["lost message"]);
    taken("completed").shows(&["lost message"]);
    taken("completed").push("/result", json!("hi")).shows(&[]);
}

#[test]
fn a_program_fails_only_by_the_outside() {
    let failed = |detail| Case::new(saga(), "failed").push("/ends/e/explain/blockers", json!({"detail": detail}));
    failed("pay#1 refuses").shows(&[]);
    failed("KeyError").shows(&["end without a cause"]);
    failed("pay#1 refuses").entry(json!({"category": "step_misused"})).shows(&["misuse"]);
}

#[test]
fn asks_and_tells_are_judged_by_the_state_of_their_actor() {
    for (state, items, expected) in [
        ("completed", "q,t", None),
        ("completed", "q,t,q undone,q", None),
        ("cancelled", "q,q undone", None),
        ("cancelled", "q", Some("no undo")),
        ("cancelled", "q undone", Some("ask and undo out of turn")),
        ("completed", "q,q,t", Some("ask and undo out of turn")),
        ("completed", "q,t,q undone", Some("missing effect")),
        ("completed", "q", Some("tell lost or repeated")),
        ("completed", "q,t,t", Some("tell lost or repeated")),
    ] {
        let (mut case, mut findings) = (Case::new(json!([{"ask": "q"}, {"tell": "t"}]), state), Findings::default());
        case.ledger["items"] = items.split(',').collect();
        judge(&from_value::<Vec<Line>>(case.lines).unwrap(), &from_value(case.ledger).unwrap(), &mut findings);
        assert_eq!(findings.violations.into_keys().collect::<Vec<_>>(), Vec::from_iter(expected), "{state}: {items}");
    }
}
