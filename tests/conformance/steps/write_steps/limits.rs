//! The limits of one write and of a whole journal.

use crate::case::Case;
use crate::damage::damage;
use crate::journal::{entries, kinds, message, result, spawn, start};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Record;
use leasehold_core::steps::{JOURNAL_BYTES_MAX, JOURNAL_ENTRIES_MAX, Journal, MESSAGE_BYTES_MAX};
use leasehold_tests::harness::act;
use serde_json::{Value, json};
use std::sync::Arc;

pub async fn a_write_has_bounds_and_its_undos_are_checked_at_once(case: &mut Case) {
    let mut run = start(case).await;
    let undo = |undo: Value| json!([{"kind": "result", "name": "a", "undo": undo}]);
    for (entries, code) in [
        (json!([result(&"n".repeat(257))]), "invalid_input"),
        (json!(vec![result("a"); 257]), "invalid_input"),
        (json!(vec![spawn("a"); 97]), "invalid_input"),
        (undo(json!({"kind": ""})), "invalid_input"),
        (undo(json!({"kind": "undo", "payload": "x".repeat(MESSAGE_BYTES_MAX)})), "payload_too_large"),
    ] {
        case.refused(run.id, case.engine.write_steps(run.next(&entries)), code).await;
    }
    assert_eq!(run.write(case, json!(vec![result(&"n".repeat(256)); 256])).await.length, 256);
}

/// Changes the head of a journal in the store. Filling it would take minutes.
async fn forge(case: &mut Case, id: ExecutionId, change: impl FnOnce(&mut Journal)) {
    let old = case.record(id).await;
    let (mut new, mut head) = ((*old).clone(), old.journal().unwrap().unwrap());
    change(&mut head);
    new.extras.change(|extras| extras.extensions.set(&head).unwrap());
    let (old, new) = (Record::Execution(old), Some(Record::Execution(Arc::new(new))));
    let changes = vec![Change { key: old.key(), old: Some(old), new }];
    damage(case, id.home(), ChangeSet { changes, ..ChangeSet::default() }).await;
}

pub async fn a_full_journal_takes_only_ends_and_wakes(case: &mut Case) {
    let mut run = start(case).await;
    let (id, child) = (run.id, run.write(case, json!([spawn("a")])).await.items[0].child_id.unwrap());
    forge(case, id, |head| head.length = JOURNAL_ENTRIES_MAX).await;
    case.refused(id, case.engine.write_steps(run.next(&json!([result("b")]))), "retention_limit_exceeded").await;
    forge(case, id, |head| (head.length, head.bytes) = (1, head.bytes + JOURNAL_BYTES_MAX)).await;
    case.refused(id, case.engine.write_steps(run.next(&json!([result("b")]))), "retention_limit_exceeded").await;
    case.other_refused(id, case.engine.send_message(message(id)), "retention_limit_exceeded").await;
    case.engine.cancel_execution(act::cancellation(child)).await.unwrap();
    run.write(case, json!([{"kind": "woke"}])).await;
    assert_eq!(kinds(&entries(case, id).await), "spawn ended woke");
    forge(case, id, |head| head.bytes -= JOURNAL_BYTES_MAX).await;
}
