//! The three dimensions of the matrix.

use crate::runner::process::Language;
use clap::ValueEnum;
use std::fmt;

/// A driver's sample has one in this many cells.
const SAMPLE_STRIDE: usize = 16;

/// The routine event that the work goes through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Event {
    StopWithinGrace,
    StopAfterGrace,
    KillReplacedEarly,
    KillReplacedLate,
    NeighbourCrashes,
    NeighbourBlocks,
    RolloutNewKind,
    RolloutNewPayload,
    RolloutNewMessage,
    ServerRestart,
    ServerOutage,
    ThrottledByNode,
    ThrottledByProxy,
    CancelAndResubmit,
}

/// The healthy work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Work {
    Plain,
    FailsOnCancel,
    ReturnsOnCancel,
    Workflow,
    Actor,
    Scheduled,
}

/// The option with which the work is submitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum TaskOption {
    None,
    Timeout,
    Retries,
    StartWithin,
    Quota,
    Ordered,
    Group,
    AfterFailure,
}

#[derive(Clone, Copy, Debug)]
pub struct Cell {
    pub event: Event,
    pub work: Work,
    pub option: TaskOption,
}

impl Cell {
    /// Returns all combinations. The event changes fastest, so that cells that mostly wait run beside busy ones.
    pub fn all() -> impl Iterator<Item = Self> {
        Work::value_variants().iter().flat_map(|&work| {
            TaskOption::value_variants()
                .iter()
                .flat_map(move |&option| Event::value_variants().iter().map(move |&event| Self { event, work, option }))
        })
    }

    /// Picks diagonals, so each driver gets every event, kind of work and option, in its own combinations.
    pub const fn is_in_sample(self, language: Language) -> bool {
        (self.event as usize + self.work as usize + 5 * self.option as usize + 7 * language as usize)
            .is_multiple_of(SAMPLE_STRIDE)
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", name(&self.event), name(&self.work), name(&self.option))
    }
}

/// Returns a value of a dimension as the name of a cell spells it.
pub fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("no value is skipped").get_name().to_owned()
}
