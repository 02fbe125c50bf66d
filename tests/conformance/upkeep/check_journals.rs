//! `check_journals`: compares journals with their heads and their parents.

use crate::case::Case;
use crate::damage::damage;
use crate::journal::{result, spawn, start};
use leasehold_contract::{CheckJournals, IndexFlawKind, ListSteps};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::StoredStep;
use serde_json::json;

/// Returns the number of checked executions, and the damaged ones.
async fn walk(case: &Case) -> (u32, Vec<ExecutionId>) {
    let (mut args, mut checked, mut damaged) = (CheckJournals::default(), 0, Vec::new());
    args.limit = Some(2);
    loop {
        let page = case.engine.check_journals(args.clone()).await.unwrap();
        assert!(page.flaws.iter().all(|flaw| flaw.kind == IndexFlawKind::Damaged && !flaw.mended), "{page:?}");
        checked += page.processed;
        damaged.extend(page.flaws.iter().filter_map(|flaw| flaw.execution_id));
        args.cursor = page.next;
        if args.cursor.is_none() {
            return (checked, damaged);
        }
    }
}

pub async fn a_lost_entry_is_reported_and_never_read_as_a_shorter_journal(case: &mut Case) {
    let id = start(case).await.park(case, json!([result("a"), spawn("b"), spawn("c")]), 5).await.execution_id;
    case.waiting().await;
    assert_eq!(walk(case).await, (3, Vec::new()));

    let key = StoredStep::key_of(id, 1);
    let entry = case.backend.load(id.home(), std::slice::from_ref(&key), &[]).await.unwrap().records.remove(0);
    let change = |old, new| ChangeSet { changes: vec![Change { key: key.clone(), old, new }], ..ChangeSet::default() };
    damage(case, id.home(), change(entry.clone(), None)).await;
    assert_eq!(walk(case).await, (3, vec![id]));
    assert_eq!(case.engine.list_steps(ListSteps::new(id)).await.unwrap_err().code(), "corruption");
    damage(case, id.home(), change(None, entry)).await;

    for (cursor, limit) in [(Some("x"), 1), (None, 0), (None, 1001)] {
        let mut args = CheckJournals::default();
        (args.cursor, args.limit) = (cursor.map(String::from), Some(limit));
        case.code(case.engine.check_journals(args).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_lost_entry_is_reported_and_never_read_as_a_shorter_journal
}
