//! Defines the record of accepted work that did not run, and whose failure no caller would see. It is reported among
//! the problems that the engine lists for operators. One record counts the losses of each cause, namespace and kind,
//! and keeps the latest as an example.

use super::{Extensions, Named, RecordKey, RecordKind};
use crate::ids::{ExecutionId, Namespace};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// The way in which work was lost.
// Stores keep the index of a variant, so a new one goes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub enum LossCause {
    /// The message of a periodic reminder has failed, or no worker has its method.
    Period,
    /// A child or a step could not be stored or started.
    Step,
    /// A create that was committed with a transaction or a message was refused afterwards.
    Create,
}

/// One loss.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub struct Lost {
    /// The cause.
    pub cause: LossCause,
    /// The namespace, unless the work could not be decoded.
    pub namespace: Option<Namespace>,
    /// The kind of the execution. It is empty if the work could not be decoded.
    pub kind: String,
    /// The id of the affected execution. If its create was refused, that execution may not exist.
    pub execution_id: ExecutionId,
    /// The error.
    pub reason: String,
    /// Its time.
    pub at: TimestampMs,
}

/// The recent losses of one cause, namespace and kind. It lives in the system partition.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Loss {
    /// The latest of them.
    pub last: Lost,
    /// Their number. A report that is delivered again after a later one counts twice.
    pub count: u64,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Lost {
    /// Returns the key of the record that counts this loss.
    pub(crate) fn key(&self) -> RecordKey {
        let namespace = self.namespace.as_ref().map_or("", Namespace::as_str);
        RecordKind::Loss.key(&[&[self.cause as u8], namespace.as_bytes(), &[0], self.kind.as_bytes()])
    }
}

impl Named for Loss {
    fn key(&self) -> RecordKey {
        self.last.key()
    }
}
