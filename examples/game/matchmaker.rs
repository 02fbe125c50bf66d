//! The matchmaker fills one room after the other. All players use the same key, so the cluster has only one.

use crate::room::SEATS;
use leasehold::{EngineError, HookError, Live, LiveActor, LiveContext, Method, Node, Stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Takes a player's name, and returns the key of a room.
pub const FIND_ROOM: Method<Matchmaker, String, String> = Method::new("find_room");

#[derive(Default, Serialize, Deserialize)]
struct Lobby {
    full_rooms: u64,
    waiting: BTreeSet<String>,
}

pub struct Matchmaker {
    lobby: Stored<Lobby>,
}

impl LiveActor for Matchmaker {
    const NAME: &str = "matchmaker";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { lobby: context.stored().await? })
    }
}

pub fn register(node: &Node) -> Result<(), EngineError> {
    node.live_actor::<Matchmaker>().method(FIND_ROOM, find_room).start()
}

async fn find_room(me: &mut Live<Matchmaker>, player: String) -> anyhow::Result<String> {
    let room = format!("room-{}", me.lobby.full_rooms + 1);
    me.lobby.update(|lobby| {
        lobby.waiting.insert(player);
        if lobby.waiting.len() == SEATS {
            lobby.waiting.clear();
            lobby.full_rooms += 1;
        }
    })?;
    Ok(room)
}
