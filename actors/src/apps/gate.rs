//! Lets a move stop the keyed actors of one ownership term, and delay their next start and their new tells.
//!
//! Actors stop in rounds. A stop hook may need another actor, and if it calls from a spawned task or through another
//! node, its message looks like any other. So a round delays messages only for a limited time, and the actors that
//! they start stop in the next round. The gate closes when a round leaves nothing behind.

use leasehold_backend::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The most rounds that run only for queued tells. An actor that keeps telling itself always has one.
const TELL_ROUNDS_MAX: u32 = 2;
/// The longest wait of a tell, in delays of the round. A stopping actor needs that time to empty its mailbox.
const TELL_DELAYS_MAX: u32 = 3;

/// The kind and the key of an actor.
pub(crate) type Name = (Arc<str>, Arc<str>);

#[derive(Default)]
pub(crate) struct Gate {
    /// Mirrors `State::pauses`, so that an ask takes no lock.
    is_paused: AtomicBool,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    /// The live actors, each with the token that asks it to stop.
    actors: BTreeMap<Name, CancellationToken>,
    queued: BTreeMap<(Queued, Name), usize>,
    pauses: usize,
    stage: Stage,
    tell_rounds: u32,
    skips_mailboxes: bool,
}

/// The messages that a move must know of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Queued {
    Tell,
    UrgentAsk,
}

#[derive(Default)]
enum Stage {
    #[default]
    Open,
    Stopping(Round),
    Closed,
}

struct Round {
    began: Duration,
    delay: Duration,
    /// The actors that have yet to run their mailbox and stop.
    due: BTreeSet<Name>,
    stopped_at: BTreeMap<Name, Duration>,
}

impl Round {
    /// Counts from the actor's own stop, so that equally slow hooks all finish in one round.
    fn opens_at(&self, name: &Name) -> Duration {
        *self.stopped_at.get(name).unwrap_or(&self.began) + self.delay
    }
}

impl Gate {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Returns true if a stopping actor must leave its queued messages to the next owner.
    pub fn skips_mailboxes(&self) -> bool {
        self.lock().skips_mailboxes
    }

    /// Waits until the gate is open, or until `opens_at` during a round. Then calls `admit` under the same lock.
    async fn pass<T>(
        &self,
        clock: &dyn Clock,
        mut opens_at: impl FnMut(&State, &Round) -> Duration,
        admit: impl FnOnce(&mut State) -> T,
    ) -> T {
        loop {
            let changed = self.changed.notified();
            let timer = {
                let mut state = self.lock();
                match &state.stage {
                    Stage::Open => return admit(&mut state),
                    Stage::Stopping(round) => match opens_at(&state, round) {
                        time if time <= clock.monotonic() => return admit(&mut state),
                        time => clock.sleep_until(time),
                    },
                    Stage::Closed => Box::pin(std::future::pending()),
                }
            };
            tokio::select! {
                biased;
                () = changed => {}
                () = timer => {}
            }
        }
    }

    /// Waits until an actor may start.
    pub async fn admit_actor<'a>(&'a self, clock: &'a dyn Clock, name: Name) -> LiveActor<'a> {
        let opens_at = |state: &State, round: &Round| {
            let is_awaited = round.due.contains(&name) || state.queued.contains_key(&(Queued::UrgentAsk, name.clone()));
            if is_awaited { Duration::ZERO } else { round.opens_at(&name) }
        };
        let admit = |state: &mut State| {
            let stop = CancellationToken::new();
            if matches!(&state.stage, Stage::Stopping(round) if round.due.contains(&name)) {
                stop.cancel();
            }
            state.actors.insert(name.clone(), stop.clone());
            stop
        };
        let stop = self.pass(clock, opens_at, admit).await;
        LiveActor { gate: self, clock, name, stop }
    }

    /// Waits until a tell may enter its mailbox.
    pub async fn admit_tell(self: &Arc<Self>, clock: &dyn Clock, name: Name, is_urgent: bool) -> Ticket {
        let mut arrived_at = None;
        let opens_at = |_: &State, round: &Round| {
            let latest = *arrived_at.get_or_insert_with(|| clock.monotonic()) + round.delay * TELL_DELAYS_MAX;
            if is_urgent {
                Duration::ZERO
            } else if round.due.contains(&name) {
                latest
            } else {
                round.opens_at(&name).min(latest)
            }
        };
        self.pass(clock, opens_at, |state| self.ticket(state, (Queued::Tell, name.clone()))).await
    }

