//! `list_findings`: all that needs a person.

use crate::case::Case;
use leasehold_contract::{HoldExecution, ReadStats};
use leasehold_core::ids::Namespace;
use serde_json::{Value, from_value, json};

async fn list(case: &Case, args: Value) -> Vec<String> {
    let page = case.engine.list_findings(from_value(args).unwrap()).await.unwrap();
    page.items.iter().map(|found| format!("{} {}", found.code, found.count)).chain(page.unchecked).collect()
}

pub async fn waiting_work_is_summed_by_its_cause_and_narrowed_to_a_namespace(case: &mut Case) {
    case.engine.read_stats(ReadStats { wait_ms: Some(20_000), ..ReadStats::default() }).await.unwrap();
    assert_eq!(list(case, json!({})).await, [""; 0]);
    let mut ids = Vec::new();
    for namespace in ["bank", "shop", "shop"] {
        ids.push(case.created(|create| create.namespace = Namespace::new(namespace)).await);
    }
    assert_eq!(list(case, json!({})).await, ["no_worker 3"]);
    case.engine.hold_execution(HoldExecution { execution_id: ids[0], reason: None }).await.unwrap();
    assert_eq!(list(case, json!({})).await, ["no_worker 2", "held 1"]);
    assert_eq!(list(case, json!({"namespace": "bank"})).await, ["held 1"]);
}

crate::suite::cases! {
    codes []
    waiting_work_is_summed_by_its_cause_and_narrowed_to_a_namespace
}
