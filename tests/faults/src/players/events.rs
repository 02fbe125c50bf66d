//! The events that node processes print, one line each, so that a kill loses none.

use crate::Fallible;
use crate::report::line;
use crate::rig::time;
use serde::{Deserialize, Serialize};

/// Separates events from the lines of a node's log.
const PREFIX: &str = "event ";

/// A move, and the count that it has given its player.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Moved {
    pub player: u64,
    pub id: u64,
    pub count: u64,
}

/// One of the three ways in which a move leaves its player.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Observer {
    Caller,
    Subscriber,
    Witness,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    Ready,
    /// An instance of a player has started.
    Started,
    Sent {
        player: u64,
        id: u64,
    },
    /// A player has made a move in memory. `previous` is the id of its move before, or 0.
    Ran {
        player: u64,
        id: u64,
        previous: u64,
        boost: u64,
    },
    Seen(Observer, Moved),
    Failed {
        id: u64,
        may_have_run: bool,
        error: String,
    },
    /// A graceful shutdown has ended, without dropping a message or failing a stop hook.
    Stopped,
}

/// An event, with the number of its node and its time of day.
#[derive(Clone, Debug)]
pub struct Entry {
    pub node: usize,
    pub at_ms: i64,
    pub event: Event,
}

impl Event {
    pub fn print(self) {
        let json = serde_json::to_string(&(time::wall().0, self)).expect("an event has only numbers and text");
        line(&format!("{PREFIX}{json}"));
    }
}

/// Returns the events in some complete lines of a node's output.
pub fn parse(node: usize, lines: &str) -> impl Iterator<Item = Fallible<Entry>> {
    lines.lines().filter_map(|line| line.strip_prefix(PREFIX)).map(move |json| {
        let (at_ms, event) = serde_json::from_str(json).map_err(|error| format!("{error} in the event {json}"))?;
        Ok(Entry { node, at_ms, event })
    })
}
