//! Defines the records that say for which kinds of executions workers have declared a handler. They are in the system
//! partition, which holds a store's global records.
//!
//! `DeclaredTask` is a declaration. `DeclaredKind` finds out in one read whether any namespace declares a kind, and
//! `DeclaredCount` bounds the declarations of a namespace.

use super::{DeclaredActor, TaskDeclaration};
use crate::ids::{LaneId, Namespace};
use crate::record::{Extensions, Named, RecordKey, RecordKind};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The stored declaration of a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeclaredTask {
    /// The namespace in which it is listed.
    pub namespace: Namespace,
    /// The declaration.
    pub task: TaskDeclaration,
    /// The time of its last write.
    pub declared_at: TimestampMs,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl DeclaredTask {
    /// Returns the actor whose method this task is. An unreadable value counts as none, since it is only informational.
    pub fn actor(&self) -> Option<DeclaredActor> {
        self.extensions.get().ok().flatten()
    }

    /// Returns the key of a declaration. An empty kind or lane sorts before all others.
    pub fn key_of(namespace: &str, kind: &str, lane: &str) -> RecordKey {
        RecordKind::DeclaredTask.key(&[namespace.as_bytes(), &[0], kind.as_bytes(), &[0], lane.as_bytes()])
    }
}

impl Named for DeclaredTask {
    fn key(&self) -> RecordKey {
        Self::key_of(self.namespace.as_str(), &self.task.execution_kind, self.task.lane_id.as_str())
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        800 + self.task.policy.iter().chain(&self.task.payload_schema).map(|json| json.bytes().len()).sum::<usize>()
    }
}

/// Exists while any namespace declares a kind for a lane. A lane's workers serve the executions of all namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeclaredKind {
    pub(crate) lane_id: LaneId,
    pub(crate) kind: String,
    /// The number of namespaces that declare the kind for this lane.
    pub(crate) namespaces: u32,
}

impl DeclaredKind {
    /// Returns the key of a kind in a lane.
    pub fn key_of(lane_id: &LaneId, kind: &str) -> RecordKey {
        RecordKind::DeclaredKind.key(&[lane_id.as_str().as_bytes(), &[0], kind.as_bytes()])
    }
}

impl Named for DeclaredKind {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.lane_id, &self.kind)
    }
}

/// The number of a namespace's declarations.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeclaredCount {
    pub(crate) namespace: Namespace,
    pub(crate) tasks: u32,
}

impl DeclaredCount {
    /// Returns the key of a namespace.
    pub fn key_of(namespace: &Namespace) -> RecordKey {
        RecordKind::DeclaredCount.key(&[namespace.as_str().as_bytes()])
    }
}

impl Named for DeclaredCount {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.namespace)
    }
}
