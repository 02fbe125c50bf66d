//! Tests what searches read through the tag index, and what the index costs.

use crate::fixture::{Fixture, cancellation, settle};
use leasehold_backend::prelude::*;
use leasehold_contract::{
    Bulk, BulkAction, CancelGroup, CreateExecution, DescribeBulk, Executions, Looking, SEARCH_READ_MAX, SearchPage,
    StartBulk,
};
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::record::RecordKind;
use serde_json::{Value, json};

/// Returns a create in a random partition.
pub fn tagged(fixture: &Fixture, tags: &[(&str, &str)]) -> CreateExecution {
    let partition = fixture.entropy.next_u64() as u16 % fixture.options.partitions.num_flow_partitions;
    let tags = tags.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    CreateExecution { tags, ..fixture.create_args(ExecutionId::from_parts(partition, fixture.entropy.uuid())) }
}

pub async fn search(fixture: &Fixture, filter: Value) -> SearchPage {
    fixture.engine.search_executions(serde_json::from_value(filter).unwrap()).await.unwrap()
}

/// Follows all pages of a search.
pub async fn search_all(fixture: &Fixture, mut filter: Value) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    loop {
        let page = search(fixture, filter.clone()).await;
        ids.extend(page.items.iter().map(|item| item.execution_id));
        let Some(next) = page.next else { return ids };
        assert_ne!(filter["cursor"], next, "the search makes no progress");
        filter["cursor"] = next.into();
    }
}

pub async fn count_entries(fixture: &Fixture) -> usize {
    let partitions: Vec<_> = fixture.options.partitions.flows().collect();
    fixture.store_view().scan_kept_many(&partitions, RecordKind::TagEntry.into(), None, 1000).await.unwrap().len()
}

pub async fn fill(fixture: &Fixture, count: usize, create: impl Fn(usize) -> CreateExecution) {
    for first in (0..count).step_by(100) {
        let creates = (first..count.min(first + 100)).map(&create).collect();
        assert!(fixture.engine.create_executions(creates).await.unwrap().iter().all(Result::is_ok));
    }
}

async fn with_partitions(count: u16) -> Fixture {
    Fixture::with(|options| options.partitions.num_flow_partitions = count).await
}

async fn rows_read(fixture: &Fixture, work: impl Future<Output = ()>) -> u64 {
    settle().await;
    let total = || fixture.backend.entries_read() + fixture.backend.records_read();
    let before = total();
    work.await;
    total() - before
}

/// Returns the rows that a search, a bulk job and a group's cancellation read for the ten oldest executions.
async fn rows_for_ten_among(size: usize) -> [u64; 3] {
    let fixture = with_partitions(16).await;
    for (count, name) in [(10, "wanted"), (size - 10, "other")] {
        let policy = json!({"group": name}).to_string();
        let create = |_| CreateExecution {
            policy_json: Some(policy.clone().into()),
            ..tagged(&fixture, &[("shop.order", name)])
        };
        fill(&fixture, count, create).await;
        fixture.clock.advance(1);
    }

    let filter = json!({"tag": "shop.order=wanted"});
    let find = async { assert_eq!(search_all(&fixture, filter.clone()).await.len(), 10) };
    let bulk = async {
        let mut job = StartBulk::new(BulkAction::Priority, serde_json::from_value(filter.clone()).unwrap());
        job.priority = Some(1);
        let bulk_id = fixture.engine.start_bulk(job).await.unwrap().bulk_id;
        assert_eq!(fixture.engine.describe_bulk(DescribeBulk { bulk_id, wait_ms: Some(1) }).await.unwrap().changed, 10);
    };
    let cancel = async {
        let mut args = CancelGroup::new("wanted");
        args.namespace = Some(Namespace::new("test"));
        args.wait_ms = None;
        assert_eq!(fixture.engine.cancel_group(args).await.unwrap().cancelled, 10);
    };
    [rows_read(&fixture, find).await, rows_read(&fixture, bulk).await, rows_read(&fixture, cancel).await]
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "it reports the figures")]
async fn the_rows_for_ten_matches_do_not_grow_with_the_store() {
    let size = if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some() { 20_000 } else { 200 };
    let small = rows_for_ten_among(size).await;
    let large = rows_for_ten_among(10 * size).await;

    println!("rows of a search, a bulk job and cancel_all: {small:?} among {size}, {large:?} among ten times as many");
    assert_eq!(large[0], 20, "one entry and one execution for each match");
    assert!(small.iter().zip(large).all(|(small, large)| 2 * large <= 3 * small));
}

