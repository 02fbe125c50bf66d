//! The errands of a program: messages and follow-ups that nobody waits for, as data and as a driver's lines.
//!
//! An errand begins with a call to the outside, does its deeds, and then leaves its name: a method in its actor's state,
//! and a task as the call `end`. Each name and each key begins with the prefix of its program.

pub(crate) mod draw;
mod judge;
mod limits;

pub use judge::{Evidence, judge};
pub(crate) use judge::{Report, Visit};
pub(crate) use limits::kinds as kinds_of_sizes;

use super::program::UNDONE;
use serde::Deserialize;
use serde_json::{Value, json};

/// The attempt timeout of an errand that outlasts it.
pub const TIMEOUT_MS: u64 = 700;

/// The first call of an errand.
pub const START: &str = "start";

/// The steps between which `now` chooses.
pub const ARMS: [&str; 2] = ["even", "odd"];

/// The call after the deeds of an errand with a mishap.
pub const LATE: &str = "late";

/// The name of a step that only has a size.
const STEP: &str = "step";

/// The last call of a task.
pub const END: &str = "end";

/// The kinds of errands and their events that each run must meet, beside those of the sizes.
#[rustfmt::skip]
pub(crate) const KINDS: [&str; 12] = [
    "told method", "ordered task", "method's ask", "method's tell", "reminder", "period", "branch on now",
    "detached chain", "deadlock", "outlasted timeout", "message without its lease", "retried message",
];

/// One message or task.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Errand {
    /// No other errand of its program has it.
    pub name: String,
    /// The way in which it is sent.
    pub way: Way,
    /// The key of its mailbox. It is empty for a plain task.
    pub key: String,
    /// True if it only leaves its name, in a pure method.
    pub is_pure: bool,
    /// True if it begins with a step that `now` chooses.
    pub reads_now: bool,
    /// Its work.
    pub deeds: Vec<Deed>,
    /// The fault that it meets once.
    pub mishap: Option<Mishap>,
    /// The bytes that the driver adds to its argument.
    pub pad: usize,
    /// True if it passes a limit, so that it cannot succeed.
    pub is_too_large: bool,
}

/// The way in which an errand is sent.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// A client tells an actor.
    #[default]
    Tell,
    /// A client submits it with `ordered_by`.
    Ordered,
    /// A client submits it.
    Task,
    /// A method asks an actor, with an undo.
    Ask,
    /// A method tells an actor.
    Post,
    /// A method sets a reminder.
    Reminder,
    /// A method sets a reminder with a period, which this errand forgets.
    Period,
}

/// A part of an errand.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deed {
    /// Sends another errand.
    Send(Errand),
    /// Runs pages, each of which starts the next as its child.
    Chain {
        /// Their number. The first is the errand itself.
        pages: usize,
        /// True if no page waits for the next.
        is_detached: bool,
        /// The bytes that the driver adds to each child's payload.
        #[serde(default)]
        pad: usize,
    },
    /// A step with these further members.
    Step(Value),
    /// A line of the driver that makes no call.
    Line(Value),
}

/// A fault of an errand's first try.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Mishap {
    /// Its last call fails transiently.
    Fails,
    /// A call lasts longer than the attempt's timeout.
    Outlasts,
    /// Its lease is revoked during a call.
    LosesLease,
}

impl Way {
    /// Returns true if its errand has no actor.
    pub const fn is_task(self) -> bool {
        matches!(self, Self::Ordered | Self::Task)
    }
}

impl Errand {
    /// Returns the errands that it sends itself.
    pub(crate) fn sent(&self) -> impl Iterator<Item = &Self> {
        self.deeds.iter().filter_map(|deed| if let Deed::Send(errand) = deed { Some(errand) } else { None })
    }

    pub(crate) fn asks(&self) -> bool {
        self.sent().any(|errand| errand.way == Way::Ask)
    }

    pub(crate) const fn method(&self) -> &'static str {
        if self.is_pure { "pure" } else { "stepped" }
    }

    /// Returns its payload.
    pub(crate) fn lines(&self, prefix: &str) -> Vec<Value> {
        let effect = |call: &str| format!("{prefix}:{}:{call}", self.name);
        let mut lines = Vec::new();
        if self.reads_now {
            let arms = ARMS.map(|arm| json!([{"run": arm, "effect": effect(arm)}]));
            lines.push(json!({"by_now": effect(START), "then": arms}));
        } else if !self.is_pure {
            lines.push(json!({"effect": effect(START)}));
        }
        lines.extend(self.deeds.iter().map(|deed| match deed {
            Deed::Send(errand) => errand.sending(prefix),
            Deed::Chain { pages, is_detached, pad } => {
                json!({"chain": effect(""), "pages": pages, "detached": is_detached, "pad_bytes": pad})
            }
            Deed::Step(line) => {
                let mut line = line.clone();
                line["run"] = STEP.into();
                line["effect"] = effect(STEP).into();
                line
            }
            Deed::Line(line) => line.clone(),
        }));
        if let Some(mishap) = self.mishap {
            lines.push(json!({"effect": effect(LATE), "fails": u8::from(mishap == Mishap::Fails)}));
        }
        lines.push(if self.way.is_task() { json!({"effect": effect(END)}) } else { json!({"push": self.name}) });
        match self.way {
            Way::Ask => lines.push(json!({"back": [{"push": format!("{}{UNDONE}", self.name)}]})),
            Way::Period => lines.push(json!({"forget": self.name})),
            // The values of its lines may be too large for a result.
            Way::Task => lines.push(json!({"return": 0})),
            Way::Tell | Way::Ordered | Way::Post | Way::Reminder => {}
        }
        lines
    }

    /// Returns the line with which a method sends it.
    fn sending(&self, prefix: &str) -> Value {
        let key = format!("{prefix}:{}", self.key);
        let mut line = match self.way {
            Way::Ask => json!({"ask": self.name, "key": key, "undo": true}),
            Way::Post => json!({"post": key, "pad_bytes": self.pad}),
            Way::Reminder => json!({"remind": self.name, "after_ms": 20}),
            Way::Period => json!({"remind": self.name, "every_ms": 1000}),
            Way::Tell | Way::Ordered | Way::Task => unreachable!("a client sends it"),
        };
        line["method"] = self.method().into();
        line["do"] = self.lines(prefix).into();
        line
    }
}

/// Returns these errands and all that they send, at any depth.
pub(crate) fn all(errands: &[Errand]) -> Vec<&Errand> {
    let mut found: Vec<_> = errands.iter().collect();
    let mut next = 0;
    while let Some(&errand) = found.get(next) {
        found.extend(errand.sent());
        next += 1;
    }
    found
}
