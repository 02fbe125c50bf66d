//! Holds the state of one run: its journal, the entries that are not stored yet, and the needs of its branches.

use super::Name;
use super::bodies::Bodies;
use super::journal::Journal;
use super::order::{Order, OutcomePosition};
use crate::worker::category;
use leasehold_core::command::{KIND_BYTES_MAX, REASON_BYTES_MAX, fitted};
use leasehold_core::steps::{EntryKind, NewEntry, StepEntry};
use leasehold_fleet::HandlerOutcome;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::panic::Location;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

/// The source that can end a wait: a `Sleep`, the backoff of an `Error`, the child of a `Spawn`, or a `Message`.
/// The name is that of the step, or the topic.
pub(super) type Source = (EntryKind, Name);

/// The reason why a branch cannot go on.
#[derive(Clone, Debug)]
pub(super) enum Need {
    /// The run's own entry of this name must become durable.
    Write(Name),
    /// The same for a step whose turn has come. No later outcome may overtake it.
    Choice(Name),
    /// One source must end.
    One(Source),
    /// One of these sources must end.
    Any(Arc<[Source]>),
    /// All these children must end. The index is that of the first open one.
    All(Arc<[Source]>, usize),
    /// The step wants to suspend the execution, and must be the only wait.
    Suspension(Name),
    /// An earlier run has given the step up, so it stays pending.
    GivenUp(Name, &'static Location<'static>),
}

impl Need {
    pub fn sources(&self) -> &[Source] {
        match self {
            Self::One(source) => std::slice::from_ref(source),
            Self::Any(sources) => sources,
            Self::All(sources, open) => &sources[*open..],
            Self::Write(_) | Self::Choice(_) | Self::Suspension(_) | Self::GivenUp(..) => &[],
        }
    }

    /// Returns the name whose change wakes the branch. Without one, every change does.
    fn watched(&self) -> Option<Name> {
        match self {
            Self::Write(name) | Self::Choice(name) | Self::One((_, name)) => Some(name.clone()),
            Self::All(sources, open) => Some(sources[*open].1.clone()),
            Self::Any(_) | Self::Suspension(_) | Self::GivenUp(..) => None,
        }
    }
}

/// The way in which a run ends, once its bodies have ended and its entries are stored.
pub(super) enum Stop {
    Report(HandlerOutcome),
    Panic(Box<dyn Any + Send>),
    Misuse(String),
    /// Parks for the uncaught bug of a step. `failed` has the failed steps that the handler has just seen.
    StepBug {
        reason: String,
        failed: Vec<String>,
    },
    Restart(bytes::Bytes),
    /// Gives the task back.
    Leave,
}

/// A reason not to park. Times are those of the worker's monotonic clock.
#[derive(Clone, Copy)]
pub(super) enum Hold {
    Busy,
    Until(Duration),
    /// A step that was given up is awaited, so a timer of the handler may be about to give it up again.
    Timer(Duration),
}

/// A step that the handler has awaited and then dropped.
pub(super) struct Dropped {
    pub name: Name,
    /// The failed step that the handler had just seen, as in `try_join!`.
    pub cause: Option<String>,
}

/// A fallback that the handler has started, and whose marker may still be missing.
pub(super) struct Fallback {
    pub name: Name,
    pub marker: String,
    /// The `seq` of the failure that it follows, or the lowest one that the `gave_up` can have.
    pub after: u64,
}

/// The place of a blocked branch: the name that it watches, and a number.
pub(super) type Ticket = (Option<Name>, u64);

