//! A tapping game on live actors with stored state. It plays one round, and restarts its node in the middle.

mod matchmaker;
mod player;
mod room;
#[cfg(test)]
mod tests;

use anyhow::Context;
use leasehold::{LiveActor, LiveError, LiveHandle, Node};
use player::{JOIN, Player, TAP};
use room::{BOARD, BOARDS, ROUND, Room};
use std::time::Duration;

const GRACE: Duration = Duration::from_secs(15);

#[tokio::main]
#[expect(clippy::print_stdout, reason = "the example shows its progress")]
async fn main() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let open = || Node::builder().sqlite(folder.path().join("game.db")).open();

    let node = open().await?;
    register(&node).await?;
    let [ann, ben] = ["ann", "ben"].map(|name| node.client().live(Player::at(name)));
    let room = ann.ask(JOIN, ()).await?;
    ben.ask(JOIN, ()).await?;
    println!("ann and ben play in {room} for {ROUND:?}");
    println!("ann taps, and has {}", tap(&ann, 1).await?);
    println!("ben taps, and has {}", tap(&ben, 1).await?);

    println!("the node restarts, as in a deploy");
    node.shutdown_gracefully(GRACE).await;
    let node = open().await?;
    register(&node).await?;

    let ann = node.client().live(Player::at("ann"));
    println!("ann sends her first tap again, and still has {}", tap(&ann, 1).await?);
    println!("ann taps, and has {}", tap(&ann, 2).await?);

    // Subscribe before asking, so that the end cannot fall between the two.
    let room = node.client().live(Room::at(room));
    let mut boards = room.subscribe(BOARDS).await?;
    let mut board = room.ask(BOARD, ()).await?;
    while !board.is_over {
        board = match boards.next().await.context("the node has stopped")? {
            Ok(board) => board,
            Err(_gap) => room.ask(BOARD, ()).await?,
        };
    }
    println!("the round is over: {:?}", board.scores);

    node.shutdown_gracefully(GRACE).await;
    Ok(())
}

async fn register(node: &Node) -> anyhow::Result<()> {
    player::register(node)?;
    matchmaker::register(node)?;
    room::register(node).await
}

/// Sends a tap up to three times. A tap whose reply was lost may have counted, so each try has the same number.
async fn tap(player: &LiveHandle<Player>, request: u64) -> Result<u32, LiveError> {
    for _ in 0..2 {
        match player.ask(TAP, request).await {
            Err(LiveError::Unknown(_) | LiveError::NotRun(_)) => {}
            result => return result,
        }
    }
    player.ask(TAP, request).await
}
