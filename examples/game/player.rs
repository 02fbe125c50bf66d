//! A player counts taps in stored state, and reports them to the player's room.

use crate::matchmaker::{FIND_ROOM, Matchmaker};
use crate::room::{ENTER, Room, SCORE};
use anyhow::Context;
use leasehold::{EngineError, HookError, Live, LiveActor, LiveContext, Method, Node, Stored};
use serde::{Deserialize, Serialize};

/// Enters a new room, and returns its key.
pub const JOIN: Method<Player, (), String> = Method::new("join");
/// Takes a request number, which the caller increases for each new tap. Returns the player's score.
pub const TAP: Method<Player, u64, u32> = Method::new("tap");

#[derive(Default, Serialize, Deserialize)]
struct Profile {
    room: Option<String>,
    score: u32,
    /// It is committed together with the score, so a tap that is sent again never counts twice.
    last_request: u64,
}

pub struct Player {
    profile: Stored<Profile>,
}

impl LiveActor for Player {
    const NAME: &str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { profile: context.stored().await? })
    }
}

pub fn register(node: &Node) -> Result<(), EngineError> {
    node.live_actor::<Player>().method(JOIN, join).method(TAP, tap).start()
}

async fn join(me: &mut Live<Player>, (): ()) -> anyhow::Result<String> {
    let name = me.key().to_owned();
    let room = me.client().live(Matchmaker::at("all")).ask(FIND_ROOM, name.clone()).await?;
    me.client().live(Room::at(&room)).ask(ENTER, name).await?;

    if me.profile.room.as_ref() != Some(&room) {
        me.profile.update(|profile| {
            profile.room = Some(room.clone());
            profile.score = 0;
        })?;
    }
    Ok(room)
}

async fn tap(me: &mut Live<Player>, request: u64) -> anyhow::Result<u32> {
    let room = me.profile.room.clone().context("join a room first")?;
    if request > me.profile.last_request {
        me.profile.update(|profile| {
            profile.score += 1;
            profile.last_request = request;
        })?;
    }

    // A crash can keep the update and lose this message. It has the total, so the next one makes up for that.
    let score = me.profile.score;
    let name = me.key().to_owned();
    me.tell(Room::at(room), SCORE, (name, score))?;
    Ok(score)
}