#[tokio::test]
async fn a_page_of_a_common_tag_reads_few_rows_even_if_one_partition_has_the_newest() {
    let fixture = with_partitions(16).await;
    let common = |_| tagged(&fixture, &[("app.env", "live")]);
    fill(&fixture, 1000, common).await;
    fixture.clock.advance(1);
    fill(&fixture, 300, |number| CreateExecution { execution_id: fixture.id(), ..common(number) }).await;

    let filter = json!({"tag": "app.env=live"});
    let rows = rows_read(&fixture, async { assert_eq!(search(&fixture, filter.clone()).await.items.len(), 50) }).await;
    assert!(rows <= 10 * 50, "{rows}");
    assert_eq!(search_all(&fixture, filter).await, search_all(&fixture, json!({"limit": 1000})).await);
}

#[tokio::test]
async fn the_same_tag_in_another_namespace_is_neither_counted_nor_stops_a_search() {
    let fixture = with_partitions(2).await;
    let own = |_| tagged(&fixture, &[("shop.order", "1")]);
    let foreign = |number| CreateExecution { namespace: Namespace::new("other"), ..own(number) };
    let filter = json!({"tag": "shop.order=1", "namespace": "test", "limit": 2});
    fill(&fixture, 3, own).await;
    let alone = search(&fixture, filter.clone()).await;

    fill(&fixture, 100, foreign).await;
    let beside = search(&fixture, filter.clone()).await;
    assert_eq!((beside.examined, beside.next), (alone.examined, alone.next));

    fixture.clock.advance(1);
    fill(&fixture, SEARCH_READ_MAX, foreign).await;
    assert!(search(&fixture, filter.clone()).await.items.is_empty(), "a page is bounded");
    assert_eq!(search_all(&fixture, filter).await.len(), 3);
}

#[tokio::test]
async fn messages_cost_no_entry_and_are_found_in_their_partition() {
    let fixture = with_partitions(16).await;
    let address = MailboxAddress::new(Namespace::new("test"), "ordered", "a/b").unwrap();
    let message = |_| CreateExecution {
        policy_json: Some(json!({"mailbox": {"key": "a/b"}}).to_string().into()),
        ..fixture.create_args(address.place(fixture.entropy.uuid(), &fixture.options.partitions))
    };
    fill(&fixture, 5, message).await;
    fixture.engine.cancel_execution(cancellation(fixture.claim().await.claimed.execution_id)).await.unwrap();
    fill(&fixture, 400, |_| tagged(&fixture, &[])).await;
    assert_eq!(count_entries(&fixture).await, 0);

    // An application may copy the tags of a message to any other execution.
    fill(&fixture, 3, |_| tagged(&fixture, &[("mailbox.address", "ordered/a/b")])).await;
    let filter = |limit| json!({"tag": "mailbox.address=ordered/a/b", "namespace": "test", "limit": limit});
    let page = search(&fixture, filter(50)).await;
    assert!(page.items.len() == 8 && page.examined < 60, "{page:?}");
    assert_eq!(search_all(&fixture, filter(2)).await, search_all(&fixture, json!({"tag": "*=ordered/a/b"})).await);
}

#[tokio::test]
async fn the_engines_own_tags_cost_no_entry_and_are_still_found() {
    use leasehold_core::schedule::{SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG};
    use leasehold_core::{erasure::ERASED_TAG, hook::HOOK_TAG, steps::UNDO_TAG};

    let fixture = Fixture::new().await;
    for key in [SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG, HOOK_TAG, UNDO_TAG.0, ERASED_TAG.0] {
        fill(&fixture, 1, |_| tagged(&fixture, &[(key, "x")])).await;
        assert_eq!(search_all(&fixture, json!({"tag": format!("{key}=x")})).await.len(), 1);
    }
    assert_eq!(count_entries(&fixture).await, 0);
}