#[derive(Default)]
pub(super) struct State {
    pub journal: Journal,
    /// The `seq` of the last step that an earlier run has stored.
    pub inherited_step: u64,
    /// The steps that were forgotten before this run, and have written no frame in it.
    pub void_labels: Vec<String>,
    /// True if this run wrote the first frames of its attempt, and so must withdraw `void_labels`.
    pub has_opened_stream: bool,
    /// The names that this run has used.
    pub named: HashSet<Name>,
    /// The steps whose futures the handler has created, but not polled.
    pub unstarted: BTreeSet<Name>,
    /// The steps that have queued their choice, and have not returned it yet.
    pub choosing: HashSet<Name>,
    pub queue: VecDeque<NewEntry>,
    /// The final errors that are queued once no body runs. Their place is thus the one at which they are raised.
    ///
    /// No further body starts until they are stored. From then on, their turns come first.
    pub final_errors: Vec<NewEntry>,
    /// The failed steps to forget, once the queue is stored.
    pub forgetting: Option<Vec<String>>,
    /// The outcome of a wait that the failed handler has not reached. It is stored together with that `forget`.
    pub unread_wait: Option<NewEntry>,
    /// True if the engine takes `gave_up`, `close`, adoptions and writes after the end.
    pub has_version_2: bool,
    /// True once a worker has written to the journal, even without entries.
    pub has_journal: bool,
    /// The drawn defaults of an actor's state. They are stored before the first step.
    pub defaults: Option<NewEntry>,
    /// The name and the key of each actor that this run of a method has told.
    pub told: HashSet<(String, String)>,
    /// True if the task or one of its children is a message. Only then can a category mark a rejection.
    pub meets_mailboxes: bool,
    /// True in a method that may wait for the outside while it blocks its mailbox.
    pub holds_key: bool,
    /// True if a test wants the handler to start again after each step.
    pub reruns: bool,
    /// True if no body may start before the next write is answered.
    pub must_write: bool,
    pub order: Order,
    pub holds: BTreeMap<u64, Hold>,
    pub dropped: Vec<Dropped>,
    /// The number of dropped steps whose `gave_up` was queued.
    pub given_up: usize,
    /// The lowest `seq` that the last `gave_up` can have, until the handler starts another step.
    pub dropped_at: Option<u64>,
    /// The `seq` of each `gave_up` that this run has last lifted. That may not be stored yet.
    pub lifted: Vec<u64>,
    /// The name under which this run stores or has found the outcome of each suspension, by its key.
    pub waited: HashMap<String, Name>,
    /// The call that has last begun to wait.
    pub line: Option<&'static Location<'static>>,
    /// The number of queued entries that are sent one by one, to find the one that the engine refuses.
    pub suspects: usize,
    pub bodies: Bodies,
    /// The failed steps that the handler has seen since it last started a step.
    pub failed: Vec<String>,
    /// The fallbacks that the handler has started since the last body began.
    pub fallbacks: Vec<Fallback>,
    /// The names of the fallback markers that this run has queued.
    pub markers: HashSet<String>,
    /// True if the step that needs a suspension may begin it.
    pub may_suspend: bool,
    /// Once this is set, no step returns or begins.
    pub stop: Option<Stop>,
    blocked: BTreeMap<Ticket, (Need, Waker)>,
    /// The number of blocked branches that need a write.
    writers: usize,
    /// The number of blocked branches that need the write of a choice.
    choices: usize,
    /// The number of blocked branches that need a source or a suspension.
    waits: usize,
    numbers: u64,
}

impl State {
    pub fn new(journal: Journal) -> Self {
        Self { has_journal: journal.is_begun, inherited_step: journal.last_step, journal, ..Self::default() }
    }

    /// Ends the run. The first cause counts.
    pub fn stop(&mut self, stop: Stop) {
        self.stop.get_or_insert(stop);
        self.bodies.may_have_stalled = true;
    }

    /// Adds entries to the journal, and wakes the branches that they concern.
    pub fn learn(&mut self, entries: &[StepEntry]) {
        let before = self.journal.length;
        for name in self.journal.extend(entries) {
            self.wake(Some(name));
        }
        if self.journal.length > before {
            self.wake(None);
        }
    }

