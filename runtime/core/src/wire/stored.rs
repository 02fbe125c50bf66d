//! Encodes a record in a message between nodes as the bytes that a store keeps, including the version. A record thus
//! needs only one encoding that stays compatible across releases.
//!
//! Write `#[serde(with = "leasehold_core::wire::stored")]` on a field of type `T` or `Arc<T>`. The records that
//! commands and replies contain implement `Serialize` and `Deserialize` in this way themselves.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serializer, de, ser};

use crate::codec::{self, Stored};
use crate::record::{
    Attempt, Execution, Idempotency, Lane, Signal, SignalBytes, SignalDedup, SuspendDedup, Suspended, Waitpoint,
    WaitpointOwner, Waits,
};
use crate::token::Keyring;

/// A record, or an `Arc` of one.
pub trait Field {
    /// The kind of record.
    type Record: Stored;

    /// Returns the record.
    fn record(&self) -> &Self::Record;

    /// Wraps a record.
    fn from_record(record: Self::Record) -> Self;
}

impl<T: Stored> Field for T {
    type Record = T;

    fn record(&self) -> &T {
        self
    }

    fn from_record(record: T) -> T {
        record
    }
}

impl<T: Stored> Field for Arc<T> {
    type Record = T;

    fn record(&self) -> &T {
        self
    }

    fn from_record(record: T) -> Self {
        Self::new(record)
    }
}

/// Writes the stored bytes of a record.
pub fn serialize<T: Field, S: Serializer>(field: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(&codec::encode(field.record()).map_err(ser::Error::custom)?)
}

/// Reads a record from its stored bytes.
pub fn deserialize<'de, T: Field, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    codec::decode(&Bytes::deserialize(deserializer)?).map(T::from_record).map_err(de::Error::custom)
}

/// Implements serde for records as their stored bytes.
macro_rules! serde_as_stored {
    ($($type:ty),+) => {$(
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                crate::wire::stored::serialize(self, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                crate::wire::stored::deserialize(deserializer)
            }
        }
    )+};
}

pub(crate) use serde_as_stored;

// The other kinds get it from the tables that declare them.
serde_as_stored!(Execution, Attempt, Idempotency, Lane, Keyring);
serde_as_stored!(Waits, Waitpoint, WaitpointOwner, Suspended, SuspendDedup);
serde_as_stored!(Signal, SignalBytes, SignalDedup);
