//! Defines the states of work that waits for records.

use crate::write::messages::{ClaimRequest, ClaimSink, Submit, Watcher};
use leasehold_contract::EngineResult;
use leasehold_core::command::{Command, Reply};
use leasehold_core::ids::RequestId;
use tokio::sync::oneshot;
use uuid::Uuid;

/// Work that waits for records.
pub(crate) enum Parked {
    /// A command.
    Command(Box<Submit>),
    /// A claim, with the candidates it was waiting for.
    Claim(Box<ClaimRequest>, ClaimSink, Vec<Uuid>),
    /// Due executions.
    Due(Vec<Uuid>),
    /// A command of the partition's own.
    Internal(Box<Command>),
    /// A watcher.
    Watch(Uuid, Watcher),
    /// Whoever asks what a request has claimed.
    ClaimedBefore(RequestId, oneshot::Sender<Vec<Uuid>>),
}

/// The result of trying to decide a command.
pub(crate) enum Tried {
    /// It is decided; the answer waits for this commit.
    Decided(EngineResult<Reply>, u64),
    /// Records were missing and have been asked for.
    Missing,
}
