//! `put_actor`: replaces the version that its caller has read.

use super::{about, claim, notices, put, read_as, stored, tell, text, write_step};
use crate::case::Case;
use crate::journal::result;
use leasehold_tests::harness::act;
use serde_json::json;

pub async fn an_edit_needs_the_version_and_force_once_the_front_has_begun(case: &mut Case) {
    let [old, new] = [put(case, "{}").await.unwrap(), put(case, "{}").await.unwrap()];
    let edit = |version, force| {
        case.engine.put_actor(about(json!({"state": {}, "if_version": version, "force": force, "schema": 3})))
    };
    for version in [None, old.version] {
        case.code(edit(version, true).await, "invalid_input");
    }
    tell(case).await;
    let task = claim(case).await;
    case.code(edit(new.version, false).await, "invalid_input");
    write_step(case, &task, result("a")).await;
    case.engine.fail_execution(act::failure(&task.claimed)).await.unwrap();
    assert!(case.code(edit(new.version, false).await, "invalid_input").to_string().contains("force"));
    assert_eq!((new.schema, edit(new.version, true).await.unwrap().schema), (Some(1), Some(3)));
}

pub async fn a_large_state_is_reported_at_half_its_limit_and_refused_beyond_it(case: &mut Case) {
    let sized = |bytes: usize| format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes - 8));
    for (bytes, reports) in [(500_000, 0), (500_001, 1), (1_000_000, 1)] {
        put(case, &sized(bytes)).await.unwrap();
        assert_eq!(notices(case, "actor_state_large").await, reports);
    }
    case.code(put(case, &sized(1_000_001)).await, "payload_too_large");
    case.code(put(case, "null").await, "invalid_input");
    case.restart().await;
    assert_eq!(text(&stored(case).await).len(), 1_000_000);
}

pub async fn only_a_first_state_that_would_be_migrated_by_default_gets_a_warning(case: &mut Case) {
    let tasks = ["cart.add", "cart.v2.add", "chat.say"].map(|kind| json!({"execution_kind": kind, "lane_id": "any"}));
    let declared = json!({"tasks": tasks, "actors": {"cart": 2, "cart.v2": 1, "chat": 1}});
    case.engine.declare_tasks(read_as(&declared)).await.unwrap();
    let put = async |members| case.engine.put_actor(about(members)).await.unwrap();
    let first = put(json!({"state": {}})).await;
    assert!(first.schema == Some(1) && first.warnings.concat().contains("migrate it to 2"), "{first:?}");
    for quiet in [
        json!({"state": {}, "if_version": first.version}),
        json!({"state": {}, "key": "ben", "schema": 1}),
        json!({"state": {}, "name": "cart.v2"}),
        json!({"state": {}, "name": "car"}),
    ] {
        assert_eq!(put(quiet).await.warnings, [""; 0]);
    }
}

crate::suite::cases! {
    codes [invalid_input payload_too_large]
    an_edit_needs_the_version_and_force_once_the_front_has_begun
    a_large_state_is_reported_at_half_its_limit_and_refused_beyond_it
    only_a_first_state_that_would_be_migrated_by_default_gets_a_warning
}