    /// Returns a number that this run has not used.
    pub const fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub fn begin_body(&mut self) -> u64 {
        let number = self.number();
        self.bodies.begin(number);
        number
    }

    /// Records that the engine has accepted a write.
    pub fn written(&mut self) {
        self.has_journal = true;
        let precedes_bodies = |entry: &NewEntry| {
            entry.kind == EntryKind::GaveUp || (entry.kind == EntryKind::Error && entry.sleep_ms.is_none())
        };
        self.must_write = self.must_write && (self.queue.iter().any(precedes_bodies) || self.has_queued_marker());
    }

    /// Lets the next step of a quiet handler go on. Returns false if nothing can move.
    pub fn advance(&mut self) -> bool {
        if self.stop.is_some() {
            return self.bodies.probe();
        }
        self.give_up();
        let is_alone = self.blocked.is_empty() && self.bodies.is_empty();
        let is_granted = self.order.grant(is_alone, |turn| match turn.place {
            _ if self.choices > 0 => false,
            OutcomePosition::START => !self.must_write && self.final_errors.is_empty(),
            // Raising a failure beside a body could cut that body short.
            _ => !turn.is_failure || self.bodies.is_empty(),
        });
        let awaits_bodies = self.waits > 0 || !self.order.is_empty() || !self.final_errors.is_empty();
        is_granted || awaits_bodies && self.bodies.probe()
    }

    pub fn block(&mut self, need: Need, waker: Waker) -> Ticket {
        let ticket = (need.watched(), self.number());
        *self.count_of(&need) += 1;
        self.blocked.insert(ticket.clone(), (need, waker));
        ticket
    }

    pub fn unblock(&mut self, ticket: &Ticket) -> Option<Waker> {
        let (need, waker) = self.blocked.remove(ticket)?;
        *self.count_of(&need) -= 1;
        Some(waker)
    }

    /// Wakes the branches that watch a name, or those that watch none.
    pub fn wake(&mut self, watched: Option<Name>) {
        let tickets = self.blocked.range((watched.clone(), 0)..=(watched, u64::MAX));
        for ticket in tickets.map(|(ticket, _)| ticket.clone()).collect::<Vec<_>>() {
            self.unblock(&ticket).into_iter().for_each(Waker::wake);
        }
    }

    pub fn needs(&self) -> impl Iterator<Item = &Need> {
        self.blocked.values().map(|(need, _)| need)
    }

    pub fn wakers(&self) -> impl Iterator<Item = &Waker> {
        self.blocked.values().map(|(_, waker)| waker)
    }

    /// Returns true if a branch needs something that this run cannot bring about.
    pub const fn is_waiting(&self) -> bool {
        self.waits > 0 && self.stop.is_none()
    }

    /// Returns true if the run can only wait.
    pub fn is_idle(&self) -> bool {
        self.is_waiting() && self.writers + self.choices == 0 && self.bodies.is_empty() && self.order.is_empty()
    }

    const fn count_of(&mut self, need: &Need) -> &mut usize {
        match need {
            Need::Write(_) => &mut self.writers,
            Need::Choice(_) => &mut self.choices,
            Need::One(_) | Need::Any(_) | Need::All(..) | Need::Suspension(_) | Need::GivenUp(..) => &mut self.waits,
        }
    }
}

/// Returns an `error`, with its texts shortened to the engine's limits.
pub(super) fn error_entry(name: Option<&str>, reason: &str, category: &str) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Error);
    entry.name = name.map(str::to_owned);
    entry.reason = Some(fitted(reason, REASON_BYTES_MAX));
    entry.category = Some(fitted(category, KIND_BYTES_MAX));
    entry
}

/// Returns the final error of a step whose entry cannot be stored.
pub(super) fn refusal_entry(name: &str, reason: &str) -> NewEntry {
    tracing::warn!(step = name, reason, "a step failed because it could not be stored");
    error_entry(Some(name), reason, category::STEP_REFUSED)
}
