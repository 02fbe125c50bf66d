//! Tests the game on a node whose clock skips.

use crate::player::{JOIN, Player};
use crate::room::{BOARD, ROUND, Room};
use crate::{GRACE, register, tap};
use leasehold::testing::TestNode;
use leasehold::{LiveActor, Node};
use tempfile::TempDir;

async fn start(folder: &TempDir) -> TestNode {
    let node = TestNode::start_on(Node::builder().sqlite(folder.path().join("game.db"))).await;
    register(&node).await.unwrap();
    node
}

async fn join(node: &Node, name: &str) -> String {
    node.client().live(Player::at(name)).ask(JOIN, ()).await.unwrap()
}

#[tokio::test]
async fn players_are_matched_in_pairs() {
    let folder = tempfile::tempdir().unwrap();
    let node = start(&folder).await;
    for (name, room) in [("ann", "room-1"), ("ann", "room-1"), ("ben", "room-1"), ("cat", "room-2")] {
        assert_eq!(join(&node, name).await, room);
    }
}

#[tokio::test]
async fn a_tap_that_is_sent_again_after_a_crash_counts_once() {
    let folder = tempfile::tempdir().unwrap();
    let node = start(&folder).await;
    join(&node, "ann").await;
    assert_eq!(tap(&node.client().live(Player::at("ann")), 1).await, Ok(1));
    node.shutdown().await;

    let node = start(&folder).await;
    let ann = node.client().live(Player::at("ann"));
    assert_eq!(tap(&ann, 1).await, Ok(1));
    assert_eq!(tap(&ann, 2).await, Ok(2));
}

#[tokio::test]
async fn a_round_ends_after_a_deploy_although_nobody_calls_its_room() {
    let folder = tempfile::tempdir().unwrap();
    let node = start(&folder).await;
    join(&node, "ann").await;
    let room = join(&node, "ben").await;
    tap(&node.client().live(Player::at("ben")), 1).await.unwrap();
    node.shutdown_gracefully(GRACE).await;

    let node = start(&folder).await;
    node.advance(ROUND).await;
    let board = node.client().live(Room::at(room)).ask(BOARD, ()).await.unwrap();
    assert!(board.is_over);
    assert_eq!(board.scores, [("ann".to_owned(), 0), ("ben".to_owned(), 1)].into());
}
