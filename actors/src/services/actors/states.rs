//! Reads a page of mailboxes together with their actors' states, for the operations that list or export actors.
//!
//! A state can be as large as a megabyte, so only a few are read at once.

use super::pages::{self, Cursor};
use crate::engine::EngineHandle;
use leasehold_contract::{EngineResult, ListActors};
use leasehold_core::mailbox::{ActorState, Mailbox};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Kinded, RecordKind};
use std::ops::ControlFlow;

/// The most mailboxes that one call looks at.
pub(super) const MAILBOXES_MAX: u32 = 1000;

/// The states in one read of the store.
const READ_STATES: usize = 16;

/// The bytes of states after which a call reads no more.
const READ_BYTES_MAX: usize = 64 << 20;

/// Calls `visit` with each mailbox of a page and its state, until it breaks. Returns the cursor for the next call.
pub(super) async fn walk(
    engine: &EngineHandle,
    op: &'static str,
    args: &ListActors,
    mut visit: impl FnMut(&Mailbox, Option<&ActorState>) -> ControlFlow<()> + Send,
) -> EngineResult<Option<String>> {
    let (found, next) = pages::page(engine, op, args).await?;
    let mut bytes = 0;
    // `found` has pairs of a partition's index and a mailbox. Each read covers a few mailboxes of one partition.
    for part in
        found.chunk_by(|one, other| one.0 == other.0).flat_map(|part| part.chunks(READ_STATES)).collect::<Vec<_>>()
    {
        let partition = part[0].0;
        let keys: Vec<_> = part.iter().map(|(_, mailbox)| mailbox.address.record_key(RecordKind::ActorState)).collect();
        let records = engine.read(op, Partition::flow(partition), &keys).await?;
        for ((_, mailbox), record) in part.iter().zip(&records) {
            let state = record.as_ref().and_then(ActorState::within).map(AsRef::as_ref);
            bytes += state.map_or(0, |state| state.json.bytes().len());
            if visit(mailbox, state).is_break() || bytes >= READ_BYTES_MAX {
                // The walk ends early, so the next call continues after this mailbox.
                let is_last = found.last().is_some_and(|(_, last)| last.address == mailbox.address);
                let rest = if is_last { next } else { Some(Cursor::after(partition, &mailbox.address)) };
                return Ok(rest.as_ref().map(Cursor::cursor));
            }
        }
    }
    Ok(next.as_ref().map(Cursor::cursor))
}

/// Breaks a walk once its page is full.
pub(super) const fn until(is_full: bool) -> ControlFlow<()> {
    if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
