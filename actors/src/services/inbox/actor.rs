//! Turns the entries that applications insert into the store's inbox into executions, with one actor per node.
//!
//! ```text
//!  announce, watch ──▶ hint ─┐
//!  every 1.5 s ──▶ tick ─────┴─▶ sweep: page by page until an empty one
//!                                  │ per partition
//!                                  ▼
//!                                Router ──▶ admit, with the entry's deletion
//! ```
//!
//! # Model
//!
//! A *sweep* reads the whole inbox, and sends each entry to its partition, which *admits* it by creating the execution.
//! Each sweep starts at the beginning, because a low entry number may become visible after a higher one. It skips
//! partitions that this node does not serve. It also skips entries in flight, and those answered while the page was
//! being read.
//!
//! Entries for one mailbox keep their order, and so do those that replace or debounce under one idempotency key. The
//! [`Sequencer`] lets only one entry of each such key be in flight.
//!
//! # Bounds
//!
//! Reading pauses at [`IN_FLIGHT_MAX`] entries in flight. One partition may have [`PARTITION_MAX`], so that a
//! stalled partition cannot block the others. The router's permits also apply. An entry without a permit
//! stays in the inbox.
//!
//! # Authority
//!
//! The partition decides each entry, and deletes it in the commit that creates the execution. Losing this
//! actor's state therefore loses no entry.
//!
//! # Failures
//!
//! The next sweep retries transient failures. Permanent store errors are retried with growing pauses and
//! logged each time. The `admit` command refuses an entry that can never become an execution, and records an
//! event.

use super::sequencer::{Item, Sequencer};
use crate::env::Env;
use crate::supervision::{Role, Task, Tasks};
use crate::write::router::Router;
use leasehold_backend::{Hints, InboxEntry, StoreResult};
use leasehold_contract::EngineResult;
use leasehold_core::command::{Admit, AdmitOutcome, CreateOutcome, Operation, Reply};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The most entries that have been sent to their partitions and await a response.
pub const IN_FLIGHT_MAX: usize = 1024;

/// The most entries in flight to one partition.
pub const PARTITION_MAX: usize = 256;

/// The most entries in one read.
const PAGE: usize = 256;

/// The time within which an entry must be found even if its writer does not announce it.
const FOUND_WITHIN: Duration = Duration::from_secs(2);

/// The longest pause before an entry that failed with a permanent error is retried.
const POSTPONE_MAX: Duration = Duration::from_mins(1);

/// A message to the inbox actor.
pub enum InboxMsg {
    /// Something new may be in the inbox.
    Hint,
    /// The periodic timer has fired.
    Tick,
    /// A read of the inbox has finished.
    Page(StoreResult<Vec<InboxEntry>>),
    /// Partitions have responded. Each item has the entry's number, its execution and the response.
    Settled(Vec<(i64, ExecutionId, EngineResult<Reply>)>),
}

impl std::fmt::Debug for InboxMsg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InboxMsg")
    }
}

/// The actor.
pub struct InboxActor;

/// The start arguments of the inbox actor.
pub struct InboxArgs {
    /// The store, time and options.
    pub env: Arc<Env>,
    /// Sends entries to their partitions.
    pub router: Router,
    /// The store's notifications about outside writers.
    pub hints: Hints,
}

/// The stage of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// No sweep is running.
    Resting,
    /// A page is being read.
    Reading,
    /// Reading is paused, because too many entries are in flight.
    Full,
}

/// The backoff of an entry that failed with a permanent error.
#[derive(Clone, Copy)]
struct RefusedEntry {
    /// The monotonic time of the next try.
    until: Duration,
    /// The length of the current pause.
    by: Duration,
}

/// The state of the actor.
pub struct InboxState {
    env: Arc<Env>,
    router: Router,
    myself: ActorRef<InboxMsg>,
    stage: Stage,
    /// The number of the last entry that this sweep has read.
    after: Option<i64>,
    /// True if a hint or tick arrived during this sweep.
    sweep_again: bool,
    /// True if this sweep has skipped entries because their partition had too many in flight.
    skipped_for_room: bool,
    /// The partition of each entry in flight, by the entry's number. It includes those that wait in the sequencer.
    in_flight: BTreeMap<i64, Partition>,
    /// The entries that got their response while a page was being read. That page may still contain them.
    answered_during_read: BTreeSet<i64>,
    postponed: BTreeMap<i64, RefusedEntry>,
    sequencer: Sequencer,
    tick_timer: Option<Task>,
    tasks: Tasks,
}

