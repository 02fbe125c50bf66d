//! Defines [`Record`], which holds a record of any kind, and gives each [`RecordKind`] its type and its attributes.
//!
//! To add a kind, give it a number in `kind.rs`, implement `Named` for its type, and add a line to the table at the end
//! of this file. `attributes.rs` explains the attributes. The kinds of waits and flows have their own key types, and are
//! written out in the macro.

use super::attributes::{Attributes, PLAIN};
use super::flow::FlowRecord;
use super::{Attempt, Execution, Idempotency, Lane, Named, RecordKey, RecordKind, WaitRecord};
use crate::codec::{Stored, decode, encode};
use crate::error::EngineError;
use std::sync::Arc;

/// A record of any kind.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum Record {
    /// An execution.
    Execution(Arc<Execution>),
    /// An earlier attempt. The current one is part of its execution's record.
    Attempt(Arc<Attempt>),
    /// The record of a create's idempotency key.
    Idempotency(Arc<Idempotency>),
    /// A lane.
    Lane(Arc<Lane>),
    /// A record of suspensions, waitpoints or signals.
    Wait(WaitRecord),
    /// A record of a flow.
    Flow(FlowRecord),
    /// A record of any other kind.
    Named(NamedRecord),
}

impl Record {
    /// The key of the record.
    pub fn key(&self) -> RecordKey {
        match self {
            Self::Execution(execution) => RecordKey::Execution(execution.id.uuid()),
            Self::Attempt(attempt) => RecordKey::Attempt(attempt.key()),
            Self::Idempotency(idempotency) => RecordKey::Idempotency(idempotency.key.clone()),
            Self::Lane(lane) => RecordKey::Lane(lane.lane_id.clone()),
            Self::Wait(record) => RecordKey::Wait(record.key()),
            Self::Flow(record) => RecordKey::Flow(record.key()),
            Self::Named(record) => record.key(),
        }
    }

    /// Returns the record without its large content, for a deletion, which needs only the key.
    #[must_use]
    pub fn stand_in(self) -> Self {
        match &self {
            Self::Named(record) => record.stand_in().map_or(self, Self::Named),
            _ => self,
        }
    }

    /// Returns the record if it is a `T`.
    pub fn named<T: Kinded>(&self) -> Option<Arc<T>> {
        T::within(self).cloned()
    }

    /// The execution, if the record is one.
    pub const fn as_execution(&self) -> Option<&Arc<Execution>> {
        match self {
            Self::Execution(execution) => Some(execution),
            _ => None,
        }
    }
}

/// Converts a [`Named`] record to and from a [`Record`]. The table at the end of this file implements it.
pub trait Kinded: Named {
    /// Its kind.
    const KEPT: RecordKind;

    /// Wraps it as a record of any kind.
    fn into_record(self: Arc<Self>) -> Record;

    /// Returns the record if it is of this kind.
    fn within(record: &Record) -> Option<&Arc<Self>>;
}

