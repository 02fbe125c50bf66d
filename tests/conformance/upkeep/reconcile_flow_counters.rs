//! `reconcile_flow_counters`: counts the members of flows again.

use crate::case::Case;
use crate::damage::damage;
use crate::flows::graph;
use leasehold_contract::ReconcileFlowCounters;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::record::Record;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::state::PublicState::{Completed, Waiting};
use std::sync::Arc;

/// Returns the number of flows, and of those with wrong counts.
async fn walk(case: &Case, dry_run: bool) -> [u32; 2] {
    let (mut sums, mut cursor) = ([0; 2], None);
    loop {
        let args = ReconcileFlowCounters { cursor, limit: Some(2), dry_run };
        let page = case.engine.reconcile_flow_counters(args).await.unwrap();
        assert!(page.processed <= 2 && page.errors + page.skipped == 0, "{page:?}");
        (sums, cursor) = ([sums[0] + page.processed, sums[1] + page.wrong], page.next);
        if cursor.is_none() {
            return sums;
        }
    }
}

pub async fn wrong_counts_are_reported_then_mended(case: &mut Case) {
    let flow = graph::flow(case).await;
    let chain = graph::chain::<2>(case, flow).await;
    for id in chain {
        graph::succeed(case, id).await;
    }
    graph::flow(case).await;
    graph::chain::<2>(case, graph::flow(case).await).await;
    assert_eq!(walk(case, false).await, [3, 0]);

    let Some(FlowRecord::Summary(right)) = graph::kept(case, FlowKey::Summary(flow)).await else {
        panic!("no summary")
    };
    let mut wrong = right.clone();
    Arc::make_mut(&mut wrong).counts.moved(Some(Completed), Some(Waiting));
    let [old, new] = [right, wrong].map(|summary| Some(Record::Flow(FlowRecord::Summary(summary))));
    let changes = vec![Change { key: FlowKey::Summary(flow).into(), old, new }];
    damage(case, chain[0].home(), ChangeSet { changes, ..ChangeSet::default() }).await;

    assert_eq!([walk(case, true).await, walk(case, false).await, walk(case, true).await], [[3, 1], [3, 1], [3, 0]]);
    assert_eq!(graph::counts(case, flow).await, [(Completed, 2)]);

    for (cursor, limit) in [(Some("x"), 1), (None, 0), (None, 1001)] {
        let args = ReconcileFlowCounters { cursor: cursor.map(String::from), limit: Some(limit), dry_run: true };
        case.code(case.engine.reconcile_flow_counters(args).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    wrong_counts_are_reported_then_mended
}
