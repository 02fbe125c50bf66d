//! The one table of cells that are omitted, or that need more than default settings.

use super::cell::{Cell, Event, TaskOption, Work, name};
use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    Omit,
    AddRetries,
}

/// An empty list matches every value of its dimension.
struct Exception {
    events: &'static [Event],
    works: &'static [Work],
    options: &'static [TaskOption],
    treatment: Treatment,
    reason: &'static str,
}

const EXCEPTIONS: &[Exception] = &[
    Exception {
        events: &[],
        works: &[Work::Actor],
        options: &[TaskOption::Ordered, TaskOption::Group],
        treatment: Treatment::Omit,
        reason: "The API rejects both on a message: an actor has its own order, and serves more than one group.",
    },
    Exception {
        events: &[],
        works: &[Work::Scheduled],
        options: &[TaskOption::Ordered],
        treatment: Treatment::Omit,
        reason: "The API rejects an ordered key in a schedule.",
    },
    Exception {
        events: &[Event::RolloutNewMessage],
        works: &[Work::Plain, Work::FailsOnCancel, Work::ReturnsOnCancel, Work::Actor],
        options: &[],
        treatment: Treatment::Omit,
        reason: "A handler without steps cannot receive a message. A new argument for an actor is a new payload.",
    },
    Exception {
        events: &[Event::RolloutNewPayload],
        works: &[],
        options: &[],
        treatment: Treatment::AddRetries,
        reason: "A payload that an old worker cannot decode uses a retry, so a task without retries fails.",
    },
    Exception {
        events: &[
            Event::KillReplacedEarly,
            Event::KillReplacedLate,
            Event::NeighbourCrashes,
            Event::NeighbourBlocks,
            Event::RolloutNewKind,
            Event::RolloutNewPayload,
            Event::ServerRestart,
            Event::ServerOutage,
            Event::ThrottledByNode,
            Event::ThrottledByProxy,
        ],
        works: &[Work::ReturnsOnCancel],
        options: &[],
        treatment: Treatment::Omit,
        reason: "These events cancel no live handler, so the cell would repeat that of fails_on_cancel.",
    },
];

impl Exception {
    fn covers(&self, cell: Cell) -> bool {
        (self.events.is_empty() || self.events.contains(&cell.event))
            && (self.works.is_empty() || self.works.contains(&cell.work))
            && (self.options.is_empty() || self.options.contains(&cell.option))
    }
}

pub fn applies(treatment: Treatment, cell: Cell) -> bool {
    EXCEPTIONS.iter().any(|exception| exception.treatment == treatment && exception.covers(cell))
}

pub fn omits(cell: Cell) -> bool {
    applies(Treatment::Omit, cell)
}

pub fn print() {
    println!("\nExceptions:");
    for Exception { events, works, options, treatment, reason } in EXCEPTIONS {
        println!("{}/{}/{}: {treatment:?}\n    {reason}", pattern(events), pattern(works), pattern(options));
    }
}

fn pattern(values: &[impl ValueEnum]) -> String {
    if values.is_empty() { "*".to_owned() } else { values.iter().map(name).collect::<Vec<_>>().join(",") }
}
