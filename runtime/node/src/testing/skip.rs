//! Moves a test node's clock past the periods in which nothing happens. See `docs/design/tooling.md#the-test-clock`.
//!
//! The clock may jump only while the node is *quiescent*: no partition is busy, no timer is due, no handler is running,
//! and no worker is about to claim a task. (`TestNode::settle` waits for this state. It is unrelated to settled
//! executions.) A skip repeats these steps:
//!
//! * Take a snapshot of the node, and wait in real time unless it is quiescent.
//! * Stop if the goal is reached or cannot be reached.
//! * Renew a lease that must survive the jump, or else jump towards the goal.
//!
//! No jump passes the time at which a partition actor next wakes up. So timers fire in order and on time.

use super::clock::SkippingClock;
use super::ending::{Declines, Ending, Endings, store_failed};
use super::snapshot::{Awaited, NodeSnapshot, Nodes};
pub use super::snapshot::{Held, held_leases};
use crate::embed::EngineHandle;
use leasehold_backend::Clock;
use leasehold_contract::{EngineError, EngineResult, Leases, Work};
use leasehold_core::command::RenewLease;
use leasehold_core::ids::{ExecutionId, LaneId, LeaseId, NodeId};
use leasehold_core::record::Holder;
use leasehold_core::steps::NEVER;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The default limit on the timers that a skip passes while it waits for an execution. A schedule would never end.
const TIMERS_MAX: u32 = 1000;

/// If workers with free slots leave ready work unclaimed for this long, they are assumed to be unable to claim it.
const UNCLAIMABLE_AFTER: Duration = Duration::from_millis(200);

/// The pause between two snapshots is an eighth of the time since the last progress, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// The goal of a skip, and the work that it waits for.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Skip {
    /// Skips this duration, counted from the moment at which the node is first quiescent.
    pub by: Option<Duration>,
    /// Skips up to this time.
    pub to: Option<TimestampMs>,
    /// Stops once this execution has finished, and its undos have either run or cannot be made to run by skipping.
    pub until: Option<ExecutionId>,
    /// Stops after this many timers.
    pub timers_max: Option<u32>,
    /// The lanes that have a worker. `None` stands for all.
    pub lanes: Option<Vec<LaneId>>,
    /// The limit on the real time that the call takes.
    pub wait: Duration,
    /// Leases that are not waited for, and are renewed as time passes.
    pub keep: Vec<LeaseId>,
    /// Leases that are not waited for, and expire as time passes.
    pub lapse: Vec<LeaseId>,
    /// Nodes that have crashed. The leases of their workers expire too.
    pub crashed: Vec<NodeId>,
    /// True if the clock does not stop at the timers of live actors.
    pub passes_actor_timers: bool,
}

/// The reason for which a skip has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stop {
    /// The clock has reached the goal, and the node is quiescent.
    Reached,
    /// The execution has ended.
    Ended,
    /// The execution has not ended, and no timer is left.
    Stuck,
    /// The limit on real time has passed.
    Busy,
    /// The limit on timers was reached before the goal.
    Limit,
}

impl Stop {
    /// Returns its name in answers.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Reached => "reached",
            Self::Ended => "ended",
            Self::Stuck => "stuck",
            Self::Busy => "busy",
            Self::Limit => "limit",
        }
    }
}

/// The outcome of a skip.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Skipped {
    /// The reason for which it has stopped.
    pub stop: Stop,
    /// The time of its goal, once that is known.
    pub to: Option<TimestampMs>,
    /// The number of its jumps.
    pub jumps: u32,
    /// All leases that are held.
    pub leases: Vec<Held>,
    /// The lanes whose ready work it was waiting for.
    pub ready: BTreeSet<LaneId>,
    /// The cause and the remedy, for people.
    pub message: String,
}

/// A period in which workers had free slots for all ready work, but claimed none of it.
#[derive(Debug)]
struct Unclaimed {
    /// The versions of the partitions. Any change ends the period.
    versions: Vec<(u64, u64)>,
    since: Instant,
}

