//! Lists the kinds of kept records.

use super::{Kinded, Named, Record, RecordKey};
use crate::codec::{Stored, decode, encode};
use crate::error::EngineError;
use std::sync::Arc;

macro_rules! listed {
    (listed) => {
        true
    };
    (unlisted) => {
        false
    };
}

macro_rules! kinds {
    ($($byte:literal $listed:ident $kind:ident: $type:ty;)*) => {
        /// The kinds of kept records. The number opens every name and never changes.
        ///
        /// Format 1 used 2 to 5 for waitpoints and signals, named without their execution. Those numbers stay reserved.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        #[repr(u8)]
        pub enum KeptKind {
            /// The waits of an execution.
            Waits = 1,
            /// The record of a suspend's idempotency key.
            SuspendDedup = 6,
            /// A suspended execution, in the list of them.
            Suspended = 7,
            /// The key ring.
            Keyring = 8,
            /// A waitpoint.
            Waitpoint = 9,
            /// A signal.
            Signal = 10,
            /// The bytes of a signal's payload.
            SignalBytes = 11,
            /// The record of a signal's idempotency key.
            SignalDedup = 12,
            /// The execution of a waitpoint.
            WaitpointOwner = 13,
            /// The header of a flow.
            Flow = 32,
            /// The counts of a flow.
            Summary = 33,
            /// A page of members.
            MemberPage = 34,
            /// A member.
            Member = 35,
            /// A dependency.
            Edge = 36,
            /// A page of the dependencies that leave a member.
            OutPage = 37,
            /// A page of the dependencies that enter a member.
            InPage = 38,
            /// The deferred work of a flow.
            Continuation = 39,
            /// The upstreams that a fired join cancels.
            SiblingCancels = 40,
            /// The members that a cancelled flow still has to end.
            PendingCancels = 41,
            /// The progress of building a flow from a declaration.
            Build = 42,
            $(#[doc = concat!("A `", stringify!($kind), "`.")] $kind = $byte,)*
        }

        impl KeptKind {
            /// Returns true if stores can scan this kind. On Redis that costs an index entry for each record.
            pub fn is_listed(self) -> bool {
                Self::LISTED.contains(&self) $(|| (listed!($listed) && matches!(self, Self::$kind)))*
            }
        }

        impl KeptKind {
            /// The listed kinds of waits and flows.
            const LISTED: &[Self] = &[
                Self::SuspendDedup, Self::Suspended, Self::Waitpoint, Self::Signal, Self::SignalBytes,
                Self::SignalDedup, Self::Flow, Self::Continuation, Self::PendingCancels, Self::Build,
            ];

            /// Returns all kinds that stores can scan.
            pub fn listed() -> impl Iterator<Item = Self> {
                Self::LISTED.iter().chain(Self::NAMED).copied().filter(|kind| kind.is_listed())
            }

            /// The kinds of [`Named`] records.
            pub const NAMED: &[Self] = &[$(Self::$kind),*];
        }

        /// A [`Named`] record of any kind.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub enum NamedRecord {
            $(#[doc = concat!("A `", stringify!($kind), "`.")] $kind(Arc<$type>),)*
        }

        impl NamedRecord {
            /// Returns its key.
            pub fn key(&self) -> RecordKey {
                match *self { $(Self::$kind(ref record) => Named::key(&**record),)* }
            }

            /// Returns about the bytes that it takes in memory.
            pub fn weight(&self) -> usize {
                match *self { $(Self::$kind(ref record) => Named::weight(&**record),)* }
            }

            pub(super) fn encode(&self) -> Result<Vec<u8>, EngineError> {
                match *self { $(Self::$kind(ref record) => encode(&**record),)* }
            }

            pub(super) fn decode(kind: KeptKind, bytes: &[u8]) -> Result<Self, EngineError> {
                match kind {
                    $(KeptKind::$kind => Ok(Self::$kind(Arc::new(decode(bytes)?))),)*
                    _ => Err(EngineError::corruption("kept", "kind", &format!("{kind:?}"))),
                }
            }
        }

        $(impl Stored for $type {
            const KIND: &'static str = stringify!($kind);
        }

        crate::wire::serde_as_stored!($type);

        impl Kinded for $type {
            const KEPT: KeptKind = KeptKind::$kind;

            fn into_record(self: Arc<Self>) -> Record {
                Record::Named(NamedRecord::$kind(self))
            }

            fn within(record: &Record) -> Option<&Arc<Self>> {
                match record {
                    Record::Named(NamedRecord::$kind(record)) => Some(record),
                    _ => None,
                }
            }
        })*
    };
}

// A line is `byte listed|unlisted Kind: path::of::Type;`.
kinds! {
    48 unlisted RetentionRules: crate::retention::RetentionRules;
    49 unlisted SweepProgress: crate::retention::SweepProgress;
    50 unlisted Horizon: crate::retention::Horizon;
    51 listed Reminder: crate::retention::Reminder;
    56 unlisted LogStart: crate::log::LogStart;
    64 listed BulkJob: crate::bulk::BulkJob;
    65 listed BulkRoll: crate::bulk::BulkRoll;
    80 listed Registration: super::Registration;
    81 listed LaneOrder: super::LaneOrder;
    82 unlisted LaneVersion: super::LaneVersion;
    88 listed StreamHead: crate::stream::StreamHead;
    89 listed StreamSummary: crate::stream::StreamSummary;
    90 listed StoredFrame: crate::stream::StoredFrame;
    96 listed Intent: super::limits::Intent;
    97 listed Budget: super::limits::Budget;
    98 unlisted BudgetReceipt: super::limits::Receipt;
    99 listed BudgetReservation: super::limits::Reservation;
    100 unlisted BudgetLedger: super::limits::Ledger;
    101 listed Quota: super::limits::Quota;
    102 listed QuotaSlots: super::limits::Slots;
    103 listed LimitWaiter: super::limits::Waiter;
    104 listed LimitAlarm: super::limits::Alarm;
}
