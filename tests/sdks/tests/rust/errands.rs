//! The judge of errands on little evidence. Each violation stands beside the nearest evidence that is right.

use leasehold_scenarios::proof::Findings;
use leasehold_scenarios::proof::errands::{Errand, judge};
use serde_json::{Value, from_value, json};

#[track_caller]
fn shows(errands: &Value, evidence: Value, violations: &[&str]) {
    let (errands, mut findings) = (from_value::<Vec<Errand>>(errands.clone()).unwrap(), Findings::default());
    judge(&errands, &from_value(evidence).unwrap(), &mut findings);
    assert_eq!(findings.violations.into_keys().collect::<Vec<_>>(), violations);
}

/// Returns a call of an execution that has the name of its errand.
fn visit(errand: &str, call: &str, attempt: u64, [start, end]: [u64; 2]) -> Value {
    json!({"errand": errand, "execution": errand, "call": call, "attempt": attempt, "start": start, "end": end})
}

#[test]
fn each_message_stands_as_often_as_its_sender_has_run() {
    let post = json!({"send": {"name": "p", "way": "post", "key": "c"}});
    let ask = json!({"send": {"name": "q", "way": "ask", "key": "b", "deeds": [post]}});
    let errands = json!([{"name": "t", "key": "a", "deeds": [ask, {"send": {"name": "r", "way": "period"}}]}]);
    for (items, violations) in [
        ("t,q,p,r", &[][..]),
        ("t,q,q undone,q,p,p,r", &[]),
        ("q,q undone,p", &["dropped tell"]),
        ("q,p", &["dropped tell", "no undo"]),
        ("t,q,r", &["dropped tell"]),
        ("t,q,q undone,p,r", &["dropped ask"]),
        ("t,q,p", &["dropped reminder"]),
        ("t,q,p,p,r", &["errand repeated"]),
    ] {
        shows(&errands, json!({"items": items.split(',').collect::<Vec<_>>()}), violations);
    }
}

#[test]
fn a_finding_excuses_only_a_loss_that_the_program_has_caused() {
    let reported = |explain| json!({"visits": [visit("t", "start", 0, [1, 2])], "reports": [{"execution": "t", "explain": explain}]});
    let large = json!([{"name": "t", "is_too_large": true}]);
    shows(&large, reported(""), &[]);
    shows(&large, json!({}), &["dropped tell"]);
    shows(&large, json!({"items": ["t"]}), &["limit not kept"]);
    shows(&json!([{"name": "t"}]), reported("attempt_timeout"), &["loss without a cause"]);
    shows(&json!([{"name": "t", "mishap": "outlasts"}]), reported("attempt_timeout"), &[]);
}

#[test]
fn a_chain_runs_each_page() {
    let chain = json!([{"name": "c", "way": "task", "deeds": [{"chain": {"pages": 3, "is_detached": true}}]}]);
    let calls =
        |calls: &[&str]| json!({"visits": calls.iter().map(|call| visit("c", call, 0, [1, 2])).collect::<Value>()});
    shows(&chain, calls(&["3", "end", "2", "1"]), &[]);
    shows(&chain, calls(&["3", "end", "2"]), &["dropped task or child"]);
}

#[test]
fn the_calls_of_one_key_follow_each_other_unless_a_lease_is_lost() {
    let errands = |second_key| json!([{"name": "1", "key": "a"}, {"name": "2", "key": second_key}]);
    let evidence = |first_end, lost: &[(&str, u64)]| {
        let visits =
            [visit("1", "late", 0, [10, first_end]), visit("1", "late", 1, [20, 21]), visit("2", "start", 0, [30, 31])];
        json!({"items": ["1", "2"], "visits": visits, "lost": lost})
    };
    shows(&errands("a"), evidence(11, &[]), &[]);
    shows(&errands("a"), evidence(25, &[]), &["overlap on one key"]);
    shows(&errands("a"), evidence(40, &[]), &["broken order", "overlap on one key"]);
    shows(&errands("b"), evidence(40, &[]), &["overlap on one key"]);
    shows(&errands("a"), evidence(40, &[("1", 0)]), &[]);
}

#[test]
fn all_runs_of_a_message_see_one_now() {
    let errands = json!([{"name": "t", "key": "a", "reads_now": true}]);
    let evidence = |now: i64, arm| {
        let calls = [("start", Some(100)), ("even", None), ("start", Some(now)), (arm, None)];
        let visits = (0..).zip(calls).map(|(place, (call, now))| {
            let mut visit = visit("t", call, place / 2, [2 * place, 2 * place + 1]);
            visit["now"] = json!(now);
            visit
        });
        json!({"items": ["t"], "visits": visits.collect::<Value>()})
    };
    shows(&errands, evidence(100, "even"), &[]);
    shows(&errands, evidence(102, "even"), &["changed now"]);
    shows(&errands, evidence(101, "odd"), &["both paths", "changed now"]);
}
