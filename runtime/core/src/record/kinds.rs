//! Lists the kinds of kept records, which a store holds as opaque bytes (see `kept.rs`).
//!
//! The table at the end generates `RecordKind`, `NamedRecord` and the codecs. To add a kind, implement `Named` for its
//! type and add a line. `attributes.rs` explains the attributes. The older kinds of waits and flows have their own key
//! types, and are written out in the macro.

use super::attributes::{Attributes, since};
use super::{Execution, Kinded, Named, Record, RecordKey};
use crate::codec::{Stored, decode, encode};
use crate::error::EngineError;
use std::sync::Arc;

/// Generates `RecordKind`, `NamedRecord` and their conversions from the table at the end of this file.
macro_rules! kinds {
    ($($byte:literal $kind:ident: $type:ty, $attributes:expr;)*) => {
        /// The kinds of kept records. The number opens every name and never changes.
        ///
        /// Format 1 used 2 to 5 for waitpoints and signals, named without their execution. Those numbers stay reserved.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        #[repr(u8)]
        pub enum RecordKind {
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

        impl RecordKind {
            /// Returns its attributes.
            pub const fn attributes(self) -> Attributes {
                match self {
                    $(Self::$kind => $attributes,)*
                    Self::Waitpoint | Self::Signal | Self::SignalBytes | Self::SignalDedup | Self::SuspendDedup => {
                        since(3).under_execution(Execution::has_waits)
                    }
                    Self::Suspended | Self::Flow | Self::Continuation | Self::PendingCancels | Self::Build => {
                        since(3).listed()
                    }
                    Self::Waits | Self::Keyring | Self::WaitpointOwner | Self::Summary | Self::MemberPage | Self::Member
                    | Self::Edge | Self::OutPage | Self::InPage | Self::SiblingCancels => since(3),
                }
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

            /// Estimates the bytes that the record takes in memory.
            pub fn weight(&self) -> usize {
                match *self { $(Self::$kind(ref record) => Named::weight(&**record),)* }
            }

            /// Returns a record with the same key and no content, if the kind has one (see `Named::stand_in`).
            pub(super) fn stand_in(&self) -> Option<Record> {
                match *self { $(Self::$kind(ref record) => Named::stand_in(&**record),)* }
            }

            pub(super) fn encode(&self) -> Result<Vec<u8>, EngineError> {
                match *self { $(Self::$kind(ref record) => encode(&**record),)* }
            }

            pub(super) fn decode(kind: RecordKind, bytes: &[u8]) -> Result<Self, EngineError> {
                match kind {
                    $(RecordKind::$kind => Ok(Self::$kind(Arc::new(decode(bytes)?))),)*
                    _ => Err(EngineError::corruption("kept", "kind", &format!("{kind:?}"))),
                }
            }
        }

        $(impl Stored for $type {
            const KIND: &'static str = stringify!($kind);
        }

        crate::wire::serde_as_stored!($type);

        impl Kinded for $type {
            const KEPT: RecordKind = RecordKind::$kind;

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

impl RecordKind {
    /// The listed kinds of waits and flows.
    const LISTED: &[Self] = &[
        Self::SuspendDedup,
        Self::Suspended,
        Self::Waitpoint,
        Self::Signal,
        Self::SignalBytes,
        Self::SignalDedup,
        Self::Flow,
        Self::Continuation,
        Self::PendingCancels,
        Self::Build,
    ];

    /// The other kinds of waits and flows.
    const UNLISTED: &[Self] = &[
        Self::Waits,
        Self::Keyring,
        Self::WaitpointOwner,
        Self::Summary,
        Self::MemberPage,
        Self::Member,
        Self::Edge,
        Self::OutPage,
        Self::InPage,
        Self::SiblingCancels,
    ];

    /// Returns the kind whose names begin with this byte.
    pub fn from_byte(byte: u8) -> Option<Self> {
        Self::LISTED.iter().chain(Self::UNLISTED).chain(Self::NAMED).copied().find(|kind| kind.byte() == byte)
    }

    /// Returns true if stores can scan this kind.
    pub const fn is_listed(self) -> bool {
        self.attributes().listed
    }

    /// Returns all kinds that stores can scan.
    pub fn listed() -> impl Iterator<Item = Self> {
        Self::LISTED.iter().chain(Self::NAMED).copied().filter(|kind| kind.is_listed())
    }
}

// A line is `byte Kind: path::of::Type, attributes;`.
kinds! {
    48 RetentionRules: crate::retention::RetentionRules, since(3);
    49 SweepProgress: crate::retention::SweepProgress, since(3);
    50 Horizon: crate::retention::Horizon, since(3);
    51 Reminder: crate::retention::CleanupMarker, since(3).listed();
    52 RemovedFlow: crate::retention::RemovedFlow, since(4).cold();
    56 LogStart: crate::log::LogStart, since(3);
    64 BulkJob: super::bulk::BulkJob, since(3).listed();
    65 BulkRoll: super::bulk::BulkRoll, since(3).listed();
    80 Registration: super::Registration, since(3).listed();
    81 LaneOrder: super::LaneOrder, since(3).listed();
    82 LaneVersion: super::LaneVersion, since(3);
    83 DeclaredTask: crate::catalogue::DeclaredTask, since(5).listed().cold();
    84 DeclaredKind: crate::catalogue::DeclaredKind, since(5).cold();
    85 DeclaredCount: crate::catalogue::DeclaredCount, since(5).cold();
    88 StreamHead: crate::stream::StreamHead, since(3).under_execution(Execution::has_stream);
    89 StreamSummary: crate::stream::StreamSummary, since(3).under_execution(Execution::has_stream);
    90 StoredFrame: crate::stream::StoredFrame, since(3).under_execution(Execution::has_stream).uncached().grows();
    96 Intent: super::Intent, since(3).listed();
    97 Budget: super::limits::Budget, since(3).listed();
    98 BudgetReceipt: super::limits::Receipt, since(3);
    99 BudgetReservation: super::limits::Reservation, since(3).listed();
    100 BudgetLedger: super::limits::Ledger, since(3);
    101 Quota: super::limits::Quota, since(3).listed();
    102 QuotaSlots: super::limits::Slots, since(3).listed();
    103 LimitWaiter: super::limits::Waiter, since(3).listed();
    104 LimitAlarm: super::limits::Alarm, since(3).listed();
    105 Timer: super::Timer, since(4).listed().cold();
    112 StepEntry: crate::steps::StoredStep, since(4).under_execution(Execution::has_journal);
    113 StepBytes: crate::steps::StepBytes, since(4).under_execution(Execution::has_journal).uncached();
    114 MessageKey: crate::steps::MessageKey, since(4).under_execution(Execution::has_journal);
    120 BudgetHoldings: super::limits::Holdings, since(4);
    121 Schedule: super::schedule::Schedule, since(4).listed().cold();
    122 ScheduleTarget: super::schedule::ScheduleTarget, since(4).cold();
    123 ScheduleSet: super::schedule::ScheduleSet, since(4);
    128 ApiKey: crate::access::ApiKey, since(4).cold();
    129 ApiKeyName: crate::access::ApiKeyName, since(4).listed().cold();
    130 SigningSecret: crate::access::SigningSecret, since(4).cold();
    131 AuditEntry: crate::access::AuditEntry, since(4).listed().cold();
    132 AuditRange: crate::access::AuditRange, since(4);
    133 EndedLogins: crate::access::EndedLogins, since(5).cold();
    144 Mailbox: crate::mailbox::Mailbox, since(5).listed();
    145 MailboxPage: crate::mailbox::MailboxPage, since(5);
    146 StuckMailbox: crate::mailbox::StuckMailbox, since(5).listed();
    147 ActorState: crate::mailbox::ActorState, since(5);
    150 PostMark: super::PostMark, since(5);
    151 PooledSlots: super::limits::PooledSlots, since(5).listed();
    152 WaitingKey: super::limits::WaitingKey, since(6).listed().cold();
    155 LaneShares: super::LaneShares, since(5).listed().cold();
    156 EndedCounts: crate::retention::EndedCounts, since(5).listed().uncached();
    157 Loss: super::Loss, since(6).listed().cold();
    230 GroupCancel: super::group::GroupCancel, since(6);
    240 TagEntry: super::tag_index::TagEntry, since(7).listed().cold();
    241 TagProgress: super::tag_index::TagProgress, since(7).listed().cold();
}
