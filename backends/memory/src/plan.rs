//! Decides which calls to the memory store fail, and how.
//!
//! A test can script the fault of a particular call, and a simulation draws faults from seeded randomness. Before each
//! call, the store asks the plan through one of the methods `on_*`.

use crate::fault::{CallFault, CommitFault, Crash, CrashPoint, Damage, HeartbeatFault, LateAfter, Rates};
use leasehold_backend::{Batch, Entropy, Part};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKey;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use tokio::sync::Notify;

/// Decides which calls fail, and how. Clones share the same plan.
///
/// Each kind of call has a queue of scripted faults. When that is empty, the [random](Self::random) rates apply, if any
/// are set. A new plan lets everything succeed.
#[derive(Clone, Default)]
pub struct FaultPlan {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Wakes a test that waits for a crash.
    crashed: Notify,
}

#[derive(Default)]
struct State {
    /// The scripted faults of the next commits. `None` lets one pass.
    commits: VecDeque<Option<CommitFault>>,
    heartbeats: VecDeque<HeartbeatFault>,
    reads: VecDeque<CallFault>,
    ownership: VecDeque<CallFault>,
    /// The executions whose changes make a commit fail.
    poisoned: BTreeSet<ExecutionId>,
    /// The event log or the attempts that cannot be read.
    damage: Option<Damage>,
    /// The record that cannot be loaded.
    unloadable: Option<RecordKey>,
    /// The rates of random faults, and their source of randomness.
    chance: Option<(Rates, Arc<dyn Entropy>)>,
    /// The crashes that the test has not taken yet.
    crashes: VecDeque<Crash>,
    /// The calls that pass before one panics.
    calls_before_panic: Option<u64>,
    /// True if the store reports that it is full.
    full: bool,
    /// True if batches that add work fail, although the store does not report that it is full.
    no_room: bool,
    /// The number of injected faults, by name.
    injected: BTreeMap<&'static str, u64>,
}

impl fmt::Debug for FaultPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultPlan").field("injected", &self.injected()).finish_non_exhaustive()
    }
}

impl FaultPlan {
    /// A plan in which nothing goes wrong yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Scripts a fault for the next commit that has none scripted yet.
    pub fn next_commit(&self, fault: CommitFault) {
        self.with(|state| state.commits.push_back(Some(fault)));
    }

    /// Lets this many commits pass before the next scripted fault.
    pub fn pass_commits(&self, count: usize) {
        self.with(|state| state.commits.extend((0..count).map(|_| None)));
    }

    /// Scripts a fault for the next heartbeat.
    pub fn next_heartbeat(&self, fault: HeartbeatFault) {
        self.with(|state| state.heartbeats.push_back(fault));
    }

    /// Scripts a fault for the next load or scan.
    pub fn next_read(&self, fault: CallFault) {
        self.with(|state| state.reads.push_back(fault));
    }

    /// Scripts a fault for the next call about nodes or ownership.
    pub fn next_ownership(&self, fault: CallFault) {
        self.with(|state| state.ownership.push_back(fault));
    }

    /// Lets this many calls of any kind pass, and makes the next one panic before it reaches the store.
    pub fn panic_after(&self, calls: u64) {
        self.with(|state| state.calls_before_panic = Some(calls));
    }

    /// Counts a call, and panics if it is the one that [`Self::panic_after`] has chosen.
    pub(crate) fn panic_if_due(&self) {
        let is_due = self.with(|state| {
            let is_due = state.calls_before_panic == Some(0);
            state.calls_before_panic = state.calls_before_panic.and_then(|calls| calls.checked_sub(1));
            state.count(is_due.then_some("store_panic"));
            is_due
        });
        assert!(!is_due, "an injected panic");
    }

    /// Fails every batch that changes this execution, as a store does with a row that it cannot write.
    pub fn poison(&self, execution: ExecutionId) {
        self.with(|state| state.poisoned.insert(execution));
    }

    /// Lets a poisoned execution be written again.
    pub fn cure(&self, execution: ExecutionId) {
        self.with(|state| state.poisoned.remove(&execution));
    }

