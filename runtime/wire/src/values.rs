//! Defines the types, functions and macros that the requests and responses of several modules share.

use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

pub use leasehold_contract::Named;

/// The timestamps of a response in RFC 3339 format. The response's own `…_at` fields are in milliseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Times {
    /// The time of creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Rfc3339>,
    /// The time that a delayed execution waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Rfc3339>,
    /// The time of the first claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Rfc3339>,
    /// The time of the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Rfc3339>,
    /// The time of the last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_mutation_at: Option<Rfc3339>,
    /// The time of the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_at: Option<Rfc3339>,
}

/// The query of a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PageQuery {
    /// The cursor that the previous page returned.
    pub cursor: Option<String>,
    /// The largest number of entries in the page.
    pub limit: Option<usize>,
}

/// The query of a list of one partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PartitionPageQuery {
    /// The number of the partition.
    pub partition: u16,
    /// The cursor that the previous page returned.
    pub cursor: Option<String>,
    /// The largest number of entries in the page.
    pub limit: Option<usize>,
}

/// One tag.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TagAnswer {
    /// The name of the tag.
    pub key: String,
    /// The value of the tag.
    pub value: String,
}

/// Returns a duration in whole milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the number by which routes name a partition of executions.
pub fn partition_number(partition: Partition) -> EngineResult<u16> {
    if matches!(partition.family, PartitionFamily::Flow | PartitionFamily::Execution) {
        return Ok(partition.index);
    }
    Err(EngineError::invalid_input(format!("partition {partition} does not store executions")))
}

/// Returns the client's error for a response that does not follow the protocol.
pub fn unreadable(cause: impl std::fmt::Display) -> EngineError {
    let message = format!("the server's response cannot be read: {cause}");
    EngineError::Transport { backend: "http", kind: BackendErrorKind::Protocol, message }
}

/// Declares an answer that wraps a result of the contract in its one outcome, like `{"Completed": {…}}`.
macro_rules! tagged {
    ($(#[$attribute:meta])* $answer:ident: $outcome:ident($result:ident)) => {
        /// An answer with one possible outcome.
        #[derive(Clone, Debug, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        $(#[$attribute])*
        pub enum $answer {
            /// The call took effect.
            $outcome($result),
        }

        impl From<$result> for $answer {
            fn from(result: $result) -> Self {
                Self::$outcome(result)
            }
        }

        impl From<$answer> for $result {
            fn from($answer::$outcome(result): $answer) -> Self {
                result
            }
        }
    };
}

/// Converts between an answer and the outcome that is its only field.
macro_rules! only_field {
    ($answer:ident.$field:ident: $outcome:ty) => {
        impl From<$outcome> for $answer {
            fn from($field: $outcome) -> Self {
                Self { $field }
            }
        }

        impl From<$answer> for $outcome {
            fn from(answer: $answer) -> Self {
                answer.$field
            }
        }
    };
}

pub(crate) use {only_field, tagged};

/// Reads a cursor that consists of a time and an execution.
pub(crate) fn read_cursor(text: &str, separator: char) -> EngineResult<(TimestampMs, ExecutionId)> {
    let place = text.split_once(separator).and_then(|(at, id)| Some((TimestampMs(at.parse().ok()?), id.parse().ok()?)));
    place.ok_or_else(|| {
        EngineError::invalid_input("cursor: not a valid cursor; pass the cursor of the previous page unchanged")
    })
}
