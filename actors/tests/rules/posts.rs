//! Posts on a node: their cost, their bound, failed commits and a full store.

use crate::fixture::{Fixture, settle};
use crate::steps::{claim, result, write};
use leasehold_contract::{ChildRequest, EngineResult, EntryKind, JsonText, NewEntry, Streams, Task};
use leasehold_core::partition::Partition;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_memory::CommitFault;

const HOME: Partition = Partition::flow(0);

/// Writes the spawns of so many spread children after the entry `seen`.
pub async fn spread(node: &Fixture, parent: &Task, seen: u64, count: usize, bytes: usize) -> EngineResult<u64> {
    let (mut entry, mut child) = (NewEntry::named(EntryKind::Spawn, "part"), ChildRequest::new("part"));
    child.policy = JsonText::new(r#"{"spread":true}"#);
    entry.child = Some(Box::new(child.with_payload(vec![0; bytes])));
    let mut write = write(parent, seen, entry.clone(), None);
    write.entries.resize(count, entry);
    Ok(node.engine.write_steps(write).await?.length)
}

fn children(node: &Fixture) -> usize {
    node.store.keys(HOME).0.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count() - 1
}

#[tokio::test]
async fn posts_land_once_whatever_becomes_of_their_commit() {
    let faults = [CommitFault::Busy, CommitFault::Lost, CommitFault::Permanent, CommitFault::Full];
    for (fault, crashes) in faults.into_iter().flat_map(|fault| [(fault, false), (fault, true)]) {
        let mut node = Fixture::new().await;
        node.create().await;
        let parent = claim(&node).await;
        // The first commit is that of the spawns.
        node.plan.next_commit(CommitFault::DelayAfter(0));
        node.plan.next_commit(fault);
        spread(&node, &parent, 0, 3, 0).await.unwrap();
        settle().await;
        assert_eq!(node.plan.injected().len(), 2, "{fault:?}");
        if crashes {
            node.crash().await;
        }
        node.pass(7).await;
        let counts = [RecordKind::Intent, RecordKind::StepEntry].map(|kind| node.count_of(HOME, kind));
        assert_eq!((children(&node), counts), (3, [0, 3]), "{fault:?} {crashes}");
    }
}

/// Returns a parent with one spawn. The delivery has failed, so all posts wait until time passes.
async fn congested() -> (Fixture, Task) {
    let mut node = Fixture::new().await;
    // Only a partition with an earlier owner reads its marks.
    node.crash().await;
    node.create().await;
    let parent = claim(&node).await;
    node.no_reads();
    spread(&node, &parent, 0, 1, 0).await.unwrap();
    settle().await;
    node.plan.calm();
    (node, parent)
}

#[tokio::test]
async fn waiting_posts_share_their_commits() {
    let (node, parent) = congested().await;
    for write in 0..10 {
        spread(&node, &parent, 1 + 96 * write, 96, 10).await.unwrap();
    }
    assert_eq!(children(&node), 0);
    node.store.keep_commits();
    node.pass(1).await;
    node.engine.limits_settled().await;
    let commits = node.store.take_commits().len();
    assert!(children(&node) == 961 && commits <= 961 / 40, "{commits} commits");
}

#[tokio::test]
async fn sixteen_waiting_mebibytes_refuse_further_children_until_they_land() {
    let (node, parent) = congested().await;
    for write in 0..3 {
        spread(&node, &parent, 1 + 30 * write, 30, 190 << 10).await.unwrap();
    }
    assert_eq!(spread(&node, &parent, 91, 1, 0).await.unwrap_err().code(), "resource_exhausted");
    node.engine.write_steps(write(&parent, 91, result(1), None)).await.unwrap();
    node.pass(1).await;
    node.engine.limits_settled().await;
    assert_eq!(children(&node), 91);
    spread(&node, &parent, 92, 1, 0).await.unwrap();
}
