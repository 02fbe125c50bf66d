//! Definitions that are refused before anything is stored.

use super::*;
use leasehold_core::schedule::check_name;

#[test]
fn a_definition_that_could_never_work_is_refused_with_its_cause() {
    let refusal = |timing: &Timing, conduct, target: &Value| define(timing, conduct, target).unwrap_err().to_string();
    let backwards = Timing { starts_at: Some(second(2)), ends_at: Some(second(1)), ..every(1) };
    assert!(refusal(&backwards, RunPolicy::default(), &job()).contains("ends_at: "));
    for (rules, cause) in [
        (conduct(Overlap::Skip, CatchUp::All), "`allow` or `queue`"),
        (conduct(Overlap::Replace, CatchUp::All), "`allow` or `queue`"),
        (RunPolicy { catch_up_window_ms: Some(999), ..RunPolicy::default() }, "at least 1000"),
    ] {
        assert!(refusal(&every(1), rules, &job()).contains(cause), "{cause}");
    }
    let execution = |field: &str, value: Value| json!({"execution": {"kind": "job", field: value}});
    let flow = |members: Value| json!({"flow": {"kind": "f", "members": members}});
    let member = |name: &str, after: &[&str]| json!({"name": name, "kind": "job", "after": after});
    let tags: serde_json::Map<_, _> = (0..63).map(|n| (format!("a.t{n}"), json!(""))).collect();
    let quorum = json!({"kind": "quorum", "k": 1, "on_satisfied": "let_run"});
    for (target, cause) in [
        (execution("kind", json!("")), "execution: execution_kind: must not be empty"),
        (execution("payload", json!("x".repeat(64 << 10))), "payload_too_large"),
        (execution("input_payload", json!("{}")), "not base64"),
        (json!({"execution": {"kind": "job", "payload": 1, "input_payload": ""}}), "give only one of them"),
        (execution("priority", json!(9001)), "priority: must be from 0 to 9000"),
        (execution("tags", json!({"schedule.time": "x"})), "the schedule sets schedule.time"),
        (execution("tags", json!(tags)), "65 tags"),
        (execution("policy", json!({"delay_until": 5})), "drop delay_until"),
        (execution("policy", json!({"retry_policy": 5})), "invalid_policy_json"),
        (execution("policy", json!({"submit_token": "t"})), "submit_token"),
        (execution("policy", json!({"keep_key": true})), "keep_key"),
        (flow(json!([{"name": "a", "kind": "job", "policy": {"debounce_waits": true}}])), "debounce_waits"),
        (flow(json!([])), "at least one"),
        (flow((0..97).map(|name| member(&name.to_string(), &[])).collect()), "schedule a handler"),
        (flow(json!([member("a", &[]), member("a", &[])])), "members[1]: name: a is taken"),
        (flow(json!([member("a", &["b"])])), "there is no member b"),
        (flow(json!([member("a", &["b"]), member("b", &["a"])])), "cycle_detected"),
        (flow(json!([{"name": "a", "kind": "job", "join": quorum}])), "lower k"),
        (flow(json!([{"name": "a", "kind": "job", "join": quorum, "run": "always"}])), "leave out `join`"),
    ] {
        let refused = refusal(&every(1), RunPolicy::default(), &target);
        assert!(refused.contains(cause), "{cause}: {refused}");
    }
}

#[test]
fn a_name_has_no_colon_and_fits_a_url() {
    for name in ["", "a:b", "..", "a\nb", &"n".repeat(257)] {
        crate::fixture::refused(check_name("name", name), "invalid_input");
    }
    assert_eq!((check_name("name", "a, b/ü"), check_name("name", &"n".repeat(256))), (Ok(()), Ok(())));
}

#[test]
fn a_payload_keeps_its_text_and_null_is_one() {
    for payload in ["null", r#"{"b": 1.10, "a": 123456789012345678901234567890}"#] {
        let target = serde_json::from_str(&format!(r#"{{"execution": {{"kind": "job", "payload": {payload}}}}}"#));
        let definition = Definition::new(&every(10), RunPolicy::default(), &target.unwrap()).unwrap();
        let mut w = World::new();
        let salt = w.mint();
        w.run(StoreSchedule {
            address: address("a"),
            definition,
            salt,
            set_number: None,
            is_rollback: None,
            if_version: None,
        })
        .unwrap();
        leap(&mut w, second(10));
        assert_eq!(w.payload(last_run(&w)), Some(payload.into()));
    }
}

#[test]
fn a_text_that_vixie_cron_reads_otherwise_and_a_name_with_outer_space_get_a_warning() {
    let warnings = |name, text| define(&cron(text), RunPolicy::default(), &job()).unwrap().warnings(name).concat();
    for text in ["0 6 1-7 * */7", "0 0 6 */2 * mon"] {
        assert!(warnings("a", text).contains("SUN#1"), "{text}");
    }
    for name in ["billing :a", "\u{a0}billing:a", "a "] {
        assert!(warnings(name, "@daily").contains("white space"), "{name}");
    }
    for text in ["0 6 1-7 * 0-6/7", "0 6 */2 * *", "0 6 */1 * MON", "0 6 */2 * ?", "@weekly"] {
        assert_eq!(warnings("my shop:a", text), "", "{text}");
    }
}