    /// Makes the given records unreadable. `None` repairs them.
    pub fn corrupt(&self, damage: Option<Damage>) {
        self.with(|state| state.damage = damage);
    }

    /// Makes each load of a record fail as corrupt.
    pub fn corrupt_record(&self, key: RecordKey) {
        self.with(|state| state.unloadable = Some(key));
    }

    /// Fails if one of these records cannot be loaded.
    pub(crate) fn check_load(&self, keys: &[RecordKey]) -> Result<(), EngineError> {
        self.fail_if(|state| state.unloadable.as_ref().is_some_and(|key| keys.contains(key)))
    }

    /// Fails if these records are unreadable.
    pub(crate) fn check(&self, read: Damage) -> Result<(), EngineError> {
        self.fail_if(|state| state.damage == Some(read))
    }

    fn fail_if(&self, is_damaged: impl FnOnce(&mut State) -> bool) -> Result<(), EngineError> {
        if self.with(is_damaged) {
            return Err(EngineError::corruption("memory", "record", "an injected fault"));
        }
        Ok(())
    }

    /// Sets whether the store reports that it is full.
    pub fn full(&self, full: bool) {
        self.with(|state| state.full = full);
    }

    /// Sets whether batches that add work fail for lack of space. Unlike with [`Self::full`], the engine finds out only
    /// from the failure.
    pub fn no_room(&self, no_room: bool) {
        self.with(|state| state.no_room = no_room);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.with(|state| state.full)
    }

    /// Injects random faults into the calls that have no scripted one.
    pub fn random(&self, rates: Rates, entropy: Arc<dyn Entropy>) {
        self.with(|state| state.chance = Some((rates, entropy)));
    }

    /// Cancels all planned faults, so that a run can finish. The counts remain, and late commits still arrive.
    pub fn calm(&self) {
        self.with(|state| {
            *state = State {
                crashes: std::mem::take(&mut state.crashes),
                injected: std::mem::take(&mut state.injected),
                ..State::default()
            };
        });
    }

    /// Returns the number of injected faults by kind.
    pub fn injected(&self) -> BTreeMap<&'static str, u64> {
        self.with(|state| state.injected.clone())
    }

    /// A node that crashed and was not yet reported.
    pub fn take_crash(&self) -> Option<Crash> {
        self.with(|state| state.crashes.pop_front())
    }

    /// Waits for a node to crash.
    pub async fn crashed(&self) -> Crash {
        loop {
            if let Some(crash) = self.take_crash() {
                return crash;
            }
            // A crash between the check and this wait is not missed, because `notify_one` stores a permit.
            self.shared.crashed.notified().await;
        }
    }

    fn with<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.shared.state.lock())
    }

    /// Records that an injected fault has crashed a node, and wakes the test.
    pub(crate) fn report(&self, crash: Crash) {
        self.with(|state| state.crashes.push_back(crash));
        self.shared.crashed.notify_one();
    }

    /// Returns the fault for this commit. A poisoned execution or a lack of room comes first, and uses up no scripted
    /// fault.
    pub(crate) fn on_commit(&self, batch: &Batch) -> Option<CommitFault> {
        self.with(|state| {
            let fault = if state.poisons(batch) {
                Some(CommitFault::Permanent)
            } else if state.no_room && batch.parts.iter().any(Part::grows) {
                Some(CommitFault::Full)
            } else {
                state.commits.pop_front().unwrap_or_else(|| state.chance_of_commit())
            };
            state.count(fault.map(CommitFault::name));
            fault
        })
    }

    pub(crate) fn on_heartbeat(&self) -> Option<HeartbeatFault> {
        self.with(|state| {
            let fault = state.heartbeats.pop_front().or_else(|| {
                let mut dice = Dice::of(state.chance.as_ref())?;
                let rates = dice.rates;
                if dice.hits(rates.heartbeat_lost) {
                    Some(HeartbeatFault::Lost)
                } else {
                    dice.hits(rates.heartbeat_busy).then_some(HeartbeatFault::Busy)
                }
            });
            state.count(fault.map(HeartbeatFault::name));
            fault
        })
    }

    pub(crate) fn on_read(&self) -> Option<CallFault> {
        self.with(|state| {
            let fault = state.reads.pop_front().or_else(|| {
                let mut dice = Dice::of(state.chance.as_ref())?;
                let rates = dice.rates;
                if dice.hits(rates.read_busy) {
                    Some(CallFault::Busy)
                } else {
                    dice.hits(rates.read_delay).then(|| CallFault::Delay(dice.delay_ms()))
                }
            });
            state.count(fault.map(|fault| match fault {
                CallFault::Busy => "read_busy",
                CallFault::Lost => "read_lost",
                CallFault::Delay(_) => "read_delay",
            }));
            fault
        })
    }

    pub(crate) fn on_ownership(&self) -> Option<CallFault> {
        self.with(|state| {
            let fault = state.ownership.pop_front().or_else(|| {
                let mut dice = Dice::of(state.chance.as_ref())?;
                let rates = dice.rates;
                if dice.hits(rates.ownership_busy) {
                    Some(CallFault::Busy)
                } else {
                    dice.hits(rates.ownership_lost).then_some(CallFault::Lost)
                }
            });
            state.count(fault.map(|fault| match fault {
                CallFault::Busy => "ownership_busy",
                CallFault::Lost => "ownership_lost",
                CallFault::Delay(_) => "ownership_delay",
            }));
            fault
        })
    }
}