/// Moves the clock of one node, or of all nodes of a cluster.
#[derive(Debug)]
pub(super) struct Skipper {
    /// The node that answers questions about executions.
    engine: EngineHandle,
    pub nodes: Nodes,
    clock: Arc<SkippingClock>,
    /// This stays locked from a snapshot to its jump, so that a concurrent skip cannot jump on an outdated snapshot.
    unclaimed: Mutex<Option<Unclaimed>>,
    endings: Endings,
}

/// The progress of one skip.
struct Progress<'a> {
    skip: &'a Skip,
    /// The goal. For `Skip::by`, it is fixed when the node is first quiescent.
    to: Option<TimestampMs>,
    jumps: u32,
    /// The number of jumps that have made a timer due.
    timers: u32,
    declines: Declines,
}

/// The next move of a skip, after it has acted on a snapshot.
enum Next {
    /// Pause in real time, because the node is still working.
    Wait,
    /// Take the next snapshot immediately, because the clock has jumped or a lease was renewed.
    Continue,
    Stop(Stop),
}

impl Skipper {
    pub fn new(engine: EngineHandle, clock: Arc<SkippingClock>) -> Self {
        let nodes = Nodes { engines: vec![engine.clone()], network: None };
        Self { engine, nodes, clock, unclaimed: Mutex::default(), endings: Endings::default() }
    }

    pub async fn skip(&self, skip: &Skip) -> EngineResult<Skipped> {
        if skip.to.or(skip.by.map(|by| self.after(by))).is_some_and(|to| to >= NEVER) {
            let detail = format!(
                "the test clock cannot go past {}; skip less time, and check that the value is in milliseconds",
                Rfc3339(NEVER)
            );
            return Err(EngineError::invalid_input(detail));
        }

        if let Some(id) = skip.until {
            // If the execution is still in the inbox, this call creates it, so that the first snapshot includes it.
            self.engine.wait_terminal(id, Duration::ZERO).await?;
        }

        let mut progress = Progress { skip, to: skip.to, jumps: 0, timers: 0, declines: Declines::default() };
        let began = Instant::now();
        let mut last_progress = began;
        loop {
            let mut unclaimed = self.unclaimed.lock().await;
            let snapshot = self.snapshot(skip).await?;
            let is_quiescent = self.is_quiescent(skip, &snapshot, &mut unclaimed);

            match self.next_move(&mut progress, &snapshot, is_quiescent).await? {
                Next::Stop(stop) => {
                    // A worker that starts before the next call may be able to take the work.
                    *unclaimed = None;
                    return Ok(progress.stopped(stop, snapshot));
                }
                _ if began.elapsed() >= skip.wait => return Ok(progress.stopped(Stop::Busy, snapshot)),
                Next::Continue => last_progress = Instant::now(),
                Next::Wait => {
                    drop(unclaimed);
                    tokio::time::sleep_until(
                        Instant::now() + (last_progress.elapsed() / 8).clamp(PAUSE_MIN, PAUSE_MAX),
                    )
                    .await;
                }
            }
        }
    }

