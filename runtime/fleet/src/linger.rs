//! Keeps a mailbox or the slot of a quota while the handler of a cancelled or timed-out attempt still runs.
//!
//! The engine lets such a lease *linger*: no retry and no next message starts until the lease is released or
//! expires. Otherwise the old handler could overlap with the new one. A lingering lease is extended by a journal
//! write with `linger_ms`, which may have no entries, instead of by a renewal.
//!
//! `cancel_grace` is the time that the fleet gives a cancelled handler to stop.

use crate::lease::Lease;
use crate::pool::Pool;
use leasehold_contract::{EngineResult, NewEntry, WriteSteps};
use leasehold_core::steps::LINGER_MS_MAX;

/// Builds a journal write that also extends a lingering lease by [`duration_ms`].
///
/// `sequence` numbers the writes under this lease, and `seen` is the journal position that the caller knows.
pub(crate) fn write(lease: &Lease, sequence: u64, seen: u64, entries: Vec<NewEntry>) -> WriteSteps {
    let mut args = WriteSteps::new(lease.claimed.execution_id, lease.claimed.fence(), sequence, seen);
    args.entries = entries;
    args.linger_ms = Some(duration_ms(lease));
    args
}

/// Returns the time by which one write extends a lingering lease: a lease's duration, up to the engine's maximum.
pub(crate) fn duration_ms(lease: &Lease) -> u64 {
    lease.claimed.lease_ttl_ms.min(LINGER_MS_MAX)
}

/// Extends a lingering lease and schedules the next extension. Once `cancel_grace` is covered, it is left to expire.
pub(crate) async fn prolong(pool: &Pool, lease: &Lease) -> EngineResult<()> {
    let mut sequence = lease.writes.lock().await;
    *sequence += 1;
    let sent = pool.host.steady_now();
    let seen = lease.steps.as_ref().map_or(0, |steps| steps.length);
    pool.host.engine().write_steps(write(lease, *sequence, seen, Vec::new())).await?;

    let until = sent.plus(duration_ms(lease));
    let grace_ms = u64::try_from(pool.options.cancel_grace.as_millis()).unwrap_or(u64::MAX);
    lease.lingers(until);
    let is_last = until >= lease.lingering_since(sent).plus(grace_ms);
    // As with renewals, the next extension is sent after a third of this one.
    lease.prolong_at((!is_last).then(|| sent.plus(duration_ms(lease) / 3)));
    Ok(())
}