impl State {
    /// Counts an injected fault, if there is one.
    fn count(&mut self, name: Option<&'static str>) {
        if let Some(name) = name {
            *self.injected.entry(name).or_default() += 1;
        }
    }

    /// Returns true if the batch changes a poisoned execution.
    fn poisons(&self, batch: &Batch) -> bool {
        let poisoned = |partition: Partition, key: &RecordKey| match key {
            RecordKey::Execution(id) => self.poisoned.contains(&ExecutionId::from_parts(partition.index, *id)),
            _ => false,
        };
        batch.parts.iter().any(|part| {
            let partition = part.expected.partition;
            part.changes.changes.iter().any(|change| poisoned(partition, &change.key))
        })
    }

    /// Draws the random fault of a commit, if it gets one.
    fn chance_of_commit(&self) -> Option<CommitFault> {
        let mut dice = Dice::of(self.chance.as_ref())?;
        let rates = dice.rates;
        if dice.hits(rates.commit_busy) {
            return Some(CommitFault::Busy);
        }
        if dice.hits(rates.commit_lost) {
            return Some(CommitFault::Lost);
        }
        if dice.hits(rates.commit_late) {
            let after = if dice.coin() {
                LateAfter::Calls(dice.up_to(u64::from(rates.late_calls_max)) as u32)
            } else {
                LateAfter::Ms(dice.delay_ms())
            };
            return Some(CommitFault::Late(after));
        }
        if dice.hits(rates.commit_delay) {
            let ms = dice.delay_ms();
            return Some(if dice.coin() { CommitFault::DelayBefore(ms) } else { CommitFault::DelayAfter(ms) });
        }
        dice.hits(rates.commit_crash)
            .then(|| CommitFault::Crash(if dice.coin() { CrashPoint::BeforeCommit } else { CrashPoint::AfterCommit }))
    }
}

/// One random number, tested against several rates in turn. Each rate gets its own share of the range from 0 to 1.
struct Dice<'a> {
    rates: Rates,
    entropy: &'a dyn Entropy,
    /// The random number, minus the rates that were tested so far.
    left: f64,
}

impl<'a> Dice<'a> {
    fn of(chance: Option<&'a (Rates, Arc<dyn Entropy>)>) -> Option<Self> {
        chance.map(|(rates, entropy)| Self { rates: *rates, entropy: entropy.as_ref(), left: entropy.unit() })
    }

    /// Returns true if the random number lies in this rate's share. The caller must stop at the first hit.
    fn hits(&mut self, rate: f64) -> bool {
        self.left -= rate;
        self.left < 0.0
    }

    fn coin(&self) -> bool {
        self.entropy.next_u64() & 1 == 0
    }

    fn up_to(&self, most: u64) -> u64 {
        self.entropy.next_u64() % most.saturating_add(1)
    }

    fn delay_ms(&self) -> u64 {
        self.up_to(self.rates.delay_ms_max)
    }
}
