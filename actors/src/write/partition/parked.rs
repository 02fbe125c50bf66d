//! Defines *parked* work, which waits for the partition to load, for missing records, or for room in a commit.
//!
//! The partition actor never awaits the store, so such work stays in a queue in memory and runs again later. That is
//! unrelated to a parked workflow. A parked claim keeps the executions that it has chosen, so that no other claim takes
//! them.

use crate::write::messages::{ClaimRequest, ClaimSink, Submit, Watcher};
use leasehold_contract::EngineResult;
use leasehold_core::command::{Command, Reply};
use leasehold_core::ids::RequestId;
use tokio::sync::oneshot;
use uuid::Uuid;

/// Work that cannot run yet.
pub(crate) enum Parked {
    /// A command.
    Command(Box<Submit>),
    /// A claim with its reserved candidates. The list is empty if it has not chosen any yet.
    Claim(Box<ClaimRequest>, ClaimSink, Vec<Uuid>),
    /// Executions whose timers are due.
    Due(Vec<Uuid>),
    /// A command that the partition issued itself. No caller waits for it.
    Internal(Box<Command>),
    /// A caller that wants to know when an execution ends.
    Watch(Uuid, Watcher),
    /// A query for the executions that a request has already claimed.
    ClaimedBefore(RequestId, oneshot::Sender<Vec<Uuid>>),
}

/// The result of trying to decide a command.
pub(crate) enum Tried {
    /// The command is decided. Its response must wait for the commit with this number.
    Decided(EngineResult<Reply>, u64),
    /// Records were missing and have been asked for.
    Missing,
}
