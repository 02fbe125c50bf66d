//! Defines what budgets and quotas have in common: `Waiter`, an execution that waits for one, and `Alarm`, a timer.
//!
//! An alarm wakes ("calls") waiters, resets a budget or deletes an expired record. Besides the limit itself, a budget's
//! [receipts, reservations and ledgers](crate::record::limits) have alarms.

use super::admission_state::LimitId;
use crate::ids::ExecutionId;
use crate::record::{Named, RecordKey, RecordKind, ordered};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The most waiters that a limit wakes at a time.
pub const CALLS_MAX: u64 = 256;

/// The fields that every limit has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Head {
    /// The time of its definition. `None` before that and after its deletion.
    pub created_at: Option<TimestampMs>,
    /// Grows with each change, so that a recount can tell that it is outdated.
    pub version: u64,
    /// The number of its [`Waiter`] records.
    pub waiting: u64,
    /// The time of its alarm.
    pub due_at: Option<TimestampMs>,
}

/// An execution that waits for a limit. Waiters sort like the executions of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Waiter {
    /// The limit.
    pub limit: LimitId,
    /// The execution's position in its lane, by priority and then by age. A lower rank is woken first.
    pub rank: i64,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The execution's `AdmissionState::turn` when it began to wait, which makes each wait a different record.
    pub turn: u64,
}

impl Named for Waiter {
    fn key(&self) -> RecordKey {
        let limit = self.limit.uuid();
        let execution = name_of(self.execution_id);
        RecordKind::LimitWaiter.key(&[limit.as_bytes(), &ordered(self.rank), &execution, &self.turn.to_be_bytes()])
    }
}

/// Returns the bytes that name an execution outside its partition.
pub(super) fn name_of(id: ExecutionId) -> Vec<u8> {
    [&id.uuid().as_bytes()[..], &id.partition().to_be_bytes()[..]].concat()
}

/// The record that an alarm belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum About {
    /// The limit itself.
    Limit,
    /// The receipt of this name.
    Receipt(String),
    /// The reservation of this name.
    Reservation(String),
    /// The ledger of this execution.
    Ledger(ExecutionId),
}

impl About {
    /// Returns the key of the record.
    pub fn key(&self, limit: LimitId) -> RecordKey {
        let (kind, name) = self.parts(limit);
        kind.key(&[limit.uuid().as_bytes(), &name])
    }

    /// Returns the kind of the record, and the part of its key that follows the limit's id.
    fn parts(&self, limit: LimitId) -> (RecordKind, Vec<u8>) {
        match self {
            Self::Limit => (limit.kind(), Vec::new()),
            Self::Receipt(name) => (RecordKind::BudgetReceipt, name.as_bytes().to_vec()),
            Self::Reservation(name) => (RecordKind::BudgetReservation, name.as_bytes().to_vec()),
            Self::Ledger(id) => (RecordKind::BudgetLedger, name_of(*id)),
        }
    }
}

/// A timer in the partition of a limit. It is derived from a [`Timed`] record and sorts by time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Alarm {
    /// The time at which it is due.
    pub at: TimestampMs,
    /// The limit.
    pub limit: LimitId,
    /// The record.
    pub about: About,
}

impl Named for Alarm {
    fn key(&self) -> RecordKey {
        let (kind, name) = self.about.parts(self.limit);
        RecordKind::LimitAlarm.key(&[&ordered(self.at.0), &[kind.byte()], self.limit.uuid().as_bytes(), &name])
    }
}

/// A record that may have an alarm.
pub trait Timed: Named {
    /// Returns its alarm.
    fn alarm(&self) -> Option<Alarm>;
}
