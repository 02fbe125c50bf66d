//! Defines the phases of a partition actor, which decides commands only while it is `Serving`.
//!
//! Before that, it [recovers](super::recovery) the partition's state from the store. Afterwards it may [hand the
//! partition over](super::handover): it consents to the move by replying with its epoch, once all its changes are
//! durable.

use tokio::sync::oneshot;

/// The stop reason of an actor that the store has fenced out. It does not count as a failure.
pub(crate) const TAKEN_BY_ANOTHER: &str = "the partition has another owner";

/// The phase of a partition actor. A failed commit leads back to `Loading`, in a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It reads its initial state from the store.
    Loading,
    /// It decides commands.
    Serving,
    /// It waits for its last commit, and then loads again.
    Reloading,
    /// It waits for its last commit, and then consents to a move.
    Leaving,
    /// It has consented to the move, and handles the actor messages that are still queued.
    Given,
    /// It has lost the partition and sent errors to its waiting callers, and stops.
    Lost,
}

/// The starting point of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The partition never had an owner, so there is nothing to read.
    Empty,
    /// The partition already has a valid epoch.
    Taken,
    /// Recovery must take a new epoch first.
    Retake,
}

/// A request to hand the partition over. It survives a reload.
#[derive(Default)]
pub(crate) struct Handover {
    /// Receives the epoch.
    pub reply_to: Option<oneshot::Sender<u64>>,
    /// True once the actor has removed its route, so that the router sends it no more commands.
    pub is_withdrawn: bool,
}