/// Generates `NamedRecord`, the attributes and the conversions from the table at the end of this file.
macro_rules! kinds {
    ($($kind:ident: $type:ty, $attributes:expr;)*) => {
        impl RecordKind {
            /// Returns its attributes.
            pub const fn attributes(self) -> Attributes {
                match self {
                    $(Self::$kind => $attributes,)*
                    Self::Waitpoint | Self::Signal | Self::SignalBytes | Self::SignalDedup | Self::SuspendDedup => {
                        PLAIN.under_execution(Execution::has_waits)
                    }
                    Self::Suspended | Self::Flow | Self::Continuation | Self::PendingCancels | Self::Build => {
                        PLAIN.listed()
                    }
                    Self::Waits | Self::Keyring | Self::WaitpointOwner | Self::Summary | Self::MemberPage | Self::Member
                    | Self::Edge | Self::OutPage | Self::InPage | Self::SiblingCancels => PLAIN,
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
            pub(super) fn stand_in(&self) -> Option<Self> {
                match *self { $(Self::$kind(ref record) => Named::stand_in(&**record).map(Arc::new).map(Self::$kind),)* }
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

// A line is `Kind: path::of::Type, attributes;`.
kinds! {
    RetentionRules: crate::retention::RetentionRules, PLAIN;
    SweepProgress: crate::retention::SweepProgress, PLAIN;
    Horizon: crate::retention::Horizon, PLAIN;
    Reminder: crate::retention::CleanupMarker, PLAIN.listed();
    RemovedFlow: crate::retention::RemovedFlow, PLAIN.cold();
    LogStart: crate::log::LogStart, PLAIN;
    BulkJob: super::bulk::BulkJob, PLAIN.listed();
    BulkRoll: super::bulk::BulkRoll, PLAIN.listed();
    Registration: super::Registration, PLAIN.listed();
    LaneOrder: super::LaneOrder, PLAIN.listed();
    LaneVersion: super::LaneVersion, PLAIN;
    DeclaredTask: crate::catalogue::DeclaredTask, PLAIN.listed().cold();
    DeclaredKind: crate::catalogue::DeclaredKind, PLAIN.cold();
    DeclaredCount: crate::catalogue::DeclaredCount, PLAIN.cold();
    StreamHead: crate::stream::StreamHead, PLAIN.under_execution(Execution::has_stream);
    StreamSummary: crate::stream::StreamSummary, PLAIN.under_execution(Execution::has_stream);
    StoredFrame: crate::stream::StoredFrame, PLAIN.under_execution(Execution::has_stream).uncached().grows();
    Intent: super::Intent, PLAIN.listed();
    Budget: super::limits::Budget, PLAIN.listed();
    BudgetReceipt: super::limits::Receipt, PLAIN;
    BudgetReservation: super::limits::Reservation, PLAIN.listed();
    BudgetLedger: super::limits::Ledger, PLAIN;
    Quota: super::limits::Quota, PLAIN.listed();
    QuotaSlots: super::limits::Slots, PLAIN.listed();
    LimitWaiter: super::limits::Waiter, PLAIN.listed();
    LimitAlarm: super::limits::Alarm, PLAIN.listed();
    Timer: super::Timer, PLAIN.listed().cold();
    StepEntry: crate::steps::StoredStep, PLAIN.under_execution(Execution::has_journal);
    StepBytes: crate::steps::StepBytes, PLAIN.under_execution(Execution::has_journal).uncached();
    MessageKey: crate::steps::MessageKey, PLAIN.under_execution(Execution::has_journal);
    BudgetHoldings: super::limits::Holdings, PLAIN;
    Schedule: super::schedule::Schedule, PLAIN.listed().cold();
    ScheduleTarget: super::schedule::ScheduleTarget, PLAIN.cold();
    ScheduleSet: super::schedule::ScheduleSet, PLAIN;
    ApiKey: crate::access::ApiKey, PLAIN.cold();
    ApiKeyName: crate::access::ApiKeyName, PLAIN.listed().cold();
    SigningSecret: crate::access::SigningSecret, PLAIN.cold();
    AuditEntry: crate::access::AuditEntry, PLAIN.listed().cold();
    AuditRange: crate::access::AuditRange, PLAIN;
    EndedLogins: crate::access::EndedLogins, PLAIN.cold();
    Mailbox: crate::mailbox::Mailbox, PLAIN.listed();
    MailboxPage: crate::mailbox::MailboxPage, PLAIN;
    StuckMailbox: crate::mailbox::StuckMailbox, PLAIN.listed();
    ActorState: crate::mailbox::ActorState, PLAIN;
    PostMark: super::PostMark, PLAIN;
    PooledSlots: super::limits::PooledSlots, PLAIN.listed();
    WaitingKey: super::limits::WaitingKey, PLAIN.listed().cold();
    LaneShares: super::LaneShares, PLAIN.listed().cold();
    EndedCounts: crate::retention::EndedCounts, PLAIN.listed().uncached();
    Loss: super::Loss, PLAIN.listed().cold();
    GroupCancel: super::group::GroupCancel, PLAIN;
    TagEntry: super::tag_index::TagEntry, PLAIN.listed().cold();
    TagProgress: super::tag_index::TagProgress, PLAIN.listed().cold();
}