impl Actor for InboxActor {
    type Msg = InboxMsg;
    type State = InboxState;
    type Arguments = InboxArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        args: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        let tasks = Tasks::of(myself.get_cell(), &args.env.tree, None);
        tasks.spawn(Role::Intake, listen(args.env.announcements.hints(), args.hints, myself.clone()));
        let mut state = InboxState {
            env: args.env,
            router: args.router,
            myself,
            stage: Stage::Resting,
            after: None,
            sweep_again: false,
            skipped_for_room: false,
            in_flight: BTreeMap::new(),
            answered_during_read: BTreeSet::new(),
            postponed: BTreeMap::new(),
            sequencer: Sequencer::default(),
            tick_timer: None,
            tasks,
        };
        // No sweep starts yet. The node sends a hint once it serves partitions.
        state.rest();
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        state.handle(message);
        Ok(())
    }
}

/// Forwards the hints from this process (`announced`) and from the store (`told`) to the actor.
async fn listen(mut announced: Hints, mut told: Hints, actor: ActorRef<InboxMsg>) {
    loop {
        tokio::select! {
            biased;
            () = announced.next() => {}
            () = told.next() => {}
        }
        if actor.cast(InboxMsg::Hint).is_err() {
            return;
        }
    }
}

impl InboxState {
    fn handle(&mut self, message: InboxMsg) {
        match message {
            InboxMsg::Hint | InboxMsg::Tick if self.stage == Stage::Resting => self.begin(),
            InboxMsg::Hint | InboxMsg::Tick => self.sweep_again = true,
            InboxMsg::Page(Ok(entries)) => self.page(entries),
            InboxMsg::Page(Err(error)) => {
                self.env.store_health.note(&error);
                self.answered_during_read.clear();
                self.rest();
            }
            InboxMsg::Settled(answers) => self.on_responses(answers),
        }
    }

    /// Begins a sweep.
    fn begin(&mut self) {
        self.tick_timer = None;
        self.after = None;
        self.sweep_again = false;
        self.skipped_for_room = false;
        self.sequencer.begin_sweep();
        self.read();
    }

    /// Waits for a hint or the next tick.
    fn rest(&mut self) {
        self.stage = Stage::Resting;
        // A cluster's heartbeats give a hint whenever the inbox has entries, so frequent ones replace the timer.
        let is_covered = self.env.cluster.is_some() && self.env.options.heartbeat_every <= FOUND_WITHIN;
        if !self.env.options.automatic || is_covered {
            return;
        }
        let sleep = self.env.clock.sleep(self.env.options.inbox_sweep_every);
        let myself = self.myself.clone();
        let task = self.tasks.hold(Role::Intake, async move {
            sleep.await;
            if myself.cast(InboxMsg::Tick).is_err() {
                tracing::debug!("the inbox timer fired after the inbox actor had stopped");
            }
        });
        self.tick_timer = Some(task);
    }

    fn read(&mut self) {
        self.stage = Stage::Reading;
        let env = self.env.clone();
        let myself = self.myself.clone();
        let after = self.after;
        self.tasks.spawn(Role::Intake, async move {
            let page = env.tasks.guard(Role::Intake, env.backend.inbox(after, PAGE)).await;
            if myself.cast(InboxMsg::Page(page)).is_err() {
                tracing::debug!("an inbox page arrived after the inbox actor had stopped");
            }
        });
    }

