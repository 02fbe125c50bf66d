//! Counts the reads of a deletion by prefix, and the copies that a late purge finds.

use crate::fixture::{Fixture, settle};
use leasehold_contract::{
    DeleteActors, EraseExecutions, ExportedActor, ImportActors, JsonText, Looking, PollTasks, Retention,
    STEPS_CAPABILITY, Streams, TrimRetention, Work,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::PartitionConfig;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn parse<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_str(&value.to_string()).unwrap()
}

#[tokio::test]
async fn deleting_10_of_20_000_keys_by_prefix_reads_under_1_000_rows() {
    let f = Fixture::with(|options| options.partitions = PartitionConfig::default()).await;
    for thousand in 0..20 {
        let state = |n| ExportedActor::new("cart", format!("{thousand:02}{n:03}"), 1, JsonText::new("{}").unwrap());
        let mut import = ImportActors::default();
        import.items = (0..1000).map(state).collect();
        assert_eq!(f.engine.import_actors(import).await.unwrap().created, 1000);
    }

    let mut delete = DeleteActors::new("cart");
    delete.prefix = Some("0001".to_owned());
    let before = f.backend.records_read();
    let mut deleted = f.engine.delete_actors(delete).await.unwrap();
    let rows = f.backend.records_read() - before;

    deleted.keys.sort();
    assert_eq!(deleted.keys, (10..20).map(|n| format!("{n:05}")).collect::<Vec<_>>());
    assert_eq!(deleted.next, None);
    assert!((10..1000).contains(&rows), "{rows}");
}

fn message_to(key: &str) -> Value {
    json!({"kind": "person.set", "policy": {"mailbox": {"name": "person", "key": key, "actor": true}}})
}

async fn send(f: &Fixture, key: &str) {
    let send = json!({"namespace": "test", "name": "person", "key": key, "items": [{"method": "set"}]});
    f.engine.send_to_actor(parse(&send)).await.unwrap();
}

/// Completes the next message with these tells.
async fn finish(f: &Fixture, tells: &[Value]) -> ExecutionId {
    let capabilities = CapabilitySet::parse_offered(["leasehold.actor.person"]).unwrap();
    let poll = PollTasks { lanes: vec![LaneId::new("leasehold.actors")], capabilities, ..f.poll(1, 0) };
    let claimed = f.engine.poll_tasks(poll).await.unwrap().remove(0).claimed;
    let id = claimed.execution_id;
    let messages = json!([{"execution_id": id, "tells": tells}]);
    let finish = json!({"execution_id": id, "fence": claimed.fence(), "messages": messages});
    f.engine.finish_messages(parse(&finish)).await.unwrap();
    f.pass(1).await;
    id
}

async fn search(f: &Fixture, filter: Value) -> Vec<ExecutionId> {
    f.engine.search_executions(parse(&filter)).await.unwrap().items.iter().map(|found| found.execution_id).collect()
}

#[tokio::test]
async fn a_purge_a_week_later_lists_every_copy() {
    for partitions in [1, 16] {
        let f = Fixture::with(|options| options.partitions.num_flow_partitions = partitions).await;
        let asker = f.create().await;
        let capabilities = CapabilitySet::parse_offered([STEPS_CAPABILITY]).unwrap();
        let claimed = f.engine.poll_tasks(PollTasks { capabilities, ..f.poll(1, 0) }).await.unwrap().remove(0).claimed;
        let entries = json!([{"kind": "spawn", "name": "address", "child": message_to("ann")}]);
        let write =
            json!({"execution_id": asker, "fence": claimed.fence(), "sequence": 1, "seen": 0, "entries": entries});
        f.engine.write_steps(parse(&write)).await.unwrap();
        f.pass(1).await;
        finish(&f, &[]).await;

        send(&f, "ann").await;
        finish(&f, &[json!({"kind": "mail", "lane": "mail"})]).await;
        let task = search(&f, json!({"kind": "mail"})).await[0];

        send(&f, "ann").await;
        finish(&f, &[message_to("bob")]).await;
        let receiver = finish(&f, &[]).await;

        send(&f, "bob").await;
        let sender = finish(&f, &[message_to("ann")]).await;
        finish(&f, &[]).await;

        // These two messages share nothing with other executions, so they still expire after an hour.
        send(&f, "ann").await;
        finish(&f, &[message_to("ann")]).await;
        finish(&f, &[]).await;

        f.clock.advance(7 * 24 * 3_600_000);
        settle().await;
        f.pass(5).await;
        f.engine.trim_retention(TrimRetention::default()).await.unwrap();

        let messages = search(&f, json!({"tag": "mailbox.address=person/ann"})).await;
        assert_eq!(messages.len(), 4);
        let erased = f.engine.erase_executions(EraseExecutions::new(messages)).await.unwrap();
        let copies: BTreeSet<_> = erased.items.into_iter().flat_map(|item| item.copies).collect();
        assert_eq!(copies, BTreeSet::from([asker, task, receiver, sender]));
    }
}
