//! `reconcile_execution_index`: reports and mends derived data while work goes on.

use crate::case::Case;
use crate::damage::damage;
use leasehold_contract::{IndexFlaw, IndexFlawKind, ReconcileIndex, SearchExecutions};
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::tag_index::TagEntry;
use leasehold_core::record::{BlobKey, BlobKind, Kinded, Named, Record};
use leasehold_core::search::SearchCursor;
use leasehold_core::tags::{MAX_TAG_KEY_BYTES, MAX_TAG_VALUE_BYTES};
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

pub async fn a_lost_and_a_leftover_tag_entry_are_mended(case: &mut Case) {
    let key = format!("shop.{}", "k".repeat(MAX_TAG_KEY_BYTES - 5));
    let value = "é".repeat(MAX_TAG_VALUE_BYTES / 2);
    let ids = [3, 1, 1, 1, 0].map(|partition| case.id_in(partition));
    for id in ids.into_iter().rev() {
        let mut create = case.create(id);
        create.tags.insert(key.clone(), value.clone());
        case.engine.create_execution(create).await.unwrap();
        case.advance(1);
    }
    let tag = format!("{key}={value}");
    assert_eq!(tagged(case, &tag).await, ids);

    let lost = TagEntry::stored(&*case.record(ids[0]).await).remove(0);
    let gone = case.id_in(3);
    let leftover = TagEntry { place: SearchCursor(case.now(), gone), ..lost.clone() };
    let changes = vec![
        Change { key: lost.key(), old: Some(Arc::new(lost).into_record()), new: None },
        Change { key: leftover.key(), old: None, new: Some(Arc::new(leftover).into_record()) },
    ];
    damage(case, gone.home(), ChangeSet { changes, ..ChangeSet::default() }).await;

    for dry_run in [true, false] {
        assert_eq!(tagged(case, &tag).await, ids[1..]);
        let flaws: Vec<_> = walk(case, dry_run).await.iter().map(|flaw| (flaw.kind, flaw.execution_id)).collect();
        assert_eq!(flaws, [(IndexFlawKind::Misindexed, Some(ids[0])), (IndexFlawKind::Orphan, Some(gone))]);
    }
    assert_eq!(tagged(case, &tag).await, ids);
}

/// Returns the executions with a tag, in pages of one.
async fn tagged(case: &Case, tag: &str) -> Vec<ExecutionId> {
    let mut search = SearchExecutions { tag: Some(tag.to_owned()), limit: Some(1), ..SearchExecutions::default() };
    let mut ids = Vec::new();
    loop {
        let page = case.engine.search_executions(search.clone()).await.unwrap();
        ids.extend(page.items.iter().map(|item| item.execution_id));
        search.cursor = page.next;
        if search.cursor.is_none() {
            return ids;
        }
    }
}

crate::suite::cases! {
    codes [invalid_input]
    flaws_are_reported_then_mended_and_no_caller_fails
    a_lost_and_a_leftover_tag_entry_are_mended
}