    /// Sends a page's entries and continues the sweep. An empty page ends it.
    fn page(&mut self, entries: Vec<InboxEntry>) {
        let Some(last) = entries.last() else {
            self.answered_during_read.clear();
            if self.sweep_again || self.sequencer.awaits_sweep() {
                self.begin();
            } else {
                self.rest();
            }
            return;
        };

        let is_first_page = self.after.replace(last.number).is_none();
        self.send(entries, is_first_page);
        self.answered_during_read.clear();
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            self.stage = Stage::Full;
        } else {
            self.read();
        }
    }

    /// Sends the entries that may go now, grouped by partition. The others stay in the inbox for a later sweep.
    fn send(&mut self, entries: Vec<InboxEntry>, is_first_page: bool) {
        let mut groups: BTreeMap<Partition, Vec<Item>> = BTreeMap::new();
        for InboxEntry { number, execution, create } in entries {
            if self.in_flight.contains_key(&number) || self.answered_during_read.contains(&number) {
                continue;
            }
            let partition = execution.home();
            let item = (execution, Admit::new(number, execution, &create));
            // A message beyond the first page may have overtaken one that committed late, so it waits for the next
            // sweep. An entry also stays if an earlier one with its key does, or if it cannot be sent now.
            let is_early =
                !is_first_page && self.router.routes().get(partition).is_some() && self.sequencer.is_early(&item);
            if is_early || self.sequencer.must_stay(&item) || !self.can_send(number, execution) {
                self.sequencer.leave(&item);
                continue;
            }

            self.in_flight.insert(number, partition);
            if let Some(item) = self.sequencer.enter(item) {
                groups.entry(partition).or_default().push(item);
            }
        }
        for group in groups.into_values() {
            self.submit(group);
        }
    }

    /// Returns false if the entry is postponed, or its partition is on another node or has too many entries in flight.
    fn can_send(&mut self, number: i64, id: ExecutionId) -> bool {
        let partition = id.home();
        let now = self.env.clock.monotonic();
        if self.postponed.get(&number).is_some_and(|postponed| now < postponed.until) {
            return false;
        }
        if partition.index >= self.router.flow_count() {
            // The row was written by hand, and names a partition that does not exist.
            self.postpone(number, id, &EngineError::execution_not_found());
            return false;
        }
        if self.router.routes().get(partition).is_none() {
            return false;
        }
        let has_room = self.in_flight.values().filter(|other| **other == partition).count() < PARTITION_MAX;
        self.skipped_for_room |= !has_room;
        has_room
    }

    /// Submits entries of one partition together.
    fn submit(&self, group: Vec<Item>) {
        let router = self.router.clone();
        let myself = self.myself.clone();
        self.tasks.spawn(Role::Intake, async move {
            let names: Vec<_> = group.iter().map(|(id, admit)| (admit.number(), *id)).collect();
            let commands = group.into_iter().map(|(_, admit)| (admit.into_command(), false)).collect();
            let replies = router.submit_bulk(commands).await;
            let answers = names.into_iter().zip(replies).map(|((number, id), reply)| (number, id, reply)).collect();
            if myself.cast(InboxMsg::Settled(answers)).is_err() {
                tracing::debug!("inbox entries were processed after the inbox actor had stopped");
            }
        });
    }

    /// Records the partitions' responses, and sends the entries that were waiting behind them.
    fn on_responses(&mut self, answers: Vec<(i64, ExecutionId, EngineResult<Reply>)>) {
        let mut has_freed_room = false;
        let mut successors = Vec::new();
        for (number, id, reply) in answers {
            self.in_flight.remove(&number);
            if self.stage == Stage::Reading {
                self.answered_during_read.insert(number);
            }
            let error = match reply {
                Ok(reply) => {
                    let next = self.sequencer.succeed(number);
                    // If the key's next entry takes this one's place, no room was freed. Otherwise every entry of a
                    // long queue would start a new sweep, which could send only one more.
                    has_freed_room |= next.is_none();
                    successors.extend(next);
                    self.postponed.remove(&number);
                    log_outcome(number, id, reply);
                    continue;
                }
                Err(error) => error,
            };

            // The later entries with the same key stay in the inbox too, to keep their order.
            for (_, admit) in self.sequencer.fail(number) {
                self.in_flight.remove(&admit.number());
            }
            if error.is_retryable() {
                tracing::debug!(number, execution = %id, %error, "an inbox entry will be retried later");
            } else {
                self.postpone(number, id, &error);
            }
        }

        if !successors.is_empty() {
            self.submit(successors);
        }
        match self.stage {
            Stage::Full if self.in_flight.len() <= IN_FLIGHT_MAX / 2 => self.read(),
            // If only failures came back, an immediate sweep would retry them in a tight loop.
            Stage::Resting if self.skipped_for_room && has_freed_room => self.begin(),
            _ => {}
        }
    }

    /// Delays an entry's next try, and doubles the delay each time. The number of remembered entries is bounded.
    fn postpone(&mut self, number: i64, id: ExecutionId, error: &EngineError) {
        tracing::error!(number, execution = %id, %error, "the store rejected an inbox entry; it will be retried");
        let last = self.postponed.get(&number).map(|postponed| postponed.by);
        let by = last.map_or(self.env.options.inbox_sweep_every, |last| (last * 2).min(POSTPONE_MAX));
        if last.is_some() || self.postponed.len() < IN_FLIGHT_MAX {
            self.postponed.insert(number, RefusedEntry { until: self.env.clock.monotonic() + by, by });
        }
    }
}

/// Logs an entry that did not create an execution, because it was a duplicate or was rejected.
fn log_outcome(number: i64, id: ExecutionId, reply: Reply) {
    match Admit::outcome(reply) {
        Ok(AdmitOutcome::Admitted(CreateOutcome::Created { .. })) => {}
        Ok(AdmitOutcome::Admitted(CreateOutcome::Duplicate { execution_id })) => {
            tracing::info!(
                number,
                execution = %id,
                stands_for = %execution_id,
                "an inbox entry was a duplicate submission, so no new execution was created"
            );
        }
        Ok(AdmitOutcome::Refused { error }) => {
            tracing::warn!(
                number,
                execution = %id,
                %error,
                "a submission in the inbox was rejected; it will not run, so fix the cause and submit it again"
            );
        }
        Err(other) => tracing::error!(
            number,
            execution = %id,
            ?other,
            "unexpected reply type for an inbox entry; please report this bug"
        ),
    }
}
