//! Tells the test kit whether a node's live actors have work now, so that its clock can skip the time when they have none.

use super::mailbox::{Mailbox, Status};
use crate::engine::EngineHandle;
use std::time::Duration;

/// The longest skip of the clock while a message waits for its receiver's partition to get an owner.
const RETRY_STEP: Duration = Duration::from_millis(100);

/// The work and the timers of the live actors on a test node.
#[derive(Clone, Debug, Default)]
pub struct Outlook {
    /// The name of an actor that has work now.
    pub busy: Option<String>,
    /// True if a write or a message from an outbox is under way.
    pub is_sending: bool,
    /// The monotonic time of the next timer, retry or idle stop.
    pub next_timer: Option<Duration>,
    /// True if the node has registered no such actors.
    pub is_unused: bool,
}

/// Returns the outlook of a test node, whose clock skips idle time.
pub fn outlook(engine: &EngineHandle) -> Outlook {
    let activity = &engine.node.kinds.activity;
    let is_starting = activity.lock().unstarted_singletons() > 0;
    let mailboxes = activity.lock().mailboxes();

    // This text stands in for the name of an actor that must always run and has not started yet.
    let busy = is_starting.then(|| "that always runs".to_owned());
    let mut outlook = Outlook { busy, is_unused: activity.lock().kinds.is_empty(), ..Outlook::default() };
    for mailbox in &mailboxes {
        outlook.add(engine, mailbox);
    }
    outlook
}

impl Outlook {
    /// Adds the work and the timers of one actor.
    fn add(&mut self, engine: &EngineHandle, mailbox: &Mailbox) {
        let now = engine.env.clock.monotonic();
        let is_later = |timer: Option<Duration>| timer.is_none_or(|at| at > now);
        // A running method first commits its state, and then its outbox sends its messages. Reading the three in that
        // same order ensures that work which advances meanwhile is not missed.
        let (is_running, timer) = mailbox.inspect(|status, queued| match *status {
            Status::Held | Status::Paused => (false, None),
            Status::Waiting(timer) if queued == 0 && is_later(timer) => (false, timer),
            _ => (true, None),
        });
        self.add_timer(timer);

        let mut is_sending = mailbox.commits().is_some_and(|commits| commits.is_writing());
        for to in mailbox.outbox.addresses() {
            let partition = to.partition(engine);
            let has_owner =
                engine.router.routes().get(partition).is_some() || engine.router.peer_of(partition).is_some();
            is_sending |= has_owner;
            self.add_timer((!has_owner).then_some(now + RETRY_STEP));
        }

        self.is_sending |= is_sending;
        if is_running || is_sending {
            self.busy = Some(mailbox.target.to_string());
        }
    }

    /// Keeps the earlier of `timer` and the next timer so far.
    fn add_timer(&mut self, timer: Option<Duration>) {
        self.next_timer = self.next_timer.into_iter().chain(timer).min();
    }
}