    /// Lets an actor start without a delay, because a move is waiting for its reply.
    pub fn admit_urgent_ask(self: &Arc<Self>, name: Name) -> Ticket {
        let ticket = self.ticket(&mut self.lock(), (Queued::UrgentAsk, name));
        self.changed.notify_waiters();
        ticket
    }

    fn ticket(self: &Arc<Self>, state: &mut State, entry: (Queued, Name)) -> Ticket {
        *state.queued.entry(entry.clone()).or_default() += 1;
        Ticket { gate: self.clone(), entry }
    }

    /// Begins a pause, or joins the current one.
    pub fn pause(self: &Arc<Self>) -> Pause {
        let mut state = self.lock();
        state.pauses += 1;
        self.is_paused.store(true, Ordering::Relaxed);
        Pause { gate: self.clone(), is_first: state.pauses == 1 }
    }

    fn mark_done(&self, round: &mut Round, name: &Name) {
        if round.due.remove(name) && round.due.is_empty() {
            self.changed.notify_waiters();
        }
    }
}

/// Counts an actor as live, from before its start hook until after its stop hook.
pub(crate) struct LiveActor<'a> {
    gate: &'a Gate,
    clock: &'a dyn Clock,
    name: Name,
    /// Asks the actor to run the messages that are queued now, and then to stop.
    pub stop: CancellationToken,
}

impl Drop for LiveActor<'_> {
    fn drop(&mut self) {
        let mut state = self.gate.lock();
        state.actors.remove(&self.name);
        if let Stage::Stopping(round) = &mut state.stage {
            round.stopped_at.insert(self.name.clone(), self.clock.monotonic());
            self.gate.mark_done(round, &self.name);
        }
    }
}

/// Counts a message as queued.
pub(crate) struct Ticket {
    gate: Arc<Gate>,
    entry: (Queued, Name),
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let state = &mut *self.gate.lock();
        let count = state.queued.get_mut(&self.entry).expect("each ticket is counted");
        *count -= 1;
        if *count > 0 {
            return;
        }
        state.queued.remove(&self.entry);

        // A tell that a limit has rejected starts no actor.
        if let (Queued::Tell, name) = &self.entry
            && let Stage::Stopping(round) = &mut state.stage
            && !state.actors.contains_key(name)
        {
            self.gate.mark_done(round, name);
        }
    }
}

/// The gate opens again when its last pause is dropped.
pub(crate) struct Pause {
    gate: Arc<Gate>,
    pub is_first: bool,
}

impl Pause {
    pub fn skip_mailboxes(&self) {
        self.gate.lock().skips_mailboxes = true;
    }

    /// Asks all actors to stop. If none has work left, closes the gate instead and returns false.
    pub fn begin_round(&self, now: Duration, delay: Duration) -> bool {
        let mut state = self.gate.lock();
        let mut due: BTreeSet<_> = state.actors.keys().cloned().collect();
        state.tell_rounds += u32::from(due.is_empty());
        if state.tell_rounds <= TELL_ROUNDS_MAX && !state.skips_mailboxes {
            due.extend(state.queued.keys().filter(|(queued, _)| *queued == Queued::Tell).map(|(_, name)| name.clone()));
        }

        let has_work = !due.is_empty();
        let round = Round { began: now, delay, due, stopped_at: BTreeMap::new() };
        state.stage = if has_work { Stage::Stopping(round) } else { Stage::Closed };
        state.actors.values().for_each(CancellationToken::cancel);
        self.gate.changed.notify_waiters();
        has_work
    }

    pub async fn round_ended(&self) {
        self.until(|stage| matches!(stage, Stage::Stopping(round) if round.due.is_empty())).await;
    }

    pub async fn closed(&self) {
        self.until(|stage| matches!(stage, Stage::Closed)).await;
    }

    async fn until(&self, condition: fn(&Stage) -> bool) {
        loop {
            let changed = self.gate.changed.notified();
            if condition(&self.gate.lock().stage) {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        let mut state = self.gate.lock();
        state.pauses -= 1;
        if state.pauses == 0 {
            state.stage = Stage::Open;
            state.tell_rounds = 0;
            state.skips_mailboxes = false;
            self.gate.is_paused.store(false, Ordering::Relaxed);
            self.gate.changed.notify_waiters();
        }
    }
}
