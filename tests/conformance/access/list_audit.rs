//! `list_audit`: pages through the audited calls, which are also events of their own family.

use crate::case::{Case, meets};
use crate::events::subscribe_events::{all, fields, past};
use leasehold_contract::{AuditCall, AuditPage, EventFamily, HoldExecution, Keystore, Subscribe};
use leasehold_tests::harness::Target;
use serde_json::{Value, json};

async fn page(case: &Case, args: Value) -> AuditPage {
    case.engine.list_audit(serde_json::from_value(args).unwrap()).await.unwrap()
}

/// Records a call about a target, with its outcome if it has one.
async fn record(case: &Case, caller: &str, target: &str, outcome: Option<&str>) {
    let mut call = AuditCall::new(caller, "replay_execution");
    call.target = Some(target.to_owned());
    let id = case.handle.begin_audit(&call).await.unwrap();
    if let Some(outcome) = outcome {
        case.handle.end_audit(id, &call, outcome).await;
    }
}

fn calls(page: &AuditPage) -> Value {
    page.items.iter().map(|entry| json!([entry.call.target, entry.outcome])).collect()
}

pub async fn pages_go_from_the_newest_call_back_and_survive_a_crash(case: &mut Case) {
    record(case, "ann", "a", Some("ok")).await;
    record(case, "bob", "b", Some("execution_not_found")).await;
    record(case, "ann", "c", None).await;
    case.kill().await;
    let first = page(case, json!({"operation": "replay_execution", "limit": 2})).await;
    assert_eq!(calls(&first), json!([["c", null], ["b", "execution_not_found"]]));
    let last = page(case, json!({"cursor": first.next, "limit": 1})).await;
    assert_eq!((calls(&last), last.next), (json!([["a", "ok"]]), None));
    assert_eq!(calls(&page(case, json!({"caller": "Ann"})).await), json!([["c", null], ["a", "ok"]]));
    assert_eq!(calls(&page(case, json!({"caller": "ann", "target": "b"})).await), json!([]));
    for args in [json!({"cursor": "x"}), json!({"limit": 0})] {
        case.code(case.engine.list_audit(serde_json::from_value(args).unwrap()).await, "invalid_input");
    }
}

pub async fn only_a_subscription_that_names_the_audit_receives_it(case: &mut Case) {
    record(case, "ann", "a", Some("ok")).await;
    let audit = Subscribe { family: Some(EventFamily::Audit), ..all() };
    let events = past(case.engine.subscribe_events(audit.clone()).await).await;
    assert_eq!([fields(&events, "type"), fields(&events, "outcome")], ["audit_began audit_ended", "- ok"]);
    for other in [all(), Subscribe { family: Some(EventFamily::Operator), ..all() }] {
        assert_eq!(past(case.engine.subscribe_events(other).await).await, []);
    }
    meets(case.engine.subscribe_completion(audit.into()).await, "invalid_input");
}

pub async fn an_operator_is_audited_behind_a_gate_and_only_there(case: &mut Case) {
    let execution_id = case.waiting().await;
    case.engine.hold_execution(HoldExecution { execution_id, reason: None }).await.unwrap();
    let found = page(case, json!({"operation": "hold_execution"})).await;
    let found: Vec<_> = found.items.iter().map(|one| json!([one.call.caller, one.outcome])).collect();
    let caller = match case.target() {
        Target::Root | Target::Http => Some("root"),
        Target::Admin => Some("harness"),
        _ => None,
    };
    assert_eq!(found, Vec::from_iter(caller.map(|caller| json!([caller, "ok"]))));
}

crate::suite::cases! {
    codes [invalid_input]
    pages_go_from_the_newest_call_back_and_survive_a_crash
    only_a_subscription_that_names_the_audit_receives_it
    an_operator_is_audited_behind_a_gate_and_only_there
}
