//! The events of a whole cluster through one node.

use crate::nodes::rig::{Node, PATIENCE, Rig, soon, until};
use leasehold_core::ids::ExecutionId;
use leasehold_sdk::{EventStream, Notice, Subscribe, WorkerBuilder};
use std::collections::BTreeSet;

/// Runs an execution in each partition.
async fn run_everywhere(node: &Node) -> BTreeSet<ExecutionId> {
    let mut ids = BTreeSet::new();
    for partition in node.engine.env().options.partitions.flows() {
        let id = ExecutionId::from_parts(partition.index, node.engine.env().entropy.uuid());
        node.client.submit("work", "").execution_id(id).await.unwrap();
        node.client.wait(id, PATIENCE).await.unwrap();
        ids.insert(id);
    }
    ids
}

/// Reads exactly these ends, each once.
async fn expect(events: &mut EventStream, mut ids: BTreeSet<ExecutionId>) {
    while !ids.is_empty() {
        let event = soon(events.next()).await.unwrap().unwrap();
        if matches!(event.notice, Notice::Completed { .. }) {
            assert!(ids.remove(&event.execution_id.unwrap()), "{event:?} is old or repeated");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_and_its_cursor_miss_nothing_over_a_move_and_a_crash() {
    let rig = Rig::start(3).await;
    let [reader, leaving, crashing] = &rig.nodes[..] else { unreachable!() };
    WorkerBuilder::embedded(crashing.engine.clone()).on("work", || async {}).start().await.unwrap();
    run_everywhere(leaving).await;
    let mut events = reader.client.events(Subscribe::default()).await.unwrap();
    expect(&mut events, run_everywhere(leaving).await).await;
    let cursor = events.cursor().clone();

    let (mut ids, ()) = tokio::join!(run_everywhere(reader), rig.leave(1));
    // The reader's node hears nothing of the last commits before the crash.
    let lost =
        ExecutionId::from_parts(crate::nodes::rig::partition_of(&crashing.key()).index, uuid::Uuid::from_u128(7));
    rig.pipes.cut(&crashing.address, &reader.address);
    crashing.client.submit("work", "").execution_id(lost).await.unwrap();
    crashing.client.wait(lost, PATIENCE).await.unwrap();
    ids.insert(lost);
    rig.crash(2).await;
    until("it is taken over", || reader.engine.router().routes().unserved().is_empty()).await;
    expect(&mut events, ids.clone()).await;

    WorkerBuilder::embedded(reader.engine.clone()).on("work", || async {}).start().await.unwrap();
    let later = run_everywhere(reader).await;
    expect(&mut events, later.clone()).await;
    ids.extend(later);
    expect(&mut leaving.client.events(Subscribe::after(cursor)).await.unwrap(), ids).await;
}
