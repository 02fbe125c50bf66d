//! Names the phases in the life of a partition actor.

use tokio::sync::oneshot;

/// The reason with which an actor ends that the store has fenced out. It is no failure of that actor.
pub(crate) const TAKEN_BY_ANOTHER: &str = "the partition has another owner";

/// A phase. A failed commit leads back to `Loading`, in a new life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It reads its head.
    Loading,
    /// It decides commands.
    Serving,
    /// It waits for its last commit, and then loads again.
    Reloading,
    /// It waits for its last commit, and then consents to a move.
    Leaving,
    /// It has consented, and works off its mailbox.
    Given,
    /// It has failed its callers, and stops.
    Lost,
}

/// The way in which a life begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The partition never had an owner, so there is nothing to read.
    Empty,
    /// It has its epoch.
    Taken,
    /// It takes a new epoch first.
    Retake,
}

/// A request to give the partition away. It outlasts a life.
#[derive(Default)]
pub(crate) struct Handover {
    /// Receives the epoch.
    pub port: Option<oneshot::Sender<u64>>,
    /// True once the route is removed.
    pub is_withdrawn: bool,
}
