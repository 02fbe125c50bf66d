//! Tracks the stored and the promised expiry of each lease.
//!
//! Storing every renewal would cost a commit for each. So a renewal is answered from memory, and a later commit flushes
//! it to the store. The expiry that the worker is told is the *promised* one. It is at most one stored lease duration
//! (TTL) later than the stored expiry. A new owner of the partition waits that long, so the promise survives a
//! takeover.

use foldhash::fast::RandomState;
use leasehold_core::ids::{LeaseFence, RequestId};
use leasehold_core::record::{Execution, Holder};
use leasehold_core::state::OwnershipState;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeSet, HashMap};
use uuid::Uuid;

/// One live lease.
#[derive(Clone, Debug)]
pub struct LeaseEntry {
    /// The lease's fence.
    pub fence: LeaseFence,
    /// Says whether the worker runs inside a node or connects from outside.
    pub holder: Holder,
    /// The claim request that created the lease.
    pub request_id: Option<RequestId>,
    /// The stored expiry.
    pub durable_expires_at: TimestampMs,
    /// Duration of a renewal, as stored.
    pub durable_ttl_ms: u64,
    /// The time of the last stored renewal.
    pub durable_renewed_at: TimestampMs,
    /// The expiry that the worker was promised.
    pub promised_until: TimestampMs,
    /// The end of the stored grace period that the lease got after an outage. The promised expiry is never earlier.
    pub grace_until: Option<TimestampMs>,
    /// The deadline for storing a renewal that was answered from memory.
    pub flush_at: Option<TimestampMs>,
    /// The commit that stores this expiry. A renewal from memory waits for that commit.
    pub stored_in: u64,
}

/// Live leases of a partition, by what is due next.
#[derive(Debug, Default)]
pub struct LeaseTable {
    entries: HashMap<Uuid, LeaseEntry, RandomState>,
    /// The leases by promised expiry.
    due: BTreeSet<(TimestampMs, Uuid)>,
    /// The leases with a renewal to store, by the deadline for that.
    flushes: BTreeSet<(TimestampMs, Uuid)>,
}

/// The result of a renewal from memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryRenewal {
    /// The lease is renewed until this time.
    Promised(TimestampMs),
    /// The renewal needs a commit.
    MustCommit,
}

impl LeaseTable {
    /// Returns the number of live leases.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// Updates the table from an execution's record. A promise is kept if the stored lease has not changed.
    pub fn follow(&mut self, execution: &Execution) {
        let id = execution.id.uuid();
        let leased = execution.vector().ownership_state() == OwnershipState::Leased;
        match execution.lease.as_ref().filter(|_| leased) {
            Some(lease) => {
                let promised = self
                    .entries
                    .get(&id)
                    .filter(|entry| {
                        // A renewal in the same millisecond may have shortened the lease.
                        entry.fence == lease.fence()
                            && entry.durable_renewed_at == lease.last_renewed_at
                            && entry.durable_expires_at == lease.expires_at
                    })
                    .map(|entry| (entry.promised_until, entry.flush_at));
                let (promised_until, flush_at) = promised.unwrap_or((lease.expires_at, None));

                self.insert(
                    id,
                    LeaseEntry {
                        fence: lease.fence(),
                        holder: lease.holder,
                        request_id: lease.request_id,
                        durable_expires_at: lease.expires_at,
                        durable_ttl_ms: lease.ttl_ms,
                        durable_renewed_at: lease.last_renewed_at,
                        promised_until,
                        grace_until: execution.grace_until(),
                        flush_at,
                        stored_in: self.entries.get(&id).map_or(0, |entry| entry.stored_in),
                    },
                );
            }
            None => self.drop_entry(id),
        }
    }

    /// Like [`Self::follow`], but also records the commit if the change moves the expiry.
    pub fn follow_staged(&mut self, execution: &Execution, commit: u64) {
        let id = execution.id.uuid();
        let before = self.entries.get(&id).map(|entry| entry.durable_expires_at);
        self.follow(execution);
        if let Some(entry) = self.entries.get_mut(&id).filter(|entry| Some(entry.durable_expires_at) != before) {
            entry.stored_in = commit;
        }
    }

    /// Adds a lease that recovery found. The previous owner may have renewed it from memory, so it expires one TTL
    /// after its stored expiry. That does not depend on the time of the takeover, so repeated takeovers cannot keep it
    /// alive.
    pub fn inherit(&mut self, execution: &Execution) {
        self.follow(execution);
        let id = execution.id.uuid();
        if let Some(entry) = self.entries.get(&id).cloned() {
            let promised_until = entry.durable_expires_at.plus(entry.durable_ttl_ms);
            self.insert(id, LeaseEntry { promised_until, ..entry });
        }
    }

    /// Replaces a lease's entry, and updates both indexes.
    fn insert(&mut self, id: Uuid, mut entry: LeaseEntry) {
        self.drop_entry(id);
        // A grace period is already stored, so a promise within it needs no flush.
        if let Some(until) = entry.grace_until.filter(|until| *until >= entry.promised_until) {
            entry.promised_until = until;
            entry.flush_at = None;
        }

        self.due.insert((entry.promised_until, id));
        if let Some(at) = entry.flush_at {
            self.flushes.insert((at, id));
        }
        self.entries.insert(id, entry);
    }

    fn drop_entry(&mut self, id: Uuid) {
        if let Some(old) = self.entries.remove(&id) {
            self.due.remove(&(old.promised_until, id));
            if let Some(at) = old.flush_at {
                self.flushes.remove(&(at, id));
            }
        }
    }

