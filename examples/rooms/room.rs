//! A room is a live actor. It stores and publishes each line, and knows who is present.

use crate::history::{History, Line, NewLine};
use leasehold::{Data, EngineError, HookError, Live, LiveActor, LiveContext, Method, Node, Topic};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// Each session says `HERE` this often. A member who misses three heartbeats has left.
pub const HEARTBEAT: Duration = Duration::from_secs(5);

pub const SAY: Method<Room, NewLine> = Method::new("say");
pub const HERE: Method<Room, String, BTreeSet<String>> = Method::new("here");
const LEAVE: Method<Room, String> = Method::new("leave");
pub const EVENTS: Topic<Room, Event> = Topic::new("events");

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Line(Line),
    Members(BTreeSet<String>),
}

pub struct Room {
    history: Data<History>,
    members: BTreeSet<String>,
}

impl LiveActor for Room {
    const NAME: &str = "room";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let history = context.data::<History>()?;
        history.claim(context.key(), context.fence().try_into()?).await?;
        tracing::info!("opened a room");
        Ok(Self { history, members: BTreeSet::new() })
    }
}

pub fn register(node: &Node, history: History) -> Result<(), EngineError> {
    node.live_actor::<Room>().data(history).method(SAY, say).method(HERE, here).method(LEAVE, leave).start()
}

/// Commits a line, and only then publishes it. A line that is sent again is ignored.
async fn say(me: &mut Live<Room>, line: NewLine) -> anyhow::Result<()> {
    match me.history.append(me.key(), me.fence().try_into()?, line).await {
        Ok(Some(line)) => me.publish(EVENTS, Event::Line(line)),
        Ok(None) => {}
        Err(error) => {
            // The line may have been committed. A restart gives each session a gap, so that it reads the history.
            me.stop();
            return Err(error.into());
        }
    }
    Ok(())
}

async fn here(me: &mut Live<Room>, name: String) -> anyhow::Result<BTreeSet<String>> {
    me.after(&name, 3 * HEARTBEAT, LEAVE, name.clone());
    if me.members.insert(name) {
        me.publish(EVENTS, Event::Members(me.members.clone()));
    }
    Ok(me.members.clone())
}

async fn leave(me: &mut Live<Room>, name: String) -> anyhow::Result<()> {
    me.members.remove(&name);
    me.publish(EVENTS, Event::Members(me.members.clone()));
    Ok(())
}