    fn after(&self, time: Duration) -> TimestampMs {
        self.clock.now().plus(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    }

    fn time_to_alarm(&self, snapshot: &NodeSnapshot) -> Duration {
        snapshot.alarm.map_or(Duration::MAX, |at| at.saturating_sub(self.clock.monotonic()))
    }

    /// Takes a snapshot that is idle only if the inbox is empty too.
    async fn snapshot(&self, skip: &Skip) -> EngineResult<NodeSnapshot> {
        let awaited = match skip {
            // A wait for an execution passes over live actors, because one may itself be waiting for that execution.
            Skip { until: Some(_), .. } => Awaited::Sending,
            Skip { passes_actor_timers: true, .. } => Awaited::Methods,
            _ => Awaited::Timers,
        };

        // The inbox comes first, because an entry leaves it in the commit that creates its execution.
        let is_inbox_empty = self.is_inbox_empty().await?;
        let mut snapshot = self.nodes.snapshot(awaited).await;
        snapshot.is_idle &= is_inbox_empty;
        snapshot.ready.retain(|lane| skip.lanes.as_ref().is_none_or(|lanes| lanes.contains(lane)));
        Ok(snapshot)
    }

    /// Waits until every committed transactional submit has become an execution.
    pub async fn empty_inbox(&self) -> EngineResult<()> {
        while !self.is_inbox_empty().await? {
            tokio::time::sleep_until(Instant::now() + PAUSE_MIN).await;
        }
        Ok(())
    }

    /// Returns false if the inbox has an entry, and then tells the node about it.
    async fn is_inbox_empty(&self) -> EngineResult<bool> {
        let env = self.engine.env();
        if !env.outside_writers {
            return Ok(true);
        }
        let entries = env.backend.inbox(None, 1).await.map_err(|error| store_failed(&self.engine, &error))?;
        if !entries.is_empty() {
            self.engine.announce();
        }
        Ok(entries.is_empty())
    }

    fn is_quiescent(&self, skip: &Skip, snapshot: &NodeSnapshot, unclaimed: &mut Option<Unclaimed>) -> bool {
        let is_due = snapshot.timer.is_some_and(|at| at <= self.clock.now())
            || snapshot.alarm.is_some_and(|at| at <= self.clock.monotonic());
        if !snapshot.is_idle || is_due || snapshot.leases.iter().any(|held| skip.waits_for(held)) {
            return false;
        }

        if snapshot.ready.is_empty() {
            return true;
        }

        // Ready work normally means that a handler is about to start. But workers may be unable to claim it, for
        // example because they lack a capability. That shows only when nothing changes although they have free slots.
        if !snapshot.ready.iter().all(|lane| self.nodes.has_free_slot(lane)) {
            return false;
        }
        unclaimed.take_if(|period| period.versions != snapshot.versions);
        let period =
            unclaimed.get_or_insert_with(|| Unclaimed { versions: snapshot.versions.clone(), since: Instant::now() });
        period.since.elapsed() >= UNCLAIMABLE_AFTER
    }

    /// Advances as usual, unless the skip waits for an execution that has finished. Only its undos remain then.
    async fn next_move(
        &self,
        progress: &mut Progress<'_>,
        snapshot: &NodeSnapshot,
        is_quiescent: bool,
    ) -> EngineResult<Next> {
        let Some(id) = progress.skip.until else { return self.advance(progress, snapshot, is_quiescent).await };
        if self.engine.wait_terminal(id, Duration::ZERO).await?.is_none() {
            return self.advance(progress, snapshot, is_quiescent).await;
        }

        match self.endings.of(&self.engine, id).await? {
            Ending::Over => Ok(Next::Stop(Stop::Ended)),
            Ending::HandlerStops => Ok(Next::Wait),
            Ending::Unwinds if is_quiescent && progress.declines.undo_has_no_handler(&self.engine, id).await? => {
                Ok(Next::Stop(Stop::Ended))
            }
            // The execution has its outcome, so undos that cannot finish do not make the skip fail.
            Ending::Unwinds => Ok(match self.advance(progress, snapshot, is_quiescent).await? {
                Next::Stop(_) => Next::Stop(Stop::Ended),
                further => further,
            }),
        }
    }

    /// Waits if the node is not quiescent. Otherwise it stops the skip, renews one lease or moves the clock.
    async fn advance(
        &self,
        progress: &mut Progress<'_>,
        snapshot: &NodeSnapshot,
        is_quiescent: bool,
    ) -> EngineResult<Next> {
        let skip = progress.skip;
        if !is_quiescent {
            if snapshot.is_idle && snapshot.timer.is_some_and(|at| at <= self.clock.now()) {
                // A due timer's alarm is at least a millisecond away, which a frozen clock would never reach.
                self.clock.skip(self.time_to_alarm(snapshot).min(Duration::from_millis(1)));
            }
            return Ok(Next::Wait);
        }

        // Choose the target: the goal if it is a time, and otherwise the next timer or lease expiry.
        progress.to = progress.to.or_else(|| Some(self.after(skip.by?)));
        let (kept, lapsing): (Vec<_>, Vec<_>) =
            snapshot.leases.iter().partition(|held| skip.keep.contains(&held.lease.lease_id));
        let timer = snapshot.timer_of_work.into_iter().chain(lapsing.iter().map(|held| held.promised_until)).min();
        let now = self.clock.now();
        let mut next = match (progress.to, timer) {
            (Some(to), _) if to <= now => return Ok(Next::Stop(Stop::Reached)),
            (Some(to), _) => to,
            _ if skip.until.is_none() => return Ok(Next::Stop(Stop::Reached)),
            (None, None) => return Ok(Next::Stop(Stop::Stuck)),
            (None, Some(timer)) => timer,
        };
        if skip.timers_max.or(progress.to.is_none().then_some(TIMERS_MAX)).is_some_and(|most| progress.timers >= most) {
            return Ok(Next::Stop(Stop::Limit));
        }

        // Stop each jump while a kept lease still has half of its TTL, so that its worker's own renewals succeed. Renew
        // it first if less than three quarters are left, so that each jump covers at least a quarter.
        for held in kept {
            next = next.min(held.promised_until.minus(held.lease.ttl_ms / 2));
            if held.promised_until.since(now) < held.lease.ttl_ms - held.lease.ttl_ms / 4 {
                return self.renew(held).await;
            }
        }

        self.clock.skip(Duration::from_millis(next.since(now)).min(self.time_to_alarm(snapshot)));
        progress.jumps += 1;
        progress.timers += u32::from(timer.is_some_and(|at| at <= self.clock.now()));
        Ok(Next::Continue)
    }

    async fn renew(&self, held: &Held) -> EngineResult<Next> {
        let Held { execution_id, attempt_index, ref lease, .. } = *held;
        let renew = RenewLease { execution_id, attempt_index, fence: lease.fence().into(), lease_ttl_ms: lease.ttl_ms };
        match self.engine.renew_lease(renew).await {
            Ok(_) => Ok(Next::Continue),
            // The lease has ended since the snapshot.
            Err(EngineError::State { .. } | EngineError::Contention { .. }) => Ok(Next::Wait),
            Err(error) => Err(error),
        }
    }
}

impl Skip {
    /// Returns true if the clock must not jump while this lease is held.
    fn waits_for(&self, held: &Held) -> bool {
        let has_crashed = matches!(held.lease.holder, Holder::Node(node) if self.crashed.contains(&node));
        !has_crashed && !self.keep.contains(&held.lease.lease_id) && !self.lapse.contains(&held.lease.lease_id)
    }
}

impl Progress<'_> {
    /// Builds the outcome, with a message that names what the skip was waiting for.
    fn stopped(self, stop: Stop, snapshot: NodeSnapshot) -> Skipped {
        let ready = if stop == Stop::Busy { snapshot.ready } else { BTreeSet::new() };
        let running = snapshot.leases.iter().find(|held| self.skip.waits_for(held));
        let message = match (stop, running, ready.first()) {
            (Stop::Reached, ..) => "everything that was due has run".to_owned(),
            (Stop::Ended, ..) => "the execution has finished".to_owned(),
            (Stop::Stuck, ..) => {
                "skipping time cannot finish the execution; provide the message, the approval or the worker that \
                 it waits for"
                    .to_owned()
            }
            (Stop::Limit, ..) => format!(
                "gave up after {} timers; stop any schedule or endless loop, or advance by a fixed duration",
                self.timers
            ),
            (Stop::Busy, Some(held), _) => format!(
                "worker {} is still running {}, and time cannot be skipped while a handler runs; let the handler \
                 return, or make it wait in a step",
                held.lease.worker_id, held.execution_id
            ),
            (Stop::Busy, None, Some(lane)) => format!("no worker has claimed the work in lane {lane}; start one"),
            (Stop::Busy, None, None) => match &snapshot.busy_actor {
                Some(actor) => format!(
                    "the live actor {actor} is still busy, and the clock stops at each of its timers; let its method \
                     return, or skip less"
                ),
                None => "timed out in real time while skipping; allow more time, or skip less".to_owned(),
            },
        };
        Skipped { stop, to: self.to, jumps: self.jumps, leases: snapshot.leases, ready, message }
    }
}
