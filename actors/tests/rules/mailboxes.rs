//! Counts the commits of an actor's messages.

use crate::fixture::{Fixture, settle};
use leasehold_contract::{ActorMessage, FinishMessages, FinishedMessage, PollTasks, SendToActor, Streams, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;

#[tokio::test]
async fn a_poll_beside_a_finish_gets_the_next_message_in_the_same_commit() {
    let (node, mut send) = (Fixture::new().await, SendToActor::new("cart", "ann"));
    send.items = vec![ActorMessage::new("add"); 4];
    node.engine.send_to_actor(send).await.unwrap();
    let capabilities = CapabilitySet::parse_offered(["leasehold.actor.cart"]).unwrap();
    let poll = PollTasks { lanes: vec![LaneId::new("leasehold.actors")], capabilities, ..node.poll(1, 0) };
    let mut held = node.engine.poll_tasks(poll.clone()).await.unwrap().remove(0).claimed;
    settle().await;
    node.store.keep_commits();
    for _ in 0..3 {
        let mut finish = FinishMessages::new(held.execution_id, held.fence(), None);
        finish.messages.push(FinishedMessage::new(held.execution_id));
        let (tasks, finished) = tokio::join!(node.engine.poll_tasks(poll.clone()), node.engine.finish_messages(finish));
        held = finished.and(tasks).unwrap().remove(0).claimed;
    }
    assert_eq!(node.store.take_commits().len(), 3);
}
