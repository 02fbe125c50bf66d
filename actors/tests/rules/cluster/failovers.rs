//! A failover of the store while an intent is on its way to another node.

use super::{CONFIG, Cluster};
use crate::fixture::settle;
use crate::posts::spread;
use crate::steps::claim;
use leasehold_core::record::RecordKey;
use leasehold_memory::CommitFault;

const CHILDREN: usize = 16;

#[tokio::test]
async fn another_node_creates_no_child_whose_spawn_is_lost() {
    for is_lost in [false, true] {
        let cluster = Cluster::of(2).await;
        let [sender, target] = &cluster.nodes[..] else { panic!("two nodes") };
        cluster.create(0, 0).await;
        let parent = claim(sender).await;
        let fail_over = cluster.store.back_up();

        target.plan.next_commit(CommitFault::DelayBefore(1));
        let (written, ()) = tokio::join!(spread(sender, &parent, 0, CHILDREN, 0), async {
            settle().await;
            if is_lost {
                fail_over();
            }
            cluster.pass(3000).await;
        });
        written.unwrap();

        let keys = CONFIG.flows().flat_map(|partition| cluster.store.keys(partition).0);
        let children = keys.filter(|key| matches!(key, RecordKey::Execution(_))).count() - 1;
        assert_eq!(children, if is_lost { 0 } else { CHILDREN });
    }
}
