//! Lets a poll claim an actor's next message in the same commit as a `finish_messages` call from its batch.
//!
//! A worker reports the outcome of a durable actor's message with `finish_messages`, and polls for its next task in the
//! same batch request. A poll in a batch does not wait for work, so it would close before the finish is decided. A busy
//! actor would then cost one more request and one more commit for each message.

use super::watched::Watched;
use leasehold_backend::Clock;
use leasehold_contract::MailboxAddress;
use leasehold_core::capability::CapabilitySet;
use std::collections::BTreeSet;
use std::time::Duration;

/// The longest that a stalled finish keeps a poll open.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The finishes that are under way on a node. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Finishes(Watched<Numbers>);

/// Numbers the finishes, so that a poll can ignore those that begin after it.
#[derive(Default)]
struct Numbers {
    /// The number of the latest finish.
    last: u64,
    /// The numbers of the finishes that are under way.
    open: BTreeSet<u64>,
}

/// Counts a finish as under way while it lives.
pub(crate) struct InFlightGuard<'a> {
    finishes: &'a Finishes,
    number: u64,
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.finishes.0.change(|numbers| {
            numbers.open.remove(&self.number);
        });
    }
}

impl Finishes {
    /// Counts a finish as under way until the guard is dropped.
    pub fn begin(&self) -> InFlightGuard<'_> {
        let mut number = 0;
        self.0.change(|numbers| {
            numbers.last += 1;
            number = numbers.last;
            numbers.open.insert(number);
        });
        InFlightGuard { finishes: self, number }
    }

    /// Waits for the finishes that have begun by now, if a worker with these capabilities runs actors.
    pub async fn answered(&self, offered: &CapabilitySet, clock: &dyn Clock) {
        // A worker has one capability with this prefix for each kind of durable actor that it runs.
        let of_actors = MailboxAddress::capability_of("");
        if !offered.iter().any(|capability| capability.starts_with(&of_actors)) {
            return;
        }

        // Let the other calls of the poll's batch begin first.
        tokio::task::yield_now().await;
        let last = self.0.until(|numbers| Some(numbers.last)).await;
        tokio::select! {
            biased;
            () = self.0.until(|numbers| numbers.open.first().is_none_or(|first| *first > last).then_some(())) => {}
            () = async { clock.sleep(WAIT_MAX).await } => {}
        }
    }
}
