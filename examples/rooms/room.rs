//! A room is a live actor. Its last lines are stored, and the list of its members is only in memory.

use leasehold::{EngineError, HookError, Live, LiveActor, LiveContext, Method, Node, Stored, Topic};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Each session says `HERE` this often. A member who misses three heartbeats has left.
pub const HEARTBEAT: Duration = Duration::from_secs(5);

/// Stored state is one value of limited size, so a room forgets its older lines.
const LINES_KEPT: usize = 200;

pub const SAY: Method<Room, NewLine> = Method::new("say");
pub const LINES_AFTER: Method<Room, u64, Vec<Line>> = Method::new("lines_after");
pub const HERE: Method<Room, String, BTreeSet<String>> = Method::new("here");
const LEAVE: Method<Room, String> = Method::new("leave");
pub const EVENTS: Topic<Room, Event> = Topic::new("events");

#[derive(Serialize, Deserialize)]
pub struct NewLine {
    /// The browser chooses it, so that it can send the line again.
    pub id: String,
    pub name: String,
    pub text: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Line {
    pub number: u64,
    id: String,
    name: String,
    text: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Line(Line),
    Members(BTreeSet<String>),
}

#[derive(Default, Serialize, Deserialize)]
struct History {
    lines: VecDeque<Line>,
}

pub struct Room {
    history: Stored<History>,
    members: BTreeSet<String>,
}

impl LiveActor for Room {
    const NAME: &str = "room";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        tracing::info!("opened a room");
        Ok(Self { history: context.stored().await?, members: BTreeSet::new() })
    }
}

pub fn register(node: &Node) -> Result<(), EngineError> {
    let room = node.live_actor::<Room>().method(SAY, say).method(LINES_AFTER, lines_after);
    room.method(HERE, here).method(LEAVE, leave).start()
}

/// Numbers, stores and publishes a line. A line that is sent again is ignored.
async fn say(me: &mut Live<Room>, NewLine { id, name, text }: NewLine) -> anyhow::Result<()> {
    if me.history.lines.iter().any(|line| line.id == id) {
        return Ok(());
    }

    let number = me.history.lines.back().map_or(1, |last| last.number + 1);
    let line = Line { number, id, name, text };
    me.history.update(|history| {
        if history.lines.len() == LINES_KEPT {
            history.lines.pop_front();
        }
        history.lines.push_back(line.clone());
    })?;
    // Subscribers get the line only once it is stored.
    me.publish(EVENTS, Event::Line(line));
    Ok(())
}

async fn lines_after(me: &mut Live<Room>, number: u64) -> anyhow::Result<Vec<Line>> {
    Ok(me.history.lines.iter().filter(|line| line.number > number).cloned().collect())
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
