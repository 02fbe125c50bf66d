//! Defines the inbox, a table into which applications insert submits as part of their own database transactions.
//!
//! An application only inserts, so its row exists exactly if its transaction commits. The row does not reference the
//! engine's tables, so neither side waits for the other's locks. The partition's owner creates the execution and
//! deletes the row in one commit ([`ChangeSet::inbox`](leasehold_core::decision::ChangeSet::inbox)).
//!
//! A node polls the inbox. A *hint* is a notification that makes it read the inbox at once.

use leasehold_core::ids::ExecutionId;
use tokio::sync::watch;

/// The maximum size of a page of the inbox. A page always includes its first entry, even if that is larger.
pub const INBOX_PAGE_BYTES: usize = 4 << 20;

/// A create that an outside writer has inserted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InboxEntry {
    /// The row's number, which orders the inbox and is never reused.
    pub number: i64,
    /// The execution it is to become.
    pub execution: ExecutionId,
    /// The create, encoded by [`leasehold_core::inbox`].
    pub create: Vec<u8>,
}

/// Notifies listeners that the inbox may have new entries.
#[derive(Debug)]
pub struct Hinter(watch::Sender<()>);

impl Default for Hinter {
    fn default() -> Self {
        Self(watch::Sender::new(()))
    }
}

impl Hinter {
    /// Notifies all listeners. Several hints may be merged into one.
    pub fn hint(&self) {
        self.0.send_replace(());
    }

    /// Subscribes to future hints.
    pub fn hints(&self) -> Hints {
        Hints(Some(self.0.subscribe()))
    }
}

/// Receives hints that the inbox may have new entries. Hints can be lost.
#[derive(Debug)]
pub struct Hints(Option<watch::Receiver<()>>);

impl Hints {
    /// Returns a receiver for a store that has no notifications.
    pub const fn never() -> Self {
        Self(None)
    }

    /// Waits for the next hint. Never returns once the [`Hinter`] is dropped.
    pub async fn next(&mut self) {
        if let Some(receiver) = &mut self.0
            && receiver.changed().await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    fn is_ready(hints: &mut Hints) -> bool {
        let next = pin!(hints.next());
        matches!(next.poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(()))
    }

    #[test]
    fn a_hint_reaches_everybody_once_also_when_it_was_given_before_the_wait() {
        let hinter = Hinter::default();
        let mut one = hinter.hints();
        let mut other = hinter.hints();
        assert!(!is_ready(&mut one));
        hinter.hint();
        hinter.hint();
        assert!(is_ready(&mut one) && is_ready(&mut other));
        assert!(!is_ready(&mut one) && !is_ready(&mut other));
        assert!(!is_ready(&mut hinter.hints()), "what was told before the listening is not told again");
    }

    #[test]
    fn without_anybody_who_knows_there_is_never_a_hint() {
        let mut hints = Hinter::default().hints();
        assert!(!is_ready(&mut hints) && !is_ready(&mut Hints::never()));
    }
}