    /// Lists the executions with a live lease, by expiry.
    pub fn ids(&self) -> impl Iterator<Item = Uuid> + '_ {
        self.due.iter().map(|(_, id)| *id)
    }

    /// Moves a promise along with its stored lease after a step of the clock.
    pub fn carry_promise(&mut self, id: Uuid, before: &LeaseEntry, by_ms: i64) {
        let shift = |at: TimestampMs| TimestampMs(at.0.saturating_add(by_ms));
        if let Some(entry) = self.entries.get(&id).cloned() {
            let promised_until = shift(before.promised_until);
            let flush_at = before.flush_at.map(shift);
            self.insert(id, LeaseEntry { promised_until, flush_at, ..entry });
        }
    }

    /// A live lease.
    pub fn get(&self, id: Uuid) -> Option<&LeaseEntry> {
        self.entries.get(&id)
    }

    /// Returns the promised expiry of an execution's lease.
    pub fn promised_until(&self, id: Uuid) -> Option<TimestampMs> {
        self.entries.get(&id).map(|entry| entry.promised_until)
    }

    /// Renews from memory, where that is allowed: the lease is live, the
    /// caller holds it, the ttl is the stored one, and the stored renewal is
    /// not older than half a ttl.
    pub fn renew(&mut self, id: Uuid, fence: &LeaseFence, ttl_ms: u64, now: TimestampMs) -> MemoryRenewal {
        let Some(entry) = self.entries.get(&id).cloned() else {
            return MemoryRenewal::MustCommit;
        };
        let stale = now.since(entry.durable_renewed_at) >= entry.durable_ttl_ms / 2;
        if entry.fence != *fence || entry.durable_ttl_ms != ttl_ms || entry.promised_until <= now || stale {
            return MemoryRenewal::MustCommit;
        }

        let latest_allowed = entry.durable_expires_at.plus(entry.durable_ttl_ms);
        let promised_until = now.plus(ttl_ms).min(latest_allowed);
        // A flush of a renewal that promises nothing new would change nothing, and so stay due.
        let is_new = promised_until > entry.durable_expires_at;
        let flush_at =
            is_new.then(|| entry.flush_at.unwrap_or(entry.durable_renewed_at.plus(entry.durable_ttl_ms / 2)));
        self.insert(id, LeaseEntry { promised_until, flush_at, ..entry });
        MemoryRenewal::Promised(promised_until)
    }

    /// Returns the next time at which a lease expires or a renewal must be stored. Looks at the first `limit` leases,
    /// and skips those whose expiry is already being applied (`is_settling`).
    pub fn next_due(&self, limit: usize, is_settling: impl Fn(Uuid) -> bool) -> Option<TimestampMs> {
        let lapse = self.due.iter().take(limit).find(|(_, id)| !is_settling(*id)).map(|(at, _)| *at);
        let flush = self.flushes.first().map(|(at, _)| *at);
        [lapse, flush].into_iter().flatten().min()
    }

    /// Returns up to `limit` executions whose lease has expired by `now`.
    pub fn lapsed(&self, now: TimestampMs, limit: usize) -> Vec<Uuid> {
        self.due.iter().take_while(|(at, _)| *at <= now).take(limit).map(|(_, id)| *id).collect()
    }

    /// Returns up to `limit` unexpired leases whose renewal must be stored by `now`.
    pub fn to_flush(&self, now: TimestampMs, limit: usize) -> Vec<(Uuid, LeaseEntry)> {
        self.flushes
            .iter()
            .take_while(|(at, _)| *at <= now)
            .take(limit)
            .filter_map(|(_, id)| self.entries.get(id).map(|entry| (*id, entry.clone())))
            .filter(|(_, entry)| entry.promised_until > now)
            .collect()
    }

    /// Returns the executions that a request claimed, so that a retry of the request finds them.
    pub fn of_request(&self, request_id: RequestId) -> Vec<Uuid> {
        let mut found: Vec<_> =
            self.entries.iter().filter(|(_, entry)| request_id.covers(entry.request_id)).map(|(id, _)| *id).collect();
        found.sort_unstable();
        found
    }

    /// Extends every lease after the actor stalled for `ms` and could not handle renewals. The promise still ends at
    /// most one TTL after the stored expiry.
    pub fn extend(&mut self, ms: u64) {
        let entries: Vec<_> = self.entries.iter().map(|(id, entry)| (*id, entry.clone())).collect();
        for (id, entry) in entries {
            let latest_allowed = entry.durable_expires_at.plus(entry.durable_ttl_ms);
            let promised_until = entry.promised_until.plus(ms).min(latest_allowed).max(entry.promised_until);
            self.insert(id, LeaseEntry { promised_until, ..entry });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_renewal_that_promises_more_is_flushed() {
        let execution = crate::tests::fixture::claimed();
        let lease = execution.lease.as_ref().unwrap();
        for (later_ms, due_ms) in [(0, lease.ttl_ms), (1, lease.ttl_ms / 2)] {
            let mut table = LeaseTable::default();
            table.follow(&execution);
            let now = lease.last_renewed_at.plus(later_ms);
            let renewal = table.renew(execution.id.uuid(), &lease.fence(), lease.ttl_ms, now);
            assert_eq!(renewal, MemoryRenewal::Promised(now.plus(lease.ttl_ms)));
            assert_eq!(table.next_due(1, |_| false), Some(lease.last_renewed_at.plus(due_ms)));
        }
    }
}
