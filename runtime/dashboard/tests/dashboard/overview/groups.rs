//! A bulk change takes exactly the executions of a group of errors, and of any further terms.

use crate::site::Site;
use leasehold_backend::{Entropy, SeededEntropy};
use leasehold_contract::{
    Bulk, BulkAction, BulkFilter, DescribeBulk, ListErrors, Looking, SearchExecutions, StartBulk, Stats,
};
use leasehold_core::ids::ExecutionId;
use std::collections::BTreeSet;

/// Each is a group of its own. `#` stands for a number.
const REASONS: [&str; 8] = [
    "Charge of order A-# timed out",
    "Charge of order B-# is fraud",
    "Charge of order A-# timed out twice",
    "step \"charge\" failed: refused after # ms",
    "step \"mail\" failed: refused after # ms",
    "step \"mail-#\" failed: refused after # ms",
    "#",
    "(?i)#\nCharge of order A-# timed out",
];

async fn found(site: &Site, filter: SearchExecutions) -> BTreeSet<ExecutionId> {
    site.engine.search_executions(filter).await.unwrap().items.iter().map(|row| row.execution_id).collect()
}

#[tokio::test]
async fn a_replay_of_drawn_errors_takes_what_was_counted_and_listed() {
    for seed in 0..4 {
        let (site, dice, mut failed) = (Site::new().await, SeededEntropy::new(seed), Vec::new());
        let draw = |bound: u64| (dice.next_u64() % bound) as usize;
        for _ in 0..40 {
            let (kind, reason, region) = (["pay", "pay,ship"][draw(2)], REASONS[draw(8)], ["eu", "eu-west"][draw(2)]);
            let tag = ["shop.region", "shop.zone"][draw(2)];
            failed.push((site.submit(site.client.submit(kind, "").tag(tag, region)).await, (kind, reason), region));
            site.fail("default", &reason.replace('#', &draw(1000).to_string())).await;
        }
        let mut replayed = BTreeSet::new();
        for group in site.engine.list_errors(ListErrors::default()).await.unwrap().items {
            let class = failed.iter().find(|one| one.0 == group.execution_ids[0]).unwrap().1;
            let members = failed.iter().filter(|one| one.1 == class);
            assert_eq!(group.failed, members.clone().count() as u64, "{class:?}");
            let filter = BulkFilter { tag: (draw(2) == 0).then(|| "*=eu".to_owned()), ..group.search };
            let wanted: BTreeSet<_> =
                members.filter(|one| filter.tag.is_none() || one.2 == "eu").map(|one| one.0).collect();
            assert_eq!(found(&site, filter.clone().into()).await, wanted, "{class:?}");
            let order = StartBulk::new(BulkAction::Replay, filter);
            let preview = site.engine.start_bulk(StartBulk { dry_run: true, ..order.clone() }).await.unwrap();
            assert_eq!(preview.matched, wanted.len() as u64);
            let bulk_id = site.engine.start_bulk(order).await.unwrap().bulk_id;
            site.engine.describe_bulk(DescribeBulk { bulk_id, wait_ms: Some(20_000) }).await.unwrap();
            replayed.extend(wanted);
            let open = SearchExecutions { state: Some("open".to_owned()), ..SearchExecutions::default() };
            assert_eq!(found(&site, open).await, replayed, "{class:?}");
        }
        assert!(replayed.len() > 10);
    }
}
