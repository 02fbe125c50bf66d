//! Tracks the branches of a handler that are blocked in a step, and what each of them needs.
//!
//! A *branch* is one of the futures that a handler awaits at the same time. The [driver](super::driver), which polls
//! the handler, uses the needs to wake only the branches that a new journal entry concerns, and to decide whether and
//! until when the run can park.

use super::Name;
use leasehold_core::steps::EntryKind;
use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::Arc;
use std::task::Waker;

/// The source that can end a wait: a `Sleep`, the backoff of an `Error`, the child of a `Spawn`, or a `Message`.
/// The name is that of the step, or the topic.
pub(super) type Source = (EntryKind, Name);

/// The reason why a branch cannot go on.
#[derive(Clone, Debug)]
pub(super) enum Need {
    /// The run's own entry of this name must become durable.
    Write(Name),
    /// The choice (the result of `receive` or `first`) of this name must become durable. Its position among the
    /// outcomes is already fixed, so no later outcome may overtake it.
    Choice(Name),
    /// One source must end.
    One(Source),
    /// One of these sources must end.
    Any(Arc<[Source]>),
    /// All these children must end. Those before `first_open` already have.
    All { children: Arc<[Source]>, first_open: usize },
    /// The step wants to suspend the execution, and must be the only wait.
    Suspension(Name),
    /// An earlier run has dropped the step, so it stays pending. The source line is for the error if nothing else can
    /// move.
    GivenUp(Name, &'static Location<'static>),
}

impl Need {
    /// Returns the sources that the branch still waits for.
    pub fn sources(&self) -> &[Source] {
        match self {
            Self::One(source) => std::slice::from_ref(source),
            Self::Any(sources) => sources,
            Self::All { children, first_open } => &children[*first_open..],
            Self::Write(_) | Self::Choice(_) | Self::Suspension(_) | Self::GivenUp(..) => &[],
        }
    }

    /// Returns the name whose change wakes the branch. Without one, every change does.
    fn watched(&self) -> Option<Name> {
        match self {
            Self::Write(name) | Self::Choice(name) | Self::One((_, name)) => Some(name.clone()),
            Self::All { children, first_open } => Some(children[*first_open].1.clone()),
            Self::Any(_) | Self::Suspension(_) | Self::GivenUp(..) => None,
        }
    }
}

/// Identifies a blocked branch. Tickets sort by the watched name, so one range holds all branches that it wakes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    watched: Option<Name>,
    number: u64,
}

/// The blocked branches of a run.
#[derive(Default)]
pub(super) struct Waiters {
    blocked: BTreeMap<Ticket, (Need, Waker)>,
    last_number: u64,
    /// The number of branches that need a write.
    writers: usize,
    /// The number of branches that need the write of a choice.
    choices: usize,
    /// The number of branches that need something from outside the run: a source or a suspension.
    waits: usize,
    /// The source line of the call that blocked last, for warnings.
    last_line: Option<&'static Location<'static>>,
    /// True from the driver's permission to suspend until the waiting step takes it.
    may_suspend: bool,
}

impl Waiters {
    pub fn block(&mut self, need: Need, waker: Waker, line: &'static Location<'static>) -> Ticket {
        self.last_number += 1;
        self.last_line = Some(line);
        *self.count_of(&need) += 1;

        let ticket = Ticket { watched: need.watched(), number: self.last_number };
        self.blocked.insert(ticket.clone(), (need, waker));
        ticket
    }

    pub fn unblock(&mut self, ticket: &Ticket) -> Option<Waker> {
        let (need, waker) = self.blocked.remove(ticket)?;
        *self.count_of(&need) -= 1;
        Some(waker)
    }

    /// Wakes the branches that watch a name. `None` wakes those that watch the whole journal.
    pub fn wake(&mut self, watched: Option<Name>) {
        let first = Ticket { watched: watched.clone(), number: 0 };
        let last = Ticket { watched, number: u64::MAX };
        for ticket in self.blocked.range(first..=last).map(|(ticket, _)| ticket.clone()).collect::<Vec<_>>() {
            self.unblock(&ticket).into_iter().for_each(Waker::wake);
        }
    }

    /// Lets the step that needs a suspension begin it.
    pub fn allow_suspension(&mut self) {
        self.may_suspend = true;
        self.wake(None);
    }

    /// Returns true once for each [`Self::allow_suspension`].
    pub fn take_suspension(&mut self) -> bool {
        std::mem::take(&mut self.may_suspend)
    }

    pub fn needs(&self) -> impl Iterator<Item = &Need> {
        self.blocked.values().map(|(need, _)| need)
    }

    pub fn wakers(&self) -> impl Iterator<Item = &Waker> {
        self.blocked.values().map(|(_, waker)| waker)
    }

    pub fn is_empty(&self) -> bool {
        self.blocked.is_empty()
    }

    /// Returns true if a branch needs something from outside the run.
    pub const fn has_waits(&self) -> bool {
        self.waits > 0
    }

    /// Returns true if a branch needs one of the run's own entries to become durable.
    pub const fn has_writers(&self) -> bool {
        self.writers + self.choices > 0
    }

    pub const fn is_storing_choice(&self) -> bool {
        self.choices > 0
    }

    pub const fn last_line(&self) -> Option<&'static Location<'static>> {
        self.last_line
    }

    /// Returns the counter that includes the branches with this need.
    const fn count_of(&mut self, need: &Need) -> &mut usize {
        match need {
            Need::Write(_) => &mut self.writers,
            Need::Choice(_) => &mut self.choices,
            Need::One(_) | Need::Any(_) | Need::All { .. } | Need::Suspension(_) | Need::GivenUp(..) => &mut self.waits,
        }
    }
}
