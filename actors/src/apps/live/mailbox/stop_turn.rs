//! Bounds the stop hooks that run at once, so that a move of many actors does not overwhelm the system they save to.
//!
//! A live actor's stop hook runs only while it has a *turn*, which is a permit of its kind's semaphore. The wait for a
//! turn does not count toward the hook's time limit.
//!
//! A hook gives up its turn while it calls another actor. That actor may be unable to start until another stop hook has
//! run, so keeping the turn could cause a deadlock.

use super::Mailbox;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use leasehold_backend::Clock;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// The turn of a key's stop hook. It is empty while no hook runs.
#[derive(Default)]
pub(in crate::apps::live) struct StopTurn(Mutex<Option<Box<State>>>);

#[derive(Default)]
struct State {
    permit: Option<OwnedSemaphorePermit>,
    /// The hook's unfinished calls to other actors.
    calls: u32,
    /// The time that it has waited to get its turn back, without the current wait.
    waited: Duration,
    waiting_since: Option<Duration>,
}

impl StopTurn {
    /// Waits for the first turn of a hook.
    pub async fn take(mailbox: &Mailbox) {
        let permit = mailbox.kind.stop_turns.clone().acquire_owned().await.ok();
        *mailbox.stop_turn.0.lock() = Some(Box::new(State { permit, ..State::default() }));
    }

    pub fn end(&self) {
        *self.0.lock() = None;
    }

    /// Returns the time that the hook has waited to get its turn back.
    pub fn waited(&self, now: Duration) -> Duration {
        let waited = |state: &State| state.waited + now.saturating_sub(state.waiting_since.unwrap_or(now));
        self.0.lock().as_deref().map_or(Duration::ZERO, waited)
    }

    /// Waits until the hook has used `limit`.
    pub async fn used_up(&self, clock: &dyn Clock, limit: Duration) {
        let began = clock.monotonic();
        loop {
            let now = clock.monotonic();
            let left = (began + limit + self.waited(now)).saturating_sub(now);
            if left.is_zero() {
                return;
            }
            clock.sleep(left.max(LOOK_EVERY)).await;
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.0.lock().as_deref_mut().map(change)
    }
}

/// A stop hook's call to another actor. If it is dropped before [`Self::end`], the hook continues without a turn.
pub(in crate::apps::live) struct Away<'a> {
    clock: &'a dyn Clock,
    mailbox: &'a Mailbox,
}

impl<'a> Away<'a> {
    /// Gives up the turn. Returns `None` if no stop hook runs.
    pub fn begin(engine: &'a EngineHandle, mailbox: &'a Mailbox) -> Option<Self> {
        mailbox.stop_turn.change(|state| {
            state.calls += 1;
            state.permit = None;
        })?;
        Some(Self { clock: &*engine.env.clock, mailbox })
    }

    /// Waits for a new turn, if this was the hook's last unfinished call.
    pub async fn end(self) {
        let turn = &self.mailbox.stop_turn;
        if turn.change(|state| state.calls) != Some(1) {
            return;
        }

        turn.change(|state| state.waiting_since = Some(self.clock.monotonic()));
        let permit = self.mailbox.kind.stop_turns.clone().acquire_owned().await.ok();
        // Another call may have begun meanwhile.
        turn.change(|state| state.permit = permit.filter(|_| state.calls == 1));
    }
}

impl Drop for Away<'_> {
    fn drop(&mut self) {
        self.mailbox.stop_turn.change(|state| {
            state.calls -= 1;
            if let Some(since) = state.waiting_since.take() {
                state.waited += self.clock.monotonic().saturating_sub(since);
            }
        });
    }
}
