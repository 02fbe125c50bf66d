//! Gives `View`, the overlay through which a rule reads and stages records, typed access to suspensions, waitpoints and
//! signals.
//!
//! The record `Waits` holds an execution's latest suspension and its open waitpoints. `follow_waits` keeps the data
//! that is derived from that record up to date, so that no rule has to.

use crate::ids::{ExecutionId, WaitpointId};
use crate::record::{
    Record, RecordKey, Signal, SignalDedup, SignalDedupKey, SignalKey, SuspendDedup, SuspendDedupKey, Suspended,
    WaitKey, WaitRecord, Waitpoint, WaitpointOwner, Waits, WaitsMark,
};
use crate::time::TimestampMs;
use crate::token::Keyring;
use crate::view::View;
use std::sync::Arc;

impl View<'_> {
    fn wait_record(&mut self, key: WaitKey) -> Option<WaitRecord> {
        match self.get(&RecordKey::Wait(key)) {
            Some(Record::Wait(record)) => Some(record),
            _ => None,
        }
    }

    /// Returns the waits of an execution, if it has ever waited. One whose stored id carries another partition is a
    /// different execution.
    pub fn find_waits(&mut self, id: ExecutionId) -> Option<Arc<Waits>> {
        match self.wait_record(WaitKey::Waits(id.uuid())) {
            Some(WaitRecord::Waits(waits)) if waits.execution_id == id => Some(waits),
            _ => None,
        }
    }

    /// Returns a copy of an execution's waits for modification.
    pub fn waits(&mut self, id: ExecutionId) -> Waits {
        self.find_waits(id).map_or_else(|| Waits::new(id), |waits| (*waits).clone())
    }

    /// Returns the execution that has a waitpoint with this id.
    pub fn waitpoint_owner(&mut self, id: WaitpointId) -> Option<ExecutionId> {
        match self.wait_record(WaitKey::WaitpointOwner(id)) {
            Some(WaitRecord::WaitpointOwner(owner)) => Some(owner.execution_id),
            _ => None,
        }
    }

    /// Reserves the id of a new waitpoint for an execution.
    pub(crate) fn reserve_waitpoint(&mut self, execution_id: ExecutionId, waitpoint_id: WaitpointId) {
        self.put_wait(WaitRecord::WaitpointOwner(Arc::new(WaitpointOwner { waitpoint_id, execution_id })));
    }

    /// Returns a waitpoint of an execution.
    pub fn waitpoint(&mut self, execution: ExecutionId, id: WaitpointId) -> Option<Arc<Waitpoint>> {
        match self.wait_record(WaitKey::Waitpoint(execution.uuid(), id)) {
            Some(WaitRecord::Waitpoint(waitpoint)) if waitpoint.execution_id == execution => Some(waitpoint),
            _ => None,
        }
    }

    /// A signal, or none.
    pub fn signal(&mut self, execution: ExecutionId, key: SignalKey) -> Option<Arc<Signal>> {
        match self.wait_record(WaitKey::Signal(execution.uuid(), key)) {
            Some(WaitRecord::Signal(signal)) => Some(signal),
            _ => None,
        }
    }

    /// Returns the record of a signal's idempotency key, unless it has lapsed. A key never lapses while its waitpoint
    /// is open.
    pub fn signal_dedup(
        &mut self,
        execution: ExecutionId,
        key: SignalDedupKey,
        now: TimestampMs,
    ) -> Option<Arc<SignalDedup>> {
        match self.wait_record(WaitKey::SignalDedup(execution.uuid(), key)) {
            Some(WaitRecord::SignalDedup(dedup)) => {
                let live = now < dedup.expires_at
                    || self.waitpoint(execution, dedup.key.waitpoint_id).is_some_and(|waitpoint| waitpoint.is_open());
                live.then_some(dedup)
            }
            _ => None,
        }
    }

    /// Returns the record of a suspend's idempotency key, unless it has lapsed.
    pub fn suspend_dedup(&mut self, key: SuspendDedupKey, now: TimestampMs) -> Option<Arc<SuspendDedup>> {
        match self.wait_record(WaitKey::SuspendDedup(key)) {
            Some(WaitRecord::SuspendDedup(dedup)) if now < dedup.expires_at => Some(dedup),
            _ => None,
        }
    }

    /// Returns the keys that sign the tokens of waitpoints. The ring is empty if none is installed.
    pub fn keyring(&mut self) -> Arc<Keyring> {
        match self.wait_record(WaitKey::Keyring) {
            Some(WaitRecord::Keyring(ring)) => ring,
            _ => Arc::default(),
        }
    }

    /// Stages a record of suspension.
    pub fn put_wait(&mut self, record: WaitRecord) {
        self.put(Record::Wait(record));
    }

    /// Stages what an execution waits for.
    pub fn put_waits(&mut self, waits: Waits) {
        self.put_wait(WaitRecord::Waits(Arc::new(waits)));
    }

    /// Stages a waitpoint.
    pub fn put_waitpoint(&mut self, waitpoint: Waitpoint) {
        self.put_wait(WaitRecord::Waitpoint(Arc::new(waitpoint)));
    }

    /// Updates what is derived from each changed `Waits` record: the next deadline that its execution carries, and the
    /// execution's entry in the list of suspended executions.
    pub(crate) fn follow_waits(&mut self) {
        let changed: Vec<(Option<Arc<Waits>>, Arc<Waits>)> = self
            .staged()
            .filter_map(|change| match (&change.old, &change.new) {
                (old, Some(Record::Wait(WaitRecord::Waits(new)))) => {
                    let old = match old {
                        Some(Record::Wait(WaitRecord::Waits(old))) => Some(Arc::clone(old)),
                        _ => None,
                    };
                    Some((old, Arc::clone(new)))
                }
                _ => None,
            })
            .collect();
        for (old, new) in changed {
            let mark = Some(WaitsMark { due_at: new.due_at() });
            if let Some(execution) = self.find_execution(new.execution_id).filter(|execution| execution.waits != mark) {
                let mut execution = (*execution).clone();
                execution.waits = mark;
                self.put_execution(Arc::new(execution));
            }
            let record = |entry| Record::Wait(WaitRecord::Suspended(Arc::new(entry)));
            let before = old.and_then(|waits| entry(&waits));
            let after = entry(&new);
            if before != after {
                self.set_derived(before.map(record), after.map(record));
            }
        }
    }
}

/// Returns the execution's entry in the list of suspended executions, if it has an open suspension.
fn entry(waits: &Waits) -> Option<Suspended> {
    let suspension = waits.open()?;
    Some(Suspended {
        since: suspension.created_at,
        execution_id: waits.execution_id,
        reason: suspension.reason.clone(),
    })
}
