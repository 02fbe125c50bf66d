//! A room keeps the scores of one round. A delayed task ends the round, because a timer would not survive a deploy.

use leasehold::{Client, Data, HookError, Live, LiveActor, LiveContext, Method, Node, Stored, TaskDef, Topic};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

pub const SEATS: usize = 2;
pub const ROUND: Duration = Duration::from_secs(10);

pub const ENTER: Method<Room, String> = Method::new("enter");
pub const SCORE: Method<Room, (String, u32)> = Method::new("score");
pub const BOARD: Method<Room, (), Board> = Method::new("board");
const FINISH: Method<Room> = Method::new("finish");
pub const BOARDS: Topic<Room, Board> = Topic::new("boards");

/// Takes the key of a room.
const END_ROUND: TaskDef<String> = TaskDef::new("end-round").retries(100);

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Board {
    pub scores: BTreeMap<String, u32>,
    pub is_over: bool,
}

pub struct Room {
    board: Stored<Board>,
}

impl LiveActor for Room {
    const NAME: &str = "room";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { board: context.stored().await? })
    }
}

pub async fn register(node: &Node) -> anyhow::Result<()> {
    let room = node.live_actor::<Room>().method(ENTER, enter).method(SCORE, score);
    room.method(BOARD, board).method(FINISH, finish).start()?;
    node.worker("rounds").data(node.client()).task(END_ROUND, end_round).start().await?;
    Ok(())
}

async fn enter(me: &mut Live<Room>, player: String) -> anyhow::Result<()> {
    if me.board.scores.contains_key(&player) {
        return Ok(());
    }

    // The task comes before the update, so that a crash between them cannot leave a full room without an end.
    if me.board.scores.len() + 1 == SEATS {
        let room = me.key().to_owned();
        me.client().submit_task(END_ROUND, &room).delay(ROUND).idempotency_key(format!("end:{room}")).await?;
    }
    change(me, |board| board.scores.extend([(player, 0)]))
}

async fn score(me: &mut Live<Room>, (player, score): (String, u32)) -> anyhow::Result<()> {
    if me.board.is_over {
        return Ok(());
    }
    change(me, |board| board.scores.extend([(player, score)]))
}

async fn board(me: &mut Live<Room>, (): ()) -> anyhow::Result<Board> {
    Ok(Board::clone(&me.board))
}

/// Wakes the room, on whichever node owns it by now. An `ask` is answered only once the update is stored, so the task
/// is retried until the round has really ended.
async fn end_round(room: String, client: Data<Client>) -> anyhow::Result<()> {
    Ok(client.live(Room::at(room)).ask(FINISH, ()).await?)
}

async fn finish(me: &mut Live<Room>, (): ()) -> anyhow::Result<()> {
    change(me, |board| board.is_over = true)
}

/// Changes the board, and publishes it.
fn change(me: &mut Live<Room>, change: impl FnOnce(&mut Board)) -> anyhow::Result<()> {
    me.board.update(change)?;
    me.publish(BOARDS, Board::clone(&me.board));
    Ok(())
}
