//! Keeps an idle actor's instance in its mailbox, where an asker can borrow it to run a pure method (`pure.rs`).
//!
//! ```text
//!        the task has nothing to do         an asker arrives
//!  Kept ───────────────────────────▶ Offered ───────────────▶ Borrowed
//!   ▲  ◀─────────────────────────────   ▲  ◀─────────────────    │
//!   │        the task wakes up          the method has returned  │ ... and the task is needed
//!   └──────────────────────────────── Returned ◀─────────────────┘
//! ```

use super::{CallName, Mailbox, Status};
use crate::apps::live::envelope::Receipt;
use crate::apps::live::instance::Instance;
use crate::apps::live::payload::Message;
use std::mem;
use std::time::Duration;

/// An instance outside its task, with what the task must learn when it takes the instance back.
pub(in crate::apps::live) struct Loan {
    pub instance: Box<dyn Instance>,
    /// The end of the last call that an asker has run, if any.
    pub called_at: Option<Duration>,
    /// The text of a panic in such a call, and the way to its asker.
    pub panic: Option<Box<(String, Receipt)>>,
}

#[derive(Default)]
pub(super) enum Lending {
    /// The task has the instance, or there is none.
    #[default]
    Kept,
    Offered(Loan),
    /// An asker has it. `is_wanted` is true if the task waits for it.
    Borrowed {
        is_wanted: bool,
    },
    /// It waits for the task, and no asker may take it.
    Returned(Loan),
}

impl Mailbox {
    /// Leaves the instance to the askers. The task must have found the queue empty.
    pub fn offer(&self, instance: Box<dyn Instance>) {
        self.queue().lending = Lending::Offered(Loan { instance, called_at: None, panic: None });
    }

    /// Returns an offered instance to the task. If an asker has it, this returns `None`, and the asker wakes the task.
    pub fn take_back(&self) -> Option<Loan> {
        let mut queue = self.queue();
        match mem::take(&mut queue.lending) {
            Lending::Offered(loan) | Lending::Returned(loan) => Some(loan),
            Lending::Kept | Lending::Borrowed { .. } => {
                queue.lending = Lending::Borrowed { is_wanted: true };
                None
            }
        }
    }

    /// Takes the instance for one call, unless that would overtake a message. Also returns the status to restore.
    #[inline]
    pub fn lend(&self, message: &Message) -> Option<(Loan, Status)> {
        let mut queue = self.queue();
        let is_first = || self.incoming.lock().envelopes.is_empty() && !self.is_closed();
        match mem::replace(&mut queue.lending, Lending::Borrowed { is_wanted: false }) {
            Lending::Offered(loan) if is_first() && !self.is_held() => {
                Some((loan, mem::replace(&mut queue.status, Status::running(CallName::Method(message.index)))))
            }
            unchanged => {
                queue.lending = unchanged;
                None
            }
        }
    }

    /// Ends a [`Self::lend`]. With `needs_task`, the task runs before any further call.
    #[inline]
    pub fn give_back(&self, loan: Loan, status: Status, needs_task: bool) {
        let mut queue = self.queue();
        // Otherwise the task has ended with its node, and the instance is dropped here.
        let Lending::Borrowed { is_wanted } = queue.lending else { return drop(queue) };

        if is_wanted || needs_task {
            queue.lending = Lending::Returned(loan);
            queue.status = Status::Between;
            self.wake();
        } else {
            queue.lending = Lending::Offered(loan);
            queue.status = status;
        }
    }

    /// Drops an offered instance at the node's end. It refers to the mailbox, and would keep it in memory.
    pub fn end_lending(&self) {
        let lending = mem::take(&mut self.queue().lending);
        drop(lending);
    }
}
