//! `reconcile_execution_index`: reports and mends derived data while work goes on.

use crate::case::Case;
use crate::damage::damage;
use leasehold_contract::{IndexFlaw, IndexFlawKind, ReconcileIndex};
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::record::{BlobKey, BlobKind, Record};
use std::sync::Arc;

async fn walk(case: &Case, dry_run: bool) -> Vec<IndexFlaw> {
    let (mut flaws, mut cursor) = (Vec::new(), None);
    loop {
        let page =
            case.engine.reconcile_execution_index(ReconcileIndex { cursor, limit: Some(1), dry_run }).await.unwrap();
        flaws.extend(page.flaws);
        cursor = page.next;
        if cursor.is_none() {
            return flaws;
        }
    }
}

pub async fn flaws_are_reported_then_mended_and_no_caller_fails(case: &mut Case) {
    let (ready, orphan) = (case.id_in(0), case.id_in(0));
    case.completed().await;
    case.leased().await;
    case.delayed(5000).await;
    case.engine.create_execution(case.create(ready)).await.unwrap();
    // A false old version leaves the entry at its former rank, in stores that keep entries apart from records.
    let mut raised = case.record(ready).await;
    Arc::make_mut(&mut raised).priority = 5;
    let raised = Record::Execution(raised);
    let changes = vec![Change { key: raised.key(), old: Some(raised.clone()), new: Some(raised) }];
    let key = BlobKey { execution: orphan.uuid(), kind: BlobKind::Payload };
    damage(
        case,
        ready.home(),
        ChangeSet { changes, blobs: vec![BlobWrite { key, bytes: Some("left".into()) }], ..ChangeSet::default() },
    )
    .await;

    let found = walk(case, true).await;
    let others = found.iter().filter(|flaw| flaw.execution_id != Some(ready));
    let others: Vec<_> = others.map(|flaw| (flaw.kind, flaw.execution_id, flaw.mended)).collect();
    assert_eq!(others, [(IndexFlawKind::Orphan, Some(orphan), false)]);
    let work = async {
        for _ in 0..20 {
            case.engine.create_execution(case.create(case.id_in(0))).await.unwrap();
        }
    };
    let (mended, ()) = tokio::join!(walk(case, false), work);
    assert!(mended.len() == found.len() && mended.iter().all(|flaw| flaw.mended), "{mended:?}");
    assert_eq!(case.blob(orphan, BlobKind::Payload).await, None);
    assert_eq!(case.entry(ready).await.score, case.record(ready).await.rank());
    case.lease(ready).await;

    for (cursor, limit) in [(Some("1.x"), 1), (Some(""), 1), (None, 0), (None, 10_001)] {
        let args = ReconcileIndex { cursor: cursor.map(String::from), limit: Some(limit), dry_run: true };
        case.code(case.engine.reconcile_execution_index(args).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    flaws_are_reported_then_mended_and_no_caller_fails
}
