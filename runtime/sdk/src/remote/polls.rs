//! Decides how many tasks each poll of a remote worker asks the server for. `server.rs` sends the polls.
//!
//! The fleet grants a *credit* for each task that it can accept, and a poll asks for one task for each credit that it
//! takes. Most credits stand for a free slot. A fleet with short handlers also gets prefetch credits ([`Ahead`]), for
//! tasks that wait in the worker until a slot is free. A poll uses those only during a *backlog*, when the server has
//! more tasks ready than the last poll asked for.

use leasehold_contract::CREDITS_MAX;
use leasehold_fleet::{Ahead, Intake};
use leasehold_macros::async_impl;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// A worker with at least this many credits splits them between two polls.
const SPLIT_FROM: u32 = 64;

/// The work that a poll expects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expected {
    /// No backlog, so the poll waits for work. It carries no prefetch credits, which would only keep it open.
    Nothing,
    /// A backlog, but the poll asks only for tasks that have a free slot.
    ForSlots,
    /// The last poll filled its free slots, but not its prefetch credits, so the next task may be one that cannot be
    /// prefetched. The poll waits for a free slot, and then also asks for a prefetch.
    SlotFirst,
    /// A backlog, for which the poll may use prefetch credits too.
    Backlog,
}

/// The credits of one poll.
#[derive(Clone, Copy)]
pub(super) struct Asked {
    pub credits: u32,
    /// The number of credits that have no free slot.
    pub prefetch: u32,
}

impl Asked {
    /// Returns what the next poll expects after this one has received `count` tasks.
    pub const fn next_expected(self, count: u32) -> Expected {
        if count == self.credits {
            Expected::Backlog
        } else if count >= self.credits - self.prefetch {
            Expected::SlotFirst
        } else {
            Expected::Nothing
        }
    }
}

/// The credits that no open poll carries.
#[derive(Default)]
struct Credits {
    /// All credits, including those for prefetching.
    count: u32,
    /// The number of prefetch credits, and whether the fleet wants them used now.
    ahead: Ahead,
    /// The highest count so far without prefetch credits, which estimates the worker's size.
    size: u32,
}

impl Credits {
    /// Returns the number of credits that stand for a free slot.
    const fn for_slots(&self) -> u32 {
        self.count.saturating_sub(self.ahead.count)
    }

    /// Returns the number of credits that a poll with this expectation may carry.
    const fn usable(&self, expected: Expected) -> u32 {
        match expected {
            Expected::Backlog if self.ahead.is_wanted => self.count,
            Expected::SlotFirst if self.ahead.is_wanted && self.for_slots() > 0 => self.count,
            _ => self.for_slots(),
        }
    }

    /// Returns the most credits of each of two polls, or `None` for a small worker.
    fn half(&self) -> Option<u32> {
        let size = self.size + if self.ahead.is_wanted { self.ahead.count } else { 0 };
        (size >= SPLIT_FROM).then(|| size.div_ceil(2))
    }
}

/// The credits of one *intake*, the background task that polls for a fleet.
#[derive(Default)]
pub(super) struct Polls {
    credits: Mutex<Credits>,
    /// Wakes the polls that wait for credits.
    granted: Notify,
    /// Wakes the second loop of polls, which a large worker runs only during a backlog.
    pub backlog: Notify,
    /// Cancelled when no further poll may be sent.
    pub closed: CancellationToken,
    /// Cancelled when the last poll has ended.
    pub ended: CancellationToken,
}

impl Polls {
    /// Returns true if the worker is large enough for two polls.
    pub fn splits(&self) -> bool {
        self.credits.lock().half().is_some()
    }

    /// Takes the credits for one poll. It waits for the first credit, and then yields until the count stops changing,
    /// so that handlers which end together share a poll.
    pub async fn take(&self, expected: Expected) -> Asked {
        let mut seen = 0;
        loop {
            let granted = self.granted.notified();
            let usable = {
                let mut credits = self.credits.lock();
                let usable = credits.usable(expected);
                if usable > 0 && usable == seen {
                    // During a backlog, a large worker leaves half of its credits to its other poll.
                    let share = credits.half().filter(|_| expected != Expected::Nothing).unwrap_or(usable);
                    let taken = usable.min(share).min(CREDITS_MAX);
                    let prefetch = taken.saturating_sub(credits.for_slots());
                    credits.count -= taken;
                    return Asked { credits: taken, prefetch };
                }
                usable
            };
            seen = usable;
            if usable == 0 { granted.await } else { tokio::task::yield_now().await }
        }
    }

    /// Adds credits, and wakes the polls that wait for them.
    fn add(&self, count: u32, ahead: Option<Ahead>) {
        let mut credits = self.credits.lock();
        credits.count += count;
        credits.ahead = ahead.unwrap_or(credits.ahead);
        credits.size = credits.size.max(credits.for_slots());
        drop(credits);
        self.granted.notify_waiters();
    }
}

#[async_impl]
impl Intake for Polls {
    fn grant(&self, credits: u32) {
        self.add(credits, None);
    }

    fn grant_ahead(&self, credits: u32, ahead: Ahead) {
        self.add(credits, Some(ahead));
    }

    fn close(&self) {
        self.closed.cancel();
    }

    async fn flushed(&self) {
        self.ended.cancelled().await;
    }
}
